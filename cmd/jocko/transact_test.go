package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// The producer ID and timestamp of `transact hang`: a producer unknown to any coordinator, and a time older than any
// timeout.
const (
	hangingProducer  = 1 << 40
	hangingTimestamp = 1_000_000_000_000
)

// transact is a helper command for the scripts. `transact open|commit TOPIC ID` writes a transactional record to
// partition 0 and leaves the transaction open or commits it. `transact hang TOPIC ID` bypasses the coordinator to
// create a hanging transaction.
func transact() {
	modes := map[string]func(ctx context.Context, topic, id string) error{
		"open": func(ctx context.Context, topic, id string) error {
			return produceTransaction(ctx, topic, id, false)
		},
		"commit": func(ctx context.Context, topic, id string) error {
			return produceTransaction(ctx, topic, id, true)
		},
		"hang": produceHangingTransaction,
	}
	if len(os.Args) != 4 || modes[os.Args[1]] == nil {
		fmt.Fprintln(os.Stderr, "transact: want open, commit or hang, TOPIC and ID")
		os.Exit(exitUsage)
	}
	if err := modes[os.Args[1]](context.Background(), os.Args[2], os.Args[3]); err != nil {
		fmt.Fprintln(os.Stderr, "transact:", err)
		os.Exit(exitError)
	}
}

// produceTransaction runs a normal transaction through the coordinator.
func produceTransaction(ctx context.Context, topic, id string, commit bool) error {
	cl, err := kgo.NewClient(kgo.SeedBrokers(os.Getenv(bootstrapEnv)), kgo.TransactionalID(id),
		kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		return err
	}
	if err := cl.BeginTransaction(); err != nil {
		return err
	}
	if err := cl.ProduceSync(ctx, &kgo.Record{
		Topic: topic,
		Value: []byte(id),
	}).FirstErr(); err != nil || !commit {
		return err // The client stays open, because closing it would end the transaction.
	}
	if err := cl.EndTransaction(ctx, kgo.TryCommit); err != nil {
		return err
	}
	// EndTxn responds before the markers are written.
	for deadline := time.Now().Add(30 * time.Second); time.Now().Before(deadline); time.Sleep(5 * time.Millisecond) {
		txns, err := kadm.NewClient(cl).DescribeTransactions(ctx, id)
		if err != nil || txns[id].State == "CompleteCommit" {
			return err
		}
	}
	return errors.New("timed out waiting for the commit markers")
}

// produceHangingTransaction sends a batch of a transaction that was never started. Brokers accept it only with a
// Produce version that predates KIP-890, and with transaction.partition.verification.enable=false.
func produceHangingTransaction(ctx context.Context, topic, id string) error {
	cl, err := kgo.NewClient(kgo.SeedBrokers(os.Getenv(bootstrapEnv)),
		kgo.MaxVersions(kversion.V3_7_0()))
	if err != nil {
		return err
	}
	defer cl.Close()
	batch := record.NewBuilder(record.None, 0)
	batch.SetProducer(hangingProducer, 0, 0, true)
	batch.Append(hangingTimestamp, nil, []byte(id))
	req := kmsg.NewPtrProduceRequest()
	req.TransactionID, req.Acks, req.TimeoutMillis = &id, -1, 5000
	p := kmsg.NewProduceRequestTopicPartition()
	p.Records = batch.Build()
	t := kmsg.NewProduceRequestTopic()
	t.Topic, t.Partitions = topic, append(t.Partitions, p)
	req.Topics = append(req.Topics, t)
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	for {
		resp, err := req.RequestWith(ctx, cl)
		if err != nil {
			return err
		}
		err = client.CodeError(resp.Topics[0].Partitions[0].ErrorCode,
			resp.Topics[0].Partitions[0].ErrorMessage)
		if !errors.Is(err, kerr.InvalidProducerIDMapping) && !errors.Is(err, kerr.InvalidTxnState) {
			return err
		}
		select { // The config change has not reached the broker yet.
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			return err
		}
	}
}
