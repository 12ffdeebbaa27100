package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/balance"
	"github.com/travisjeffery/jocko/internal/client"
)

func newClusterRebalance() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "rebalance",
		Short: "Even out replicas and leaders over brokers, racks and disks",
		Long: `Move replicas until topics with the default replication factor have it, each partition spans as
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

func newClusterMoves() *cobra.Command {
	var conn connection
	var format outputFormat
	cmd := &cobra.Command{
		Use:   "moves",
		Short: "Show the running, pending and blocked replica moves, with their reasons",
		Long: `Show the running, pending and blocked replica moves, with their reasons.

All moves share the rate limit reassignment.throttled.rate. A change takes effect at once:

  jocko config set cluster reassignment.throttled.rate=200MB`,
		Example: `  jocko cluster moves`,
		Args:    maxArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return conn.admin(cmd.Context(), func(ctx context.Context, adm client.Client) error {
				status, err := client.Operate(ctx, adm, balance.Operation{Kind: balance.All, Action: balance.Describe})
				if err != nil {
					return err
				}
				if format.json() {
					return writeJSON(cmd.OutOrStdout(), status)
				}
				status.Losses = nil // already accepted
				return printPlan(cmd.OutOrStdout(), status)
			})
		},
	}
	conn.addFlags(cmd)
	format.addFlag(cmd)
	return cmd
}
