package main

import (
	"context"
	"errors"
	"io"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

func newTxnDescribeProducers() *cobra.Command {
	var conn connection
	var format outputFormat
	broker := int32(-1)
	cmd := &cobra.Command{
		Use:   "describe-producers TOPIC|PARTITION...",
		Short: "Show the active producers of partitions and their open transactions",
		Example: `  jocko txn describe-producers orders
  jocko txn describe-producers orders-3 --broker 2`,
		Args:              requireArgs("TOPIC"),
		ValidArgsFunction: completeTopics(&conn, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			selection, err := parseSelectionOrNumbers(args)
			if err != nil {
				return &usageError{err}
			}
			describe := func(ctx context.Context, adm client.Client) (found []client.ProducerState, failed, err error) {
				topic, partitions, err := selection.lookupOneTopic(ctx, adm)
				if err != nil {
					return nil, nil, err
				}
				responses, err := client.DescribeProducers(ctx, adm, map[string][]int32{topic: partitions}, broker)
				found = []client.ProducerState{}
				for _, a := range responses {
					found = append(found, a.States()...)
					failed = errors.Join(failed, a.Failure())
				}
				return found, failed, err
			}
			return queryPartialItems(cmd, &conn, format, describe, printProducers)
		},
	}
	cmd.Flags().Int32Var(&broker, "broker", -1,
		"query the replica on this broker `id` (default the leader)")
	conn.addFlags(cmd)
	conn.addWatchFlags(cmd)
	format.addFlag(cmd)
	return cmd
}

func printProducers(out io.Writer, found []client.ProducerState) error {
	var rows [][]string
	for _, p := range found {
		rows = append(rows, []string{
			strconv.Itoa(int(p.Partition)), strconv.FormatInt(p.ProducerID, 10),
			strconv.Itoa(int(p.ProducerEpoch)),
			dashIfNegative(int64(p.CoordinatorEpoch)), dashIfNegative(int64(p.LastSequence)),
			timeText(p.LastTimestamp), dashIfNegative(p.TxnStartOffset),
		})
	}
	return writeTable(out, []string{
		"PARTITION", "PRODUCER-ID", "EPOCH", "COORDINATOR-EPOCH",
		"LAST-SEQUENCE", "LAST-TIMESTAMP", "TXN-START",
	}, rows)
}
