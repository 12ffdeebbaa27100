package main

import (
	"context"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

func newTxn() *cobra.Command {
	return commandGroup("txn", "List, describe and abort transactions, and find hanging ones",
		newTxnList(), newTxnDescribe(), newTxnDescribeProducers(), newTxnAbort(),
		newTxnFindHanging(), newTxnForceTerminate())
}

// txnStates are the transaction states, in Kafka's spelling.
var txnStates = []string{
	"CompleteAbort", "CompleteCommit", "Dead", "Empty", "Ongoing", "PrepareAbort", "PrepareCommit",
	"PrepareEpochFence",
}

// completeTransactions completes transactional IDs for the first limit arguments, or for all if limit is 0.
func completeTransactions(c *connection, limit int) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, prefix string) ([]cobra.Completion,
		cobra.ShellCompDirective,
	) {
		if limit > 0 && len(args) >= limit {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		var names []string
		quick := c.forCompletion()
		_ = quick.admin(cmd.Context(), func(ctx context.Context, adm client.Client) error {
			found, err := client.ListTransactions(ctx, adm,
				client.TransactionFilter{LongerThan: -1})
			for _, t := range found {
				names = append(names, t.TransactionalID)
			}
			return err
		})
		return filterByPrefix(prefix, args, names), cobra.ShellCompDirectiveNoFileComp
	}
}

// timeText formats Unix milliseconds as a UTC time, or "-" if ms is negative.
func timeText(ms int64) string {
	if ms < 0 {
		return "-"
	}
	return time.UnixMilli(ms).UTC().Format("2006-01-02T15:04:05.000Z")
}

// ageText formats the time since ms (Unix milliseconds) in whole seconds, or "-" if ms is negative.
func ageText(ms int64, now time.Time) string {
	if ms < 0 {
		return "-"
	}
	return now.Sub(time.UnixMilli(ms)).Truncate(time.Second).String()
}

// dashIfNegative formats n, or "-" if n is negative, which means none.
func dashIfNegative(n int64) string {
	if n < 0 {
		return "-"
	}
	return strconv.FormatInt(n, 10)
}
