package main

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

func newGroupDelete() *cobra.Command {
	var conn connection
	var format outputFormat
	var choice groupSelector
	var ifExists, dryRun bool
	cmd := &cobra.Command{
		Use:   "delete GROUP...",
		Short: "Delete empty groups and their offsets",
		Example: `  jocko group delete payments
  jocko group delete --all-groups`,
		Args:              choice.args,
		ValidArgsFunction: completeGroups(&conn, 0),
		RunE: func(cmd *cobra.Command, args []string) error {
			remove := func(ctx context.Context, adm client.Client) (changes []client.GroupChange, failed, err error) {
				names, err := choice.names(ctx, adm, args)
				if err != nil {
					return nil, nil, err
				}
				if dryRun {
					return client.PlanGroupDeletions(ctx, adm, names, ifExists)
				}
				return client.DeleteGroups(ctx, adm, names, ifExists)
			}
			return queryItems(cmd, &conn, format, remove, printGroupChanges)
		},
	}
	choice.addFlag(cmd)
	cmd.Flags().BoolVar(&ifExists, "if-exists", false,
		"ignore groups that do not exist")
	addDryRunFlag(cmd, &dryRun)
	conn.addFlags(cmd)
	format.addFlag(cmd)
	return cmd
}

func printGroupChanges(out io.Writer, changes []client.GroupChange) error {
	for _, c := range changes {
		if c.Error != "" {
			continue
		}
		if _, err := fmt.Fprintf(out, "%s %s\n", oneLine(c.Group), describeResult(c.Result, "deleted")); err != nil {
			return err
		}
	}
	return nil
}
