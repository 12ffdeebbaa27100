package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

func newTxnForceTerminate() *cobra.Command {
	var conn connection
	var format outputFormat
	var consent consent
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
			describeLoss := func(ctx context.Context, adm client.Client, w io.Writer) (string, error) {
				found, failed, err := client.DescribeTransactions(ctx, adm, args)
				if err := errors.Join(err, failed); err != nil {
					return "", err
				}
				return "Fence this producer, and discard the records of its open transaction?", printTransactions(w, found, time.Now())
			}
			if err := consent.confirmOnCluster(cmd, &conn, describeLoss); err != nil {
				return err
			}
			terminate := func(ctx context.Context, adm client.Client) (*client.Terminated, error) {
				t := &client.Terminated{TransactionalID: args[0], Result: resultOf(consent.dryRun, "terminated")}
				if consent.dryRun {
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
	consent.addFlags(cmd)
	conn.addFlags(cmd)
	format.addFlag(cmd)
	return cmd
}
