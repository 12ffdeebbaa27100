package main

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

const txnAbortLong = `Abort a hanging transaction by writing an abort marker directly to the
partition.

Use this only for transactions reported by jocko txn find-hanging, because it bypasses the
coordinator (KIP-664). Identify the transaction by its start offset in the partition. Brokers older
than Kafka 3.0 require the producer ID, producer epoch and coordinator epoch instead.`

type txnAbort struct {
	conn             connection
	format           outputFormat
	startOffset      int64
	producerID       int64
	producerEpoch    int16
	coordinatorEpoch int32
	consent          consent
}

func newTxnAbort() *cobra.Command {
	var c txnAbort
	cmd := &cobra.Command{
		Use:   "abort PARTITION",
		Short: "Abort a hanging transaction in a partition",
		Long:  txnAbortLong,
		Example: `  jocko txn abort orders-3 --start-offset 1204
  jocko txn abort orders-3 --producer-id 17 --producer-epoch 2 --coordinator-epoch 5`,
		Args:              cobra.MatchAll(requireArgs("PARTITION"), maxArgs(2)),
		ValidArgsFunction: completeTopics(&c.conn, 1),
		RunE:              c.run,
	}
	f := cmd.Flags()
	f.Int64Var(&c.startOffset, "start-offset", 0,
		"the first `offset` of the transaction in the partition")
	f.Int64Var(&c.producerID, "producer-id", 0, "the producer's `id`")
	f.Int16Var(&c.producerEpoch, "producer-epoch", 0, "the producer's `epoch`")
	f.Int32Var(&c.coordinatorEpoch, "coordinator-epoch", 0,
		"coordinator `epoch` of the last marker (negative: none)")
	cmd.MarkFlagsOneRequired("start-offset", "producer-id")
	cmd.MarkFlagsMutuallyExclusive("start-offset", "producer-id")
	cmd.MarkFlagsRequiredTogether("producer-id", "producer-epoch", "coordinator-epoch")
	c.consent.addFlags(cmd)
	c.conn.addFlags(cmd)
	c.format.addFlag(cmd)
	return cmd
}

func (c *txnAbort) run(cmd *cobra.Command, args []string) error {
	tp, err := parseOnePartition(args)
	if err != nil {
		return err
	}
	// A producer that never ended a transaction in this partition has no coordinator epoch. Use 0, the lowest valid
	// epoch.
	t := client.Aborted{
		Topic: tp.Topic, Partition: tp.Partition, ProducerID: c.producerID,
		ProducerEpoch: c.producerEpoch, CoordinatorEpoch: max(c.coordinatorEpoch, 0),
		Result: resultOf(c.consent.dryRun, "aborted"),
	}
	identify := func(ctx context.Context, adm client.Client) error {
		if _, _, err := client.LookupTopic(ctx, adm, t.Topic, []int32{t.Partition}); err != nil {
			return err
		}
		if cmd.Flags().Changed("start-offset") {
			return t.Find(ctx, adm, c.startOffset)
		}
		return nil
	}
	describeLoss := func(ctx context.Context, adm client.Client, w io.Writer) (string, error) {
		if err := identify(ctx, adm); err != nil {
			return "", err
		}
		if err := t.CheckAbort(ctx, adm); err != nil {
			return "", err
		}
		fmt.Fprintf(w, "Consumers with read_committed will never see the records that the open transaction of producer %d has written to %s,\n"+
			"even if the transaction commits in other partitions.\n", t.ProducerID, tp)
		return "Abort the transaction?", nil
	}
	if err := c.consent.confirmOnCluster(cmd, &c.conn, describeLoss); err != nil {
		return err
	}
	abort := func(ctx context.Context, adm client.Client) (*client.Aborted, error) {
		if err := identify(ctx, adm); err != nil {
			return nil, err
		}
		if c.consent.dryRun {
			return &t, t.CheckAbort(ctx, adm)
		}
		return &t, t.Abort(ctx, adm)
	}
	return query(cmd, &c.conn, c.format, abort, func(out io.Writer, t *client.Aborted) error {
		verb := "aborted"
		if c.consent.dryRun {
			verb = "would abort"
		}
		_, err := fmt.Fprintf(out, "%s: %s the transaction of producer %d, epoch %d\n", tp, verb, t.ProducerID, t.ProducerEpoch)
		return err
	})
}
