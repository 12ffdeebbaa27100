package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

// partitionFilter is a flag of `partition list`, and a state in its table.
type partitionFilter struct {
	name, usage string
	match       func(*client.PartitionState) bool
	set         bool
}

func newPartitionList() *cobra.Command {
	var conn connection
	var format outputFormat
	var broker int32
	filters := []partitionFilter{ // the most severe first
		{name: "offline", usage: "without a leader", match: (*client.PartitionState).IsOffline},
		{name: "under-min-isr", usage: "that reject acks=all writes", match: (*client.PartitionState).IsUnderMinISR},
		{name: "under-replicated", usage: "with a replica that is out of sync", match: (*client.PartitionState).IsUnderReplicated},
		{name: "reassigning", usage: "that are being moved", match: (*client.PartitionState).IsReassigning},
	}
	cmd := &cobra.Command{
		Use:   "list [TOPIC|PARTITION...]",
		Short: "List partitions with their leaders and replicas, or only the unhealthy ones",
		Long:  "List the partitions of the given topics, or of all topics. With several filters, a partition must match one of them.",
		Example: `  jocko partition list --under-replicated
  jocko partition list --offline --json
  jocko partition list orders --broker 3`,
		ValidArgsFunction: completeTopics(&conn, 0),
		RunE: func(cmd *cobra.Command, args []string) error {
			selection, err := parseSelection(args)
			if err != nil {
				return &usageError{err}
			}
			list := func(ctx context.Context, adm client.Client) ([]client.PartitionState, error) {
				all, err := selection.listPartitions(ctx, adm)
				filtered := slices.ContainsFunc(filters, func(f partitionFilter) bool { return f.set })
				all = slices.DeleteFunc(all, func(p client.PartitionState) bool {
					return filtered && !slices.ContainsFunc(filters, func(f partitionFilter) bool { return f.set && f.match(&p) }) ||
						cmd.Flags().Changed("broker") && !slices.Contains(p.Replicas, broker)
				})
				return all, err
			}
			return queryPartial(cmd, &conn, format, list, func(out io.Writer, partitions []client.PartitionState) error {
				return printPartitions(out, partitions, filters)
			})
		},
	}
	for i := range filters {
		cmd.Flags().BoolVar(&filters[i].set, filters[i].name, false, "list the partitions "+filters[i].usage)
	}
	addFlagAliases(cmd, "offline", "unavailable-partitions")
	addFlagAliases(cmd, "under-replicated", "under-replicated-partitions")
	cmd.Flags().Int32Var(&broker, "broker", 0, "list only the partitions with a replica on the broker with this `ID`")
	conn.addFlags(cmd)
	conn.addWatchFlags(cmd)
	format.addFlag(cmd)
	return cmd
}

func printPartitions(out io.Writer, partitions []client.PartitionState, states []partitionFilter) error {
	var rows [][]string
	byState := make(map[string]int)
	for _, p := range partitions {
		state := "ok"
		if i := slices.IndexFunc(states, func(f partitionFilter) bool { return f.match(&p) }); i >= 0 {
			state = states[i].name
		}
		byState[state]++
		rows = append(rows, []string{
			p.Topic, strconv.Itoa(int(p.Partition)), strconv.Itoa(int(p.Leader)), client.ListIDs(p.Replicas), client.ListIDs(p.ISR),
			strconv.Itoa(p.MinISR), state,
		})
	}
	totals := []string{count(len(partitions), "partition")}
	for _, f := range states {
		if n := byState[f.name]; n > 0 {
			totals = append(totals, fmt.Sprintf("%d of them %s", n, f.name))
		}
	}
	return writeTotals(out, []string{"TOPIC", "PARTITION", "LEADER", "REPLICAS", "ISR", "MIN-ISR", "STATE"}, rows, totals...)
}
