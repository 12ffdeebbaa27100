package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

func newTxnDescribe() *cobra.Command {
	var conn connection
	var format outputFormat
	cmd := &cobra.Command{
		Use: "describe TRANSACTIONAL-ID...",
		Short: "Show the state of transactional ids and the partitions in their " +
			"transactions",
		Example:           `  jocko txn describe payments-1`,
		Args:              requireArgs("TRANSACTIONAL-ID"),
		ValidArgsFunction: completeTransactions(&conn, 0),
		RunE: func(cmd *cobra.Command, ids []string) error {
			describe := func(ctx context.Context, adm client.Client) (found []client.Transaction, failed, err error) {
				return client.DescribeTransactions(ctx, adm, ids)
			}
			return queryPartialItems(cmd, &conn, format, describe, func(out io.Writer, found []client.Transaction) error {
				return printTransactions(out, found, time.Now())
			})
		},
	}
	conn.addFlags(cmd)
	conn.addWatchFlags(cmd)
	format.addFlag(cmd)
	return cmd
}

func printTransactions(out io.Writer, found []client.Transaction, now time.Time) error {
	for i, t := range found {
		if i > 0 {
			fmt.Fprintln(out)
		}
		_, err := fmt.Fprintf(out,
			"transactional id  %s\ncoordinator       broker %d\nproducer id       %d, epoch %d\nstate "+
				"            %s\n"+
				"timeout           %v\nstarted           %s\nage               %s\npartitions  "+
				"      %s\n", oneLine(t.TransactionalID), t.Coordinator, t.ProducerID,
			t.ProducerEpoch, t.State, time.Duration(t.TimeoutMillis)*time.Millisecond,
			timeText(t.Started), txnAge(&t, now), partitionsText(t.Partitions))
		if err != nil {
			return err
		}
	}
	return nil
}

// txnAge formats how long the transaction has been open, or "-" if it is not open.
func txnAge(t *client.Transaction, now time.Time) string {
	switch t.State {
	case "Ongoing", "PrepareCommit", "PrepareAbort", "PrepareEpochFence":
		return ageText(t.Started, now)
	}
	return "-"
}
