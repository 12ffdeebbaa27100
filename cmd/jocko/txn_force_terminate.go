package main

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

func newTxnForceTerminate() *cobra.Command {
	var conn connection
	var format outputFormat
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "force-terminate TRANSACTIONAL-ID",
		Short: "Abort the open transaction of a transactional id and fence its producer",
		Long: `Abort the open transaction of a transactional ID through its coordinator, and fence
its producer so that its next request fails. Starting a new producer with the same ID has the
same effect.`,
		Example:           `  jocko txn force-terminate payments-1`,
		Args:              cobra.MatchAll(requireArgs("TRANSACTIONAL-ID"), maxArgs(1)),
		ValidArgsFunction: completeTransactions(&conn, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			terminate := func(ctx context.Context, adm client.Client) (*client.Terminated, error) {
				t := &client.Terminated{TransactionalID: args[0], Result: resultOf(dryRun, "terminated")}
				if dryRun {
					return t, t.CheckTerminate(ctx, adm)
				}
				return t, t.Terminate(ctx, adm)
			}
			return query(cmd, &conn, format, terminate, func(out io.Writer, t *client.Terminated) error {
				_, err := fmt.Fprintf(out, "%s %s\n", oneLine(t.TransactionalID), describeResult(t.Result, "terminated"))
				return err
			})
		},
	}
	addDryRunFlag(cmd, &dryRun)
	conn.addFlags(cmd)
	format.addFlag(cmd)
	return cmd
}
