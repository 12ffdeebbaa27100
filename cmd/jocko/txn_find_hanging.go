package main

import (
	"context"
	"io"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

const txnFindHangingLong = `Find transactions that are open in a partition but unknown to any
coordinator. They never complete, and so block read_committed consumers indefinitely. Abort one
with jocko txn abort TOPIC PARTITION --start-offset OFFSET.

Only transactions older than --max-timeout are checked; set it to at least the brokers'
transaction.max.timeout.ms. A transaction's age is measured from the producer's last record in
the partition.`

type txnFindHanging struct {
	conn       connection
	format     outputFormat
	topic      string
	partition  int32
	broker     int32
	maxTimeout time.Duration
}

func newTxnFindHanging() *cobra.Command {
	var c txnFindHanging
	cmd := &cobra.Command{
		Use:   "find-hanging",
		Short: "Find hanging transactions",
		Long:  txnFindHangingLong,
		Example: `  jocko txn find-hanging --broker 1
  jocko txn find-hanging --topic orders --partition 3 --max-timeout 1h`,
		Args: maxArgs(0),
		RunE: c.run,
	}
	f := cmd.Flags()
	f.StringVar(&c.topic, "topic", "", "check this `topic`")
	f.Int32Var(&c.partition, "partition", -1, "check this `partition` of the topic (default all)")
	f.Int32Var(&c.broker, "broker", -1,
		"check the partitions that have a replica on this broker `id`")
	f.DurationVar(&c.maxTimeout, "max-timeout", 15*time.Minute,
		"maximum transaction timeout")
	cmd.MarkFlagsOneRequired("topic", "broker")
	completeTopicFlag(cmd, &c.conn, "topic")
	c.conn.addFlags(cmd)
	c.format.addFlag(cmd)
	return cmd
}

func (c *txnFindHanging) run(cmd *cobra.Command, _ []string) error {
	if cmd.Flags().Changed("partition") && (c.topic == "" || c.partition < 0) {
		return usagef("--partition requires --topic and must not be negative")
	}
	now := time.Now()
	scope := client.PartitionScope{Topic: c.topic, Partition: c.partition, Broker: c.broker}
	find := func(ctx context.Context, adm client.Client) ([]client.HangingTransaction, error) {
		return client.FindHanging(ctx, adm, scope, now.Add(-c.maxTimeout).UnixMilli())
	}
	return query(cmd, &c.conn, c.format, find, func(out io.Writer, hanging []client.HangingTransaction) error {
		return printHanging(out, hanging, now)
	})
}

func printHanging(out io.Writer, hanging []client.HangingTransaction, now time.Time) error {
	var rows [][]string
	for _, t := range hanging {
		rows = append(rows, []string{
			t.Topic, strconv.Itoa(int(t.Partition)), strconv.FormatInt(t.ProducerID, 10),
			strconv.Itoa(int(t.ProducerEpoch)),
			dashIfNegative(int64(t.CoordinatorEpoch)), strconv.FormatInt(t.StartOffset, 10),
			timeText(t.LastTimestamp), ageText(t.LastTimestamp, now),
		})
	}
	return writeTable(out, []string{
		"TOPIC", "PARTITION", "PRODUCER-ID", "EPOCH",
		"COORDINATOR-EPOCH", "START-OFFSET", "LAST-TIMESTAMP", "AGE",
	}, rows)
}
