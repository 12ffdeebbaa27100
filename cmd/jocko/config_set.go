package main

import (
	"maps"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

func newConfigSet() *cobra.Command {
	var conn connection
	var format outputFormat
	var appends, removes []string
	var consent consent
	var force force
	cmd := &cobra.Command{
		Use:   "set TYPE [NAME] KEY=VALUE...",
		Short: "Set configs",
		Long: `Set configs of a topic, broker, group or client metrics subscription.

Sizes and durations may have a unit, such as 64MB or 7d. MB is 1,000,000 bytes and MiB is
1,048,576 bytes; see jocko help units.`,
		Example: `  jocko config set topic orders retention.ms=7d segment.bytes=64MiB
  jocko config set topic orders --append cleanup.policy=delete
  jocko config set cluster log.retention.ms=86400000`,
		Args:              requireArgs("TYPE"),
		ValidArgsFunction: completeResource(&conn, "="),
		RunE: func(cmd *cobra.Command, args []string) error {
			r, words, err := parseResource(args)
			if err != nil {
				return err
			}
			if err := force.checkConfigs(r); err != nil {
				return err
			}
			changes, err := parseChanges(words, appends, removes)
			if err != nil {
				return &usageError{err}
			}
			if changes == nil {
				return usagef("missing KEY=VALUE")
			}
			return changeConfigs(cmd, &conn, format, r, changes, consent)
		},
	}
	f := cmd.Flags()
	f.StringArrayVar(&appends, "append", nil, "append `key=value` to a list config; may be repeated")
	f.StringArrayVar(&removes, "remove", nil, "remove `key=value` from a list config; may be repeated")
	consent.addFlags(cmd)
	addFlagAliases(cmd, dryRunFlag, "validate-only")
	force.addFlag(cmd)
	conn.addFlags(cmd)
	format.addFlag(cmd)
	return cmd
}

// parseChanges parses KEY=VALUE arguments into set, append and subtract operations.
func parseChanges(set, appends, removes []string) ([]client.ConfigChange, error) {
	var changes []client.ConfigChange
	for _, part := range []struct {
		op    kmsg.IncrementalAlterConfigOp
		words []string
	}{
		{kmsg.IncrementalAlterConfigOpSet, set},
		{kmsg.IncrementalAlterConfigOpAppend, appends},
		{kmsg.IncrementalAlterConfigOpSubtract, removes},
	} {
		settings, err := client.ParseSettings(part.words)
		if err != nil {
			return nil, err
		}
		for _, key := range slices.Sorted(maps.Keys(settings)) {
			changes = append(changes,
				client.ConfigChange{Op: part.op, Key: key, Value: settings[key]})
		}
	}
	return changes, nil
}
