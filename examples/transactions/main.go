// Transactions is a franz-go transactional producer used by the tour:
//
//	transactions commit TOPIC ID VALUE...   produces the values to partition 0 and commits
//	transactions abort TOPIC ID VALUE...    produces them and aborts
//	transactions open TOPIC ID VALUE...     produces them and exits with the transaction open
//	transactions hang TOPIC ID VALUE...     creates a hanging transaction
package main

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

func main() {
	if len(os.Args) < 5 {
		fmt.Fprintln(os.Stderr, "usage: transactions commit|abort|open|hang TOPIC ID VALUE...")
		os.Exit(2)
	}
	mode, topic, id, values := os.Args[1], os.Args[2], os.Args[3], os.Args[4:]
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	var err error
	if mode == "hang" {
		err = hang(ctx, topic, id, values)
	} else {
		err = produce(ctx, mode, topic, id, values)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "transactions:", err)
		os.Exit(1)
	}
}

// connect returns a client for the same broker that the jocko command uses.
func connect(opts ...kgo.Opt) (*kgo.Client, error) {
	addr := cmp.Or(os.Getenv("JOCKO_BOOTSTRAP"), "127.0.0.1:9092")
	return kgo.NewClient(append(opts, kgo.SeedBrokers(addr))...)
}

// produce writes the values in one ordinary transaction.
func produce(ctx context.Context, mode, topic, id string, values []string) error {
	client, err := connect(kgo.TransactionalID(id),
		kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		return err
	}
	if err := client.BeginTransaction(); err != nil {
		return err
	}
	var records []*kgo.Record
	for _, v := range values {
		records = append(records, &kgo.Record{Topic: topic, Value: []byte(v)})
	}
	if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return err
	}
	switch mode {
	case "commit":
		return client.EndTransaction(ctx, kgo.TryCommit)
	case "abort":
		return client.EndTransaction(ctx, kgo.TryAbort)
	case "open": // do not close the client, which would end the transaction
		return nil
	}
	return fmt.Errorf("%q is not commit, abort, open or hang", mode)
}

// hang sends a transactional batch that no coordinator knows about. Brokers accept it only from clients that predate
// KIP-890, and only with transaction.partition.verification.enable=false.
func hang(ctx context.Context, topic, id string, values []string) error {
	client, err := connect(kgo.MaxVersions(kversion.V3_7_0()))
	if err != nil {
		return err
	}
	defer client.Close()
	req := kmsg.NewPtrProduceRequest()
	req.TransactionID, req.Acks, req.TimeoutMillis = &id, -1, 5000
	p := kmsg.NewProduceRequestTopicPartition()
	p.Records = batch(values)
	t := kmsg.NewProduceRequestTopic()
	t.Topic, t.Partitions = topic, append(t.Partitions, p)
	req.Topics = append(req.Topics, t)
	for {
		resp, err := req.RequestWith(ctx, client)
		if err != nil {
			return err
		}
		err = kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
		if !errors.Is(err, kerr.InvalidProducerIDMapping) && !errors.Is(err, kerr.InvalidTxnState) {
			return err
		}
		select { // the config change may not have reached the broker yet
		case <-time.After(50 * time.Millisecond):
		case <-ctx.Done():
			return err
		}
	}
}

// batch returns a transactional record batch with an unknown producer ID and an old timestamp.
func batch(values []string) []byte {
	const producerID, oldTimestamp = 4711, 1_000_000_000_000
	b := kmsg.RecordBatch{
		PartitionLeaderEpoch: -1, Magic: 2, Attributes: 1 << 4,
		LastOffsetDelta: int32(len(values) - 1), FirstTimestamp: oldTimestamp, MaxTimestamp: oldTimestamp,
		ProducerID: producerID, NumRecords: int32(len(values)),
	}
	for i, v := range values {
		r := kmsg.Record{OffsetDelta: int32(i), Value: []byte(v)}
		r.Length = int32(len(r.AppendTo(nil)) - 1) // a length of 0 is one byte
		b.Records = r.AppendTo(b.Records)
	}
	const afterLength, afterCRC = 12, 21
	raw := b.AppendTo(nil)
	binary.BigEndian.PutUint32(raw[8:], uint32(len(raw)-afterLength))
	sum := crc32.Checksum(raw[afterCRC:], crc32.MakeTable(crc32.Castagnoli))
	binary.BigEndian.PutUint32(raw[17:], sum)
	return raw
}
