package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

func newTopicDescribe() *cobra.Command {
	var conn connection
	var format outputFormat
	cmd := &cobra.Command{
		Use:   "describe TOPIC...",
		Short: "Show topics with their partitions, replicas, offsets, sizes and configs",
		Example: `  jocko topic describe orders
  jocko topic describe orders refunds --json`,
		Args:              requireArgs("TOPIC"),
		ValidArgsFunction: completeTopics(&conn, 0),
		RunE: func(cmd *cobra.Command, names []string) error {
			describe := func(ctx context.Context, adm client.Client) (found []client.Topic, failed, err error) {
				found, failed, err = client.DescribeTopics(ctx, adm, names)
				client.AddSizes(ctx, adm, found)
				return found, failed, err
			}
			return queryPartialItems(cmd, &conn, format, describe, printDescriptions)
		},
	}
	conn.addFlags(cmd)
	conn.addWatchFlags(cmd)
	format.addFlag(cmd)
	return cmd
}

func printDescriptions(out io.Writer, topics []client.Topic) error {
	for i, t := range topics {
		if i > 0 {
			fmt.Fprintln(out)
		}
		fmt.Fprintf(out, "topic    %s\nid       %s\nconfigs  %s\n", t.Topic, t.ID,
			orDash(joinConfigs(t.Configs)))
		var sizes []*int64
		for _, p := range t.Partitions {
			sizes = append(sizes, p.Size)
		}
		header := []string{"PARTITION", "LEADER", "EPOCH", "REPLICAS", "ISR", "START", "END", "SIZE", "STATE"}
		if err := writeTotals(out, header, partitionRows(&t), count(len(t.Partitions), "partition"), totalSize(sizes)); err != nil {
			return err
		}
	}
	return nil
}

func partitionRows(d *client.Topic) [][]string {
	var rows [][]string
	for _, p := range d.Partitions {
		rows = append(rows, []string{
			strconv.Itoa(int(p.Partition)), strconv.Itoa(int(p.Leader)),
			strconv.Itoa(int(p.LeaderEpoch)),
			client.ListIDs(p.Replicas), client.ListIDs(p.ISR), offsetText(p.Start), offsetText(p.End), sizeText(p.Size),
			partitionState(&p),
		})
	}
	return rows
}

// partitionState returns the partition's problem, or "ok".
func partitionState(p *client.Partition) string {
	switch {
	case p.Leader < 0:
		return "no leader"
	case p.Error != "":
		return p.Error
	case p.End == nil: // The leader did not return its offsets.
		return "unavailable"
	case len(p.ISR) < len(p.Replicas):
		return "under-replicated"
	}
	return "ok"
}

func offsetText(o *int64) string {
	if o == nil {
		return "?"
	}
	return strconv.FormatInt(*o, 10)
}

func joinConfigs(configs map[string]string) string {
	pairs := make([]string, 0, len(configs))
	for k, v := range configs {
		pairs = append(pairs, k+"="+oneLine(v))
	}
	slices.Sort(pairs)
	return strings.Join(pairs, " ")
}
