package main

import (
	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

func newConfigUnset() *cobra.Command {
	var conn connection
	var format outputFormat
	var consent consent
	var force force
	cmd := &cobra.Command{
		Use:               "unset TYPE [NAME] KEY...",
		Short:             "Reset configs to their defaults",
		Example:           "  jocko config unset topic orders retention.ms",
		Args:              requireArgs("TYPE"),
		ValidArgsFunction: completeResource(&conn, ""),
		RunE: func(cmd *cobra.Command, args []string) error {
			r, keys, err := parseResource(args)
			if err != nil {
				return err
			}
			if err := force.checkConfigs(r); err != nil {
				return err
			}
			if len(keys) == 0 {
				return usagef("missing KEY")
			}
			var changes []client.ConfigChange
			for _, key := range keys {
				changes = append(changes, client.ConfigChange{
					Op:  kmsg.IncrementalAlterConfigOpDelete,
					Key: key,
				})
			}
			return changeConfigs(cmd, &conn, format, r, changes, consent)
		},
	}
	consent.addFlags(cmd)
	addFlagAliases(cmd, dryRunFlag, "validate-only")
	force.addFlag(cmd)
	conn.addFlags(cmd)
	format.addFlag(cmd)
	return cmd
}
