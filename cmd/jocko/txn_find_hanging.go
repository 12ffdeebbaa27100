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
with jocko txn abort PARTITION --start-offset OFFSET.

Only transactions older than --max-timeout are checked; set it to at least the brokers'
transaction.max.timeout.ms. A transaction's age is measured from the producer's last record in
the partition.`

type txnFindHanging struct {
	conn       connection
	format     outputFormat
	topic      string
	partition  string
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
  jocko txn find-hanging --partition orders-3 --max-timeout 1h`,
		Args: maxArgs(0),
		RunE: c.run,
	}
	f := cmd.Flags()
	f.StringVar(&c.topic, "topic", "", "check this `topic`")
	f.StringVar(&c.partition, "partition", "", "check this `partition`: a name like orders-3, or a number with --topic")
	f.Int32Var(&c.broker, "broker", -1,
		"check the partitions that have a replica on this broker `id`")
	f.DurationVar(&c.maxTimeout, "max-timeout", 15*time.Minute,
		"maximum transaction timeout")
	cmd.MarkFlagsOneRequired("topic", "partition", "broker")
	completeTopicFlag(cmd, &c.conn, "topic")
	c.conn.addFlags(cmd)
	c.conn.addWatchFlags(cmd)
	c.format.addFlag(cmd)
	return cmd
}

func (c *txnFindHanging) run(cmd *cobra.Command, _ []string) error {
	scope, err := c.scope()
	if err != nil {
		return err
	}
	find := func(ctx context.Context, adm client.Client) ([]client.HangingTransaction, error) {
		return client.FindHanging(ctx, adm, scope, time.Now().Add(-c.maxTimeout).UnixMilli())
	}
	return queryPartial(cmd, &c.conn, c.format, find, func(out io.Writer, hanging []client.HangingTransaction) error {
		return printHanging(out, hanging, time.Now())
	})
}

// scope returns the partitions that the flags select.
func (c *txnFindHanging) scope() (client.PartitionScope, error) {
	if c.partition == "" {
		return client.PartitionScope{Topic: c.topic, Partition: -1, Broker: c.broker}, nil
	}
	args := []string{c.partition}
	if _, err := parsePartitions(args); err == nil && c.topic != "" {
		args = []string{c.topic, c.partition}
	}
	tp, err := parseOnePartition(args)
	if err != nil || c.topic != "" && c.topic != tp.Topic {
		return client.PartitionScope{}, usagef("--partition %s: want a name like orders-3, or a number with --topic", c.partition)
	}
	return client.PartitionScope{Topic: tp.Topic, Partition: tp.Partition, Broker: c.broker}, nil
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
