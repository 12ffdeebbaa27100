package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

func newTxnForceTerminate() *cobra.Command {
	var conn connection
	var format outputFormat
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
			t := client.Terminated{TransactionalID: args[0], Result: "terminated"}
			err := conn.admin(cmd.Context(), func(ctx context.Context, adm client.Client) error {
				return t.Terminate(ctx, adm)
			})
			if err != nil {
				return err
			}
			if format.json() {
				return writeJSON(cmd.OutOrStdout(), t)
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s terminated\n", t.TransactionalID)
			return err
		},
	}
	conn.addFlags(cmd)
	format.addFlag(cmd)
	return cmd
}
