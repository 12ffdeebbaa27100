package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

func newPartition() *cobra.Command {
	return commandGroup("partition", "Inspect, move and repair partitions", newPartitionList(), newPartitionOffsets(),
		newPartitionMove(), newPartitionMoveDir(), newPartitionElect(), newPartitionRecover())
}

type partitionOffsets struct {
	conn      connection
	format    outputFormat
	at        []string
	committed bool
}

func newPartitionOffsets() *cobra.Command {
	var c partitionOffsets
	cmd := &cobra.Command{
		Use:   "offsets TOPIC|PARTITION...",
		Short: "Show a topic's offsets: earliest, latest, or by timestamp",
		Example: `  jocko partition offsets orders
  jocko partition offsets orders-0 orders-3 --at latest
  jocko partition offsets orders --at 24h
  jocko partition offsets orders --at 2026-01-02T15:04:05Z`,
		Args:              requireArgs("TOPIC"),
		ValidArgsFunction: completeTopics(&c.conn, 1),
		RunE:              c.run,
	}
	f := cmd.Flags()
	f.StringSliceVar(&c.at, "at", []string{"earliest", "latest"},
		"offset to show: `earliest`, latest, max-timestamp, or the first at or after a TIME (see jocko help times)")
	f.BoolVar(&c.committed, "committed", false,
		"report the last stable offset as latest (read_committed)")
	completeValues(cmd, "at", "earliest", "latest", "max-timestamp")
	c.conn.addFlags(cmd)
	c.conn.addWatchFlags(cmd)
	c.format.addFlag(cmd)
	return cmd
}

func (c *partitionOffsets) run(cmd *cobra.Command, args []string) error {
	selection, err := parseSelectionOrNumbers(args)
	if err != nil {
		return &usageError{err}
	}
	timestamps := make([]int64, len(c.at))
	for i, at := range c.at {
		if timestamps[i], err = parseAt(at, time.Now()); err != nil {
			return usagef("--at: %w", err)
		}
	}
	var isolation int8
	if c.committed {
		isolation = client.ReadCommitted
	}
	list := func(ctx context.Context, adm client.Client) (found []client.PartitionOffset, failed, err error) {
		topic, partitions, err := selection.lookupOneTopic(ctx, adm)
		if err != nil {
			return nil, nil, err
		}
		var incomplete client.Incomplete
		ids := client.PartitionIDs(map[string][]int32{topic: partitions})
		for i, at := range c.at {
			listed, err := client.ListLeaderOffsets(ctx, adm, ids, client.At(timestamps[i]), isolation)
			if err := incomplete.Absorb(err); err != nil {
				return nil, nil, err
			}
			for _, index := range partitions {
				o := client.PartitionOffset{Topic: topic, Partition: index, Offset: -1, Timestamp: -1, LeaderEpoch: -1}
				switch l, isAvailable := listed.Lookup(topic, index); {
				case !isAvailable:
					o.Error = "unavailable"
				case l.Err != nil:
					o.Error = l.Err.Error()
					failed = errors.Join(failed, fmt.Errorf("%s: %w", client.PartitionName(topic, index), l.Err))
				default:
					o.Offset, o.Timestamp, o.LeaderEpoch = l.Offset, l.Timestamp, l.LeaderEpoch
				}
				o.At = at
				found = append(found, o)
			}
		}
		return found, failed, incomplete.Err()
	}
	return queryPartialItems(cmd, &c.conn, c.format, list, c.print)
}

// parseAt parses --at.
func parseAt(s string, now time.Time) (int64, error) {
	if s == "max-timestamp" {
		return client.AtMaxTimestamp, nil
	}
	return parseTime(s, now)
}

func (c *partitionOffsets) print(out io.Writer, found []client.PartitionOffset) error {
	rows := map[int32][]string{}
	for _, o := range found {
		row, ok := rows[o.Partition]
		if !ok {
			row = []string{strconv.Itoa(int(o.Partition))}
		}
		cell := strconv.FormatInt(o.Offset, 10)
		if o.Error != "" {
			cell = "?"
		}
		rows[o.Partition] = append(row, cell)
	}
	table := make([][]string, 0, len(rows))
	for _, p := range slices.Sorted(maps.Keys(rows)) {
		table = append(table, rows[p])
	}
	header := []string{"PARTITION"}
	for _, at := range c.at {
		header = append(header, strings.ToUpper(at))
	}
	return writeTable(out, header, table)
}
