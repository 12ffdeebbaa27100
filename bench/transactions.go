package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/interop/wire"
)

// txnShape describes the transactions of a workload.
type txnShape struct {
	partitions int32
	records    int // per partition
}

// txnValue is the size of a record's value, in bytes.
const txnValue = 1024

// txnProducer is a transactional producer that runs transactions sequentially.
type txnProducer struct {
	cl      *kgo.Client
	shape   txnShape
	records []*kgo.Record
	number  uint32
	seq     uint64 // of the next record, the same in each partition
	done    int64  // committed
	commits histogram
	total   histogram // from begin to committed

	lastCommit period // of the last successful EndTxn
}

// newTxnProducer returns a producer that sends nothing before Flush, so that one batch holds all of a transaction's
// records for a partition.
func newTxnProducer(addr, topic string, shape txnShape, number int) (*txnProducer, error) {
	cl, err := kgo.NewClient(
		kgo.SeedBrokers(addr), kgo.DefaultProduceTopic(topic),
		kgo.TransactionalID(fmt.Sprintf("%s-txn-%d", topic, number)),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(512<<10),
		kgo.ProducerLinger(time.Minute),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
	)
	if err != nil {
		return nil, err
	}
	t := &txnProducer{cl: cl, shape: shape, number: uint32(number)}
	body := randomBody(txnValue, uint64(number))
	for range int(shape.partitions) * shape.records {
		v := make([]byte, txnValue)
		copy(v, body)
		t.records = append(t.records, &kgo.Record{Value: v})
	}
	return t, nil
}

// runTransaction runs one transaction and waits until it is committed.
func (t *txnProducer) runTransaction(ctx context.Context) error {
	began := time.Now()
	if err := t.cl.BeginTransaction(); err != nil {
		return err
	}
	var failed error // promises of a client run one at a time
	for i, r := range t.records {
		*r = kgo.Record{Partition: int32(i) % t.shape.partitions, Value: r.Value}
		stamp(r.Value, t.number, t.seq+uint64(int32(i)/t.shape.partitions))
		t.cl.Produce(ctx, r, func(_ *kgo.Record, err error) { failed = errors.Join(failed, err) })
	}
	if err := t.cl.Flush(ctx); err != nil || failed != nil {
		return errors.Join(err, failed)
	}
	flushed := time.Now()
	if err := t.cl.EndTransaction(ctx, kgo.TryCommit); err != nil {
		return err
	}
	t.lastCommit = period{flushed, time.Now()}
	t.commits.add(int64(time.Since(flushed)))
	t.total.add(int64(time.Since(began)))
	t.seq += uint64(t.shape.records)
	t.done++
	return nil
}

func (t *txnProducer) closedLoop(ctx context.Context, until time.Time) error {
	for time.Now().Before(until) && ctx.Err() == nil {
		if err := t.runTransaction(ctx); err != nil {
			return fmt.Errorf("transaction %d of producer %d: %w", t.done, t.number, err)
		}
	}
	return ctx.Err()
}

// transactions measures producers that each run transactions in a closed loop.
func transactions(shape txnShape, producers int) func(context.Context, *env) (values, error) {
	return func(ctx context.Context, e *env) (values, error) {
		addr := e.broker.Addr
		if err := wire.CreateTopic(ctx, addr, e.topic, shape.partitions, nil); err != nil {
			return nil, err
		}
		defer wire.DeleteTopic(context.WithoutCancel(ctx), addr, e.topic) //nolint:errcheck // the next run has its own topic
		ts, err := newTxnProducers(ctx, addr, e.topic, shape, producers)
		defer func() {
			for _, t := range ts {
				t.cl.Close()
			}
		}()
		if err != nil {
			return nil, err
		}
		v, err := measureTransactions(ctx, e, ts)
		if err != nil || e.warming {
			return v, err
		}
		return v, verifyTransactions(ctx, addr, e.topic, shape, ts)
	}
}

// newTxnProducers creates the producers and runs one unmeasured transaction on each, which finds the coordinator and
// obtains the producer ID.
func newTxnProducers(ctx context.Context, addr, topic string, shape txnShape, n int) ([]*txnProducer, error) {
	var ts []*txnProducer
	for i := range n {
		t, err := newTxnProducer(addr, topic, shape, i)
		if err != nil {
			return ts, err
		}
		ts = append(ts, t)
		if err := t.runTransaction(ctx); err != nil {
			return ts, err
		}
		t.commits, t.total = histogram{}, histogram{}
	}
	return ts, nil
}

func measureTransactions(ctx context.Context, e *env, ts []*txnProducer) (values, error) {
	m, err := e.meter()
	if err != nil {
		return nil, err
	}
	mem := sampleMemory(e.brokers)
	client := selfCPU()
	until := time.Now().Add(e.length())
	errs := make(chan error)
	for _, t := range ts {
		go func() { errs <- t.closedLoop(ctx, until) }()
	}
	for range ts {
		err = errors.Join(err, <-errs)
	}
	peak := mem.stop()
	if err != nil {
		return nil, err
	}
	cpu, wall, err := m.stop()
	if err != nil {
		return nil, err
	}
	var commits, total histogram
	for _, t := range ts {
		commits.merge(&t.commits)
		total.merge(&t.total)
	}
	n := float64(commits.n)
	v := values{
		"txn/s": n / wall, "CPU us/txn": cpu * 1e6 / n, "broker CPU %": cpu / wall * 100,
		"PSS MiB":           peak,
		"client CPU us/txn": (selfCPU() - client).Seconds() * 1e6 / n,
	}
	commits.fill(v, "commit ")
	total.fill(v, "txn ")
	return v, nil
}

// verifyTransactions reads the topic with read_committed and checks that it holds exactly the records of all
// transactions, in order.
func verifyTransactions(ctx context.Context, addr, topic string, shape txnShape, ts []*txnProducer) error {
	var done int64
	for _, t := range ts {
		done += t.done
	}
	if err := readCommitted(ctx, addr, topic, shape.partitions, done*int64(shape.partitions)*int64(shape.records)); err != nil {
		return err
	}
	return verifyEndOffsets(ctx, addr, topic, shape, done)
}

// readCommitted reads and verifies n records. They become readable once all markers are written, which may be after
// the EndTxn response.
func readCommitted(ctx context.Context, addr, topic string, partitions int32, n int64) error {
	from := map[int32]kgo.Offset{}
	for p := range partitions {
		from[p] = kgo.NewOffset().At(0)
	}
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: from}),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxBytes(16*mib),
		kgo.FetchMaxPartitionBytes(4*mib))
	if err != nil {
		return err
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	c := newChecker()
	for c.count < n {
		fetches := cl.PollFetches(ctx)
		if errs := fetches.Errors(); len(errs) > 0 {
			return fmt.Errorf("read back %s/%d with %d records to come: %w", errs[0].Topic,
				errs[0].Partition, n-c.count, errs[0].Err)
		}
		var bad error
		fetches.EachRecord(func(r *kgo.Record) {
			if bad == nil {
				bad = c.check(r.Partition, r.Offset, r.Value)
			}
		})
		if bad != nil {
			return fmt.Errorf("VOID: %w", bad)
		}
	}
	return nil
}

// verifyEndOffsets checks that every partition holds exactly the records and one marker of each transaction.
func verifyEndOffsets(ctx context.Context, addr, topic string, shape txnShape, done int64) error {
	ends, err := wire.EndOffsets(ctx, addr, topic, shape.partitions)
	if err != nil {
		return err
	}
	for p, end := range ends {
		if want := done * int64(shape.records+1); end != want {
			return fmt.Errorf("VOID: partition %d ends at %d after %d transactions, want %d", p,
				end, done, want)
		}
	}
	return nil
}
