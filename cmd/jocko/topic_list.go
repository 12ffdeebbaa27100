package main

import (
	"context"
	"fmt"
	"io"
	"path"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

func newTopicList() *cobra.Command {
	var conn connection
	var format outputFormat
	var internal, long bool
	cmd := &cobra.Command{
		Use:   "list [PATTERN]",
		Short: "List topics, one per line",
		Example: `  jocko topic list
  jocko topic list --long 'orders-*'`,
		Args:              maxArgs(1),
		ValidArgsFunction: completeTopics(&conn, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			pattern := "*"
			if len(args) > 0 {
				pattern = args[0]
			}
			if _, err := path.Match(pattern, ""); err != nil {
				return usagef("PATTERN %q: %w", pattern, err)
			}
			list := func(ctx context.Context, adm client.Client) ([]client.TopicSummary, error) {
				return client.ListTopics(ctx, adm, pattern, internal)
			}
			return query(cmd, &conn, format, list, func(out io.Writer, topics []client.TopicSummary) error {
				return printTopics(out, long, topics)
			})
		},
	}
	cmd.Flags().BoolVar(&internal, "internal", false, "include internal topics")
	cmd.Flags().BoolVarP(&long, "long", "l", false,
		"print a table with partitions, replicas and topic id")
	conn.addFlags(cmd)
	conn.addWatchFlags(cmd)
	format.addFlag(cmd)
	return cmd
}

func printTopics(out io.Writer, long bool, topics []client.TopicSummary) error {
	var rows [][]string
	for _, t := range topics {
		if !long {
			if _, err := fmt.Fprintln(out, t.Topic); err != nil {
				return err
			}
			continue
		}
		rows = append(rows, []string{
			t.Topic, strconv.Itoa(t.Partitions), strconv.Itoa(t.Replicas),
			t.ID,
		})
	}
	if !long {
		return nil
	}
	return writeTable(out, []string{"TOPIC", "PARTITIONS", "REPLICAS", "ID"}, rows)
}
