package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/cluster/balance"
	"github.com/travisjeffery/jocko/internal/monitor/health"
)

func newPartitionMove() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "move PARTITION --to ID,...",
		Short: "Assign a partition's replicas to the given brokers",
		Long: `Assign a partition's replicas to the given brokers. The first is the preferred leader: see jocko
partition elect. The move starts at once, even in a degraded cluster.

The partition is then pinned, even if you cancel the move: the balancer moves it only off a
decommissioned or dead broker. jocko cluster rebalance --unpin releases it.`,
		Example: `  jocko partition move orders-3 --to 4,1,2
  jocko partition move orders-3 --cancel`,
		Args: cobra.MatchAll(requireArgs("PARTITION"), maxArgs(2)),
	}
	o := newOperation(cmd, balance.Assignment)
	cmd.ValidArgsFunction = completeTopics(o.conn, 1)
	cmd.Flags().Int32SliceVar(&o.Replicas, "to", nil, "the new replicas, as comma-separated broker `IDs`")
	cmd.MarkFlagsOneRequired("to", "cancel")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		tp, err := parseOnePartition(args)
		if err != nil {
			return err
		}
		o.Topic, o.Partition = tp.Topic, tp.Partition
		name := tp.String()
		return o.run(cmd, "the move of "+name, fmt.Sprintf("%s is on %s", name, health.NameIDs("broker", o.Replicas...)))
	}
	return cmd
}
