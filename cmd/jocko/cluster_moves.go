package main

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/cluster/balance"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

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
			describe := func(ctx context.Context, adm client.Client) (*balance.Status, error) {
				if err := client.CheckController(ctx, adm); errors.Is(err, client.ErrNoController) {
					return nil, &unknownError{fmt.Errorf("only the controller knows the moves: %w", err)}
				}
				return client.SendBalancing(ctx, adm, balance.Operation{Kind: balance.All, Action: balance.Describe})
			}
			return query(cmd, &conn, format, describe, func(out io.Writer, status *balance.Status) error {
				status.Losses = nil // already accepted
				return printPlan(out, status)
			})
		},
	}
	conn.addFlags(cmd)
	conn.addWatchFlags(cmd)
	format.addFlag(cmd)
	return cmd
}
