package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

func newGroupDeleteOffsets() *cobra.Command {
	var conn connection
	var format outputFormat
	var topics []string
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "delete-offsets GROUP",
		Short: "Delete a group's offsets for topics it is not subscribed to",
		Example: `  jocko group delete-offsets payments --topic orders
  jocko group delete-offsets payments --topic orders-0,orders-3`,
		Args:              cobra.MatchAll(requireArgs("GROUP"), maxArgs(1)),
		ValidArgsFunction: completeGroups(&conn, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			selection, err := parseSelection(topics)
			if err != nil {
				return usagef("--topic: %w", err)
			}
			if len(topics) == 0 {
				return usagef("--topic is required")
			}
			deleteOffsets := client.DeleteOffsets
			if dryRun {
				deleteOffsets = client.PlanOffsetDeletions
			}
			remove := func(ctx context.Context, adm client.Client) (done []client.OffsetDeletion, failed, err error) {
				scopes, err := selection.resolve(ctx, adm)
				if err != nil {
					return nil, nil, err
				}
				done, err = deleteOffsets(ctx, adm, args[0], scopes)
				for _, d := range done {
					if d.Error != "" {
						failed = errors.Join(failed, fmt.Errorf("%s: %s", client.PartitionName(d.Topic, d.Partition), d.Error))
					}
				}
				return done, failed, err
			}
			return queryItems(cmd, &conn, format, remove, printDeletions)
		},
	}
	cmd.Flags().StringArrayVar(&topics, "topic", nil, partitionSelectionHelp)
	completeTopicFlag(cmd, &conn, "topic")
	addDryRunFlag(cmd, &dryRun)
	conn.addFlags(cmd)
	format.addFlag(cmd)
	return cmd
}

func printDeletions(out io.Writer, done []client.OffsetDeletion) error {
	var rows [][]string
	for _, d := range done {
		rows = append(rows, []string{d.Topic, strconv.Itoa(int(d.Partition)), d.Result})
	}
	return writeTable(out, []string{"TOPIC", "PARTITION", "RESULT"}, rows)
}
