package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

func newGroupDeleteOffsets() *cobra.Command {
	var conn connection
	var format outputFormat
	var topics []string
	cmd := &cobra.Command{
		Use:   "delete-offsets GROUP",
		Short: "Delete a group's offsets for topics it is not subscribed to",
		Example: `  jocko group delete-offsets payments --topic orders
  jocko group delete-offsets payments --topic orders:0,3`,
		Args:              cobra.MatchAll(requireArgs("GROUP"), maxArgs(1)),
		ValidArgsFunction: completeGroups(&conn, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			scopes, err := parseTopicScopes(topics)
			if err != nil {
				return usagef("--topic: %w", err)
			}
			if len(scopes) == 0 {
				return usagef("--topic is required")
			}
			var done []client.OffsetDeletion
			err = conn.admin(cmd.Context(), func(ctx context.Context, adm client.Client) error {
				done, err = client.DeleteOffsets(ctx, adm, args[0], scopes)
				return err
			})
			if err != nil {
				return err
			}
			return printDeletions(cmd, format, done)
		},
	}
	cmd.Flags().StringArrayVar(&topics, "topic", nil, topicScopeHelp)
	completeTopicFlag(cmd, &conn, "topic")
	conn.addFlags(cmd)
	format.addFlag(cmd)
	return cmd
}

func printDeletions(cmd *cobra.Command, format outputFormat, done []client.OffsetDeletion) error {
	var rows [][]string
	var errs []error
	for _, d := range done {
		rows = append(rows, []string{d.Topic, strconv.Itoa(int(d.Partition)), d.Result})
		if d.Error != "" {
			errs = append(errs, fmt.Errorf("%s/%d: %s", d.Topic, d.Partition, d.Error))
		}
	}
	var err error
	if format.json() {
		err = writeJSON(cmd.OutOrStdout(), done)
	} else {
		err = writeTable(cmd.OutOrStdout(), []string{"TOPIC", "PARTITION", "RESULT"}, rows)
	}
	return errors.Join(append(errs, err)...)
}
