package main

import (
	"context"
	"fmt"
	"io"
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
			if err := client.CheckPattern(pattern); err != nil {
				return usagef("PATTERN %q: %w", pattern, err)
			}
			if long || format.json() {
				list := func(ctx context.Context, adm client.Client) ([]client.TopicListing, error) {
					return client.ListTopicSizes(ctx, adm, pattern, internal)
				}
				return queryPartial(cmd, &conn, format, list, printTopics)
			}
			list := func(ctx context.Context, adm client.Client) ([]client.TopicSummary, error) {
				return client.ListTopics(ctx, adm, pattern, internal)
			}
			return queryPartial(cmd, &conn, format, list, printTopicNames)
		},
	}
	cmd.Flags().BoolVar(&internal, "internal", false, "include internal topics")
	cmd.Flags().BoolVarP(&long, "long", "l", false,
		"print a table with partitions, replication factor, size and topic id")
	conn.addFlags(cmd)
	conn.addWatchFlags(cmd)
	format.addFlag(cmd)
	return cmd
}

func printTopicNames(out io.Writer, topics []client.TopicSummary) error {
	for _, t := range topics {
		if _, err := fmt.Fprintln(out, t.Topic); err != nil {
			return err
		}
	}
	return nil
}

func printTopics(out io.Writer, topics []client.TopicListing) error {
	var rows [][]string
	var partitions int
	var sizes []*int64
	for _, t := range topics {
		rows = append(rows, []string{t.Topic, strconv.Itoa(t.Partitions), strconv.Itoa(t.Replicas), sizeText(t.Size), t.ID})
		partitions += t.Partitions
		sizes = append(sizes, t.Size)
	}
	return writeTotals(out, []string{"TOPIC", "PARTITIONS", "REPLICAS", "SIZE", "ID"}, rows,
		count(len(topics), "topic"), count(partitions, "partition"), totalSize(sizes))
}
