package main

import (
	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/cluster/balance"
)

func newClusterRebalance() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "rebalance",
		Short: "Even out replicas and leaders over brokers, racks and disks",
		Long: `Move replicas until topics reach the default replication factor, each partition spans as
many racks as possible, and disk pressure, replica counts and leader counts are even. This is what
auto.balance.enable does on its own.

Partitions that were assigned explicitly are pinned, and stay where they are unless you add --unpin.
Moves that would shorten retention are skipped unless you add --shorten-retention.`,
		Example: `  jocko cluster rebalance --dry-run
  jocko cluster rebalance`,
		Args: maxArgs(0),
	}
	o := newOperation(cmd, balance.Rebalance)
	cmd.Flags().BoolVar(&o.Unpin, "unpin", false, "let the balancer move explicitly assigned partitions, now and later")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return o.run(cmd, "rebalancing", "rebalancing finished") }
	return cmd
}
