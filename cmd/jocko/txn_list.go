package main

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

type txnList struct {
	conn   connection
	format outputFormat
	filter client.TransactionFilter
	long   bool
}

func newTxnList() *cobra.Command {
	c := txnList{filter: client.TransactionFilter{LongerThan: -1}}
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List transactional IDs, one per line",
		Example: `  jocko txn list --long
  jocko txn list --state ongoing --longer-than 15m
  jocko txn list --pattern 'payments-.*'`,
		Args: maxArgs(0),
		RunE: c.run,
	}
	f := cmd.Flags()
	f.StringSliceVar(&c.filter.States, "state", nil, "only transactions in these `states`: "+
		strings.Join(txnStates, ", "))
	f.Int64SliceVar(&c.filter.ProducerIDs, "producer-id", nil,
		"only transactions of these producer `ids`")
	f.DurationVar(&c.filter.LongerThan, "longer-than", -time.Millisecond,
		"only transactions that have been open for longer than this `duration` (negative: any)")
	f.StringVar(&c.filter.Pattern, "pattern", "",
		"only transactional IDs that fully match a regular `expression` (RE2)")
	f.BoolVarP(&c.long, "long", "l", false, "print a table with coordinator, producer id and state")
	completeValues(cmd, "state", txnStates...)
	c.conn.addFlags(cmd)
	c.conn.addWatchFlags(cmd)
	c.format.addFlag(cmd)
	return cmd
}

func (c *txnList) run(cmd *cobra.Command, _ []string) error {
	states, err := canonicalNames(c.filter.States, txnStates)
	if err != nil {
		return usagef("--state: %w", err)
	}
	c.filter.States = states
	list := func(ctx context.Context, adm client.Client) ([]client.TransactionSummary, error) {
		return client.ListTransactions(ctx, adm, c.filter)
	}
	return queryPartial(cmd, &c.conn, c.format, list, c.print)
}

func (c *txnList) print(out io.Writer, found []client.TransactionSummary) error {
	var rows [][]string
	for _, t := range found {
		if !c.long {
			if _, err := fmt.Fprintln(out, oneLine(t.TransactionalID)); err != nil {
				return err
			}
			continue
		}
		rows = append(rows, []string{
			oneLine(t.TransactionalID), strconv.Itoa(int(t.Coordinator)),
			strconv.FormatInt(t.ProducerID, 10), t.State,
		})
	}
	if !c.long {
		return nil
	}
	return writeTable(out, []string{"TRANSACTIONAL-ID", "COORDINATOR", "PRODUCER-ID", "STATE"},
		rows)
}
