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
		Long: `Show topics with their partitions, replicas, offsets, sizes and configs.

SIZE is the size on the leader's disk. For a tiered topic, the disk has the offsets from LOCAL START
on, and the bucket has the offsets from START up to TIERED END.`,
		Example: `  jocko topic describe orders
  jocko topic describe orders refunds --json`,
		Args:              requireArgs("TOPIC"),
		ValidArgsFunction: completeTopics(&conn, 0),
		RunE: func(cmd *cobra.Command, names []string) error {
			describe := func(ctx context.Context, adm client.Client) (found []client.Topic, failed, err error) {
				found, failed, err = client.DescribeTopics(ctx, adm, names)
				client.AddSizes(ctx, adm, found)
				client.AddTiers(ctx, adm, found)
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
		if err := printTopicPartitions(out, t.Partitions); err != nil {
			return err
		}
	}
	return nil
}

func printTopicPartitions(out io.Writer, partitions []client.Partition) error {
	isTiered := slices.ContainsFunc(partitions, func(p client.Partition) bool { return p.Tier != nil })
	var rows [][]string
	var sizes, tieredSizes []*int64
	for _, p := range partitions {
		row := []string{
			strconv.Itoa(int(p.Partition)), strconv.Itoa(int(p.Leader)),
			strconv.Itoa(int(p.LeaderEpoch)),
			client.ListIDs(p.Replicas), client.ListIDs(p.ISR), offsetText(p.Start), offsetText(p.End), sizeText(p.Size),
		}
		sizes = append(sizes, p.Size)
		if p.Tier != nil {
			row = append(row, offsetText(p.Tier.LocalStart), offsetText(p.Tier.End), sizeText(p.Tier.Size))
			tieredSizes = append(tieredSizes, p.Tier.Size)
		} else if isTiered { // its leader has yet to enable tiering
			row = append(row, offsetText(p.Start), "-", "-")
		}
		rows = append(rows, append(row, partitionState(&p)))
	}
	header := []string{"PARTITION", "LEADER", "EPOCH", "REPLICAS", "ISR", "START", "END", "SIZE"}
	totals := []string{count(len(partitions), "partition"), totalSize(sizes)}
	if isTiered {
		header = append(header, "LOCAL START", "TIERED END", "TIERED SIZE")
		totals = append(totals, "tiered "+totalSize(tieredSizes))
	}
	return writeTotals(out, append(header, "STATE"), rows, totals...)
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
