package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

func newGroupDelete() *cobra.Command {
	var conn connection
	var format outputFormat
	var choice groupSelector
	var ifExists bool
	cmd := &cobra.Command{
		Use:   "delete GROUP...",
		Short: "Delete empty groups and their offsets",
		Example: `  jocko group delete payments
  jocko group delete --all-groups`,
		Args:              choice.args,
		ValidArgsFunction: completeGroups(&conn, 0),
		RunE: func(cmd *cobra.Command, args []string) error {
			var changes []client.GroupChange
			var failed error
			err := conn.admin(cmd.Context(), func(ctx context.Context, adm client.Client) error {
				names, err := choice.names(ctx, adm, args)
				if err != nil {
					return err
				}
				changes, failed, err = client.DeleteGroups(ctx, adm, names, ifExists)
				return err
			})
			if err != nil {
				return err
			}
			return errors.Join(printGroupChanges(cmd, format, changes), failed)
		},
	}
	choice.addFlag(cmd)
	cmd.Flags().BoolVar(&ifExists, "if-exists", false,
		"ignore groups that do not exist")
	conn.addFlags(cmd)
	format.addFlag(cmd)
	return cmd
}

func printGroupChanges(
	cmd *cobra.Command,
	format outputFormat,
	changes []client.GroupChange,
) error {
	if format.json() {
		return writeJSON(cmd.OutOrStdout(), changes)
	}
	for _, c := range changes {
		if c.Error != "" {
			continue
		}
		if _, err := fmt.Fprintf(cmd.OutOrStdout(), "%s %s\n", c.Group, c.Result); err != nil {
			return err
		}
	}
	return nil
}
