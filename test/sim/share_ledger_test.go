package sim

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/coordinator/share"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/test/chaos"
	"github.com/travisjeffery/jocko/test/tier"
)

var shareSeeds = flag.Uint64("share.seeds", 1, "number of seeds that TestShareLedger runs")

const ledgerLockDuration = 15 * time.Second

var ledgerTopics = []string{"compacted", "expiring", "transactional"}

// TestShareLedger runs franz-go share consumers on three brokers while brokers and consumers are killed, and while
// compaction, retention and the pruning of the share state run. Every retained record must be processed, no record
// may be delivered after its acceptance or rejection was confirmed, no aborted record may be delivered, and every
// confirmed rejection of a retained record must reach the dead-letter queue.
func TestShareLedger(t *testing.T) {
	tier.Integration(t)
	for seed := range *shareSeeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			withShareGroup(t, seed, 3, config.Map{
				"log.cleaner.backoff.ms": "500", "log.retention.check.interval.ms": "500", "log.initial.task.delay.ms": "500",
				"share.coordinator.state.topic.prune.interval.ms":        "2000",
				"share.coordinator.cold.partition.snapshot.interval.ms":  "3000",
				"share.coordinator.snapshot.update.records.per.snapshot": "10",
			}, func(t *testing.T, f shareFixture) { runShareLedger(t, f, seed) })
		})
	}
}

func runShareLedger(t *testing.T, f shareFixture, seed uint64) {
	f.configureGroup(config.Map{
		"share.auto.offset.reset": "earliest", "share.isolation.level": "read_committed", "share.delivery.count.limit": "10",
		"share.record.lock.duration.ms":     fmt.Sprint(ledgerLockDuration.Milliseconds()),
		"share.partition.max.record.locks":  "100",
		"errors.deadletterqueue.topic.name": "dlq.ledger",
	})
	f.createTopic("compacted", 2, 3, config.Map{"cleanup.policy": "compact", "segment.ms": "1000", "min.cleanable.dirty.ratio": "0.01"})
	f.createTopic("expiring", 2, 3, config.Map{"retention.ms": "3000", "segment.ms": "1000"})
	f.createTopic("transactional", 2, 3, nil)
	f.createTopic("dlq.ledger", 1, 3, config.Map{"errors.deadletterqueue.group.enable": "true"})
	f.setLatency(time.Millisecond)

	l := &shareLedger{t: t, records: make(map[string]*ledgerEntry)}
	var producing, consuming sync.WaitGroup
	produceCtx, stopProducing := context.WithCancel(t.Context())
	consumeCtx, stopConsuming := context.WithCancel(t.Context())
	defer consuming.Wait()
	defer stopConsuming()
	for i, topic := range ledgerTopics {
		producing.Go(func() { f.produceForLedger(produceCtx, topic, rand.New(rand.NewPCG(seed, uint64(i)))) })
	}
	for i := range uint64(4) {
		consuming.Go(func() {
			for r := rand.New(rand.NewPCG(seed, 10+i)); consumeCtx.Err() == nil; {
				l.consume(consumeCtx, f, r, produceCtx)
			}
		})
	}
	r := rand.New(rand.NewPCG(seed, 20))
	for range 6 {
		time.Sleep(time.Duration(8000+r.IntN(5000)) * time.Millisecond)
		m := f.Machines[r.IntN(3)]
		[]func(){m.Kill, m.Kill, m.Stop}[r.IntN(3)]()
		time.Sleep(time.Duration(r.IntN(8000)) * time.Millisecond)
		m.Start()
		f.awaitServing(t)
	}
	stopProducing()
	producing.Wait()
	time.Sleep(3 * time.Minute) // for the locks and memberships of killed consumers to expire
	l.check(f)
}

// produceForLedger produces until ctx ends. In the topic "transactional", it aborts a third of its transactions.
func (f shareFixture) produceForLedger(ctx context.Context, topic string, r *rand.Rand) {
	// One partition at a time: franz-go's goroutines would otherwise wait for a mutex, which stops virtual time.
	opts := []kgo.Opt{kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.ManualPartitioner())}
	transactional := topic == "transactional"
	if transactional {
		opts = append(opts, kgo.TransactionalID("ledger"))
	}
	cl := f.Client(f.Machines, opts...)
	defer func() { cl.Close() }()
	for ; ctx.Err() == nil; time.Sleep(400 * time.Millisecond) {
		value, commit := "committed", kgo.TryCommit
		if transactional && r.IntN(3) == 0 {
			value, commit = "aborted", kgo.TryAbort
		}
		records, partition := make([]*kgo.Record, 1+r.IntN(12)), r.Int32N(2)
		for i := range records {
			records[i] = kgo.KeyStringRecord(fmt.Sprint(r.IntN(200)), value)
			records[i].Partition = partition
		}
		if !transactional {
			cl.ProduceSync(f.t.Context(), records...)
		} else if cl.BeginTransaction() != nil || cl.ProduceSync(f.t.Context(), records...).FirstErr() != nil ||
			cl.EndTransaction(f.t.Context(), commit) != nil {
			cl.Close()
			cl = f.Client(f.Machines, opts...)
		}
	}
}

// shareLedger is what the consumers know, by topic, partition and offset.
type shareLedger struct {
	t       *testing.T
	mu      sync.Mutex
	records map[string]*ledgerEntry

	redelivered, confirmed, killed int
}

type ledgerEntry struct {
	processed   bool      // accepted or rejected by a consumer
	accepted    bool      // accepted by a consumer
	confirmedAt time.Time // when the broker confirmed either
}

func ledgerKey(r *kgo.Record) string { return fmt.Sprint(r.Topic, "/", r.Partition, "/", r.Offset) }

// consume runs one consumer until ctx ends or, while faults has not ended, until it is killed.
func (l *shareLedger) consume(ctx context.Context, f shareFixture, r *rand.Rand, faults context.Context) {
	d := killableDialer{cluster: f.Cluster}
	d.ctx, d.kill = context.WithCancel(ctx)
	var mu sync.Mutex
	succeeded := make(map[protocol.TopicPartition]bool) // whether all acknowledgements since the last flush did
	opts := []kgo.Opt{
		kgo.ShareGroup(shareGroup), kgo.ConsumeTopics(ledgerTopics...), kgo.Dialer(d.dial), kgo.WithContext(d.ctx),
		kgo.FetchMaxWait(500 * time.Millisecond), kgo.ShareMaxRecords(int32(3 + r.IntN(30))),
		kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) {
			mu.Lock()
			defer mu.Unlock()
			for _, result := range results {
				tp := protocol.TopicPartition{Topic: result.Topic, Partition: result.Partition}
				ok, seen := succeeded[tp]
				succeeded[tp] = result.Err == nil && (ok || !seen)
			}
		}),
	}
	if r.IntN(2) == 0 {
		opts = append(opts, kgo.ShareMaxRecordsStrict())
	}
	cl := f.Client(f.Machines, opts...)
	defer cl.Close()
	defer d.kill()
	for ctx.Err() == nil {
		records := cl.PollFetches(ctx).Records()
		l.deliver(records)
		if faults.Err() == nil && r.IntN(40) == 0 {
			l.update(func() { l.killed++ })
			return
		}
		if faults.Err() == nil && r.IntN(80) == 0 {
			time.Sleep(ledgerLockDuration + time.Second)
		}
		processed := l.process(records, r)
		if cl.FlushAcks(ctx) != nil {
			return
		}
		mu.Lock()
		for _, rec := range processed {
			if succeeded[protocol.TopicPartition{Topic: rec.Topic, Partition: rec.Partition}] {
				l.update(func() { l.records[ledgerKey(rec)].confirmedAt, l.confirmed = time.Now(), l.confirmed+1 })
			}
		}
		clear(succeeded)
		mu.Unlock()
	}
}

func (l *shareLedger) update(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f()
}

func (l *shareLedger) deliver(records []*kgo.Record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range records {
		e := l.records[ledgerKey(r)]
		received := r.AcquisitionDeadline().Add(-ledgerLockDuration)
		switch {
		case string(r.Value) == "aborted":
			l.t.Errorf("%s is aborted, but was delivered", ledgerKey(r))
			fallthrough
		case e == nil:
			l.records[ledgerKey(r)] = new(ledgerEntry)
		case !e.confirmedAt.IsZero() && received.After(e.confirmedAt):
			l.t.Errorf("%s was delivered %v after its acknowledgement was confirmed", ledgerKey(r), received.Sub(e.confirmedAt))
		default:
			l.redelivered++
		}
	}
}

// process acknowledges records and returns those that it did not release.
func (l *shareLedger) process(records []*kgo.Record, r *rand.Rand) (processed []*kgo.Record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, rec := range records {
		e := l.records[ledgerKey(rec)]
		switch n := r.IntN(20); {
		case n < 2 && rec.DeliveryCount() == 1:
			rec.Ack(kgo.AckRelease)
			continue
		case n == 2 && rec.Topic != "expiring": // retention ends the delivery of an acquired record
			rec.Ack(kgo.AckReject)
		default:
			rec.Ack(kgo.AckAccept)
			e.accepted = true
		}
		e.processed, processed = true, append(processed, rec)
	}
	return processed
}

// check compares the ledger with the contents of the topics.
func (l *shareLedger) check(f shareFixture) {
	cl := f.Client(f.Machines, kgo.ConsumeTopics(append(ledgerTopics, "dlq.ledger")...), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer cl.Close()
	ctx, cancel := context.WithTimeout(l.t.Context(), 10*time.Second)
	defer cancel()
	var records []*kgo.Record
	for ctx.Err() == nil {
		records = append(records, cl.PollFetches(ctx).Records()...)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	retained, deadLetters, isRetained := make(map[string]int64), make(map[string]bool), make(map[string]bool)
	for _, r := range records {
		retained[r.Topic]++
		isRetained[ledgerKey(r)] = true
		if r.Topic == "dlq.ledger" {
			deadLetters[fmt.Sprintf("%s/%s/%s", r.Headers[0].Value, r.Headers[1].Value, r.Headers[2].Value)] = true
		} else if e := l.records[ledgerKey(r)]; e == nil || !e.processed {
			l.t.Errorf("%s is retained, but was not processed: %+v", ledgerKey(r), e)
		}
	}
	for key, e := range l.records {
		// Once its lock is lost, a record that compaction has removed is archived. A late rejection of it succeeds without
		// effect, like any acknowledgement below the start offset.
		if !e.confirmedAt.IsZero() && !e.accepted && !deadLetters[key] && isRetained[key] {
			l.t.Errorf("%s was rejected, but is not in the dead-letter queue", key)
		}
	}
	starts, err := f.admin.ListStartOffsets(l.t.Context(), "expiring", share.Topic)
	chaos.Must(l.t, err)
	ends, err := f.admin.ListEndOffsets(l.t.Context(), "compacted")
	chaos.Must(l.t, err)
	pruned := starts[share.Topic][0].Offset + starts[share.Topic][1].Offset + starts[share.Topic][2].Offset
	compacted := ends["compacted"][0].Offset + ends["compacted"][1].Offset - retained["compacted"]
	summary := fmt.Sprintf("%d records, %d confirmed, %d redelivered, %d dead letters, %d compacted, %d state records pruned, %d consumers killed",
		len(l.records), l.confirmed, l.redelivered, len(deadLetters), compacted, pruned, l.killed)
	l.t.Log(summary)
	if min(l.confirmed, l.redelivered, len(deadLetters), l.killed) == 0 || min(pruned, compacted, starts["expiring"][0].Offset) <= 0 {
		l.t.Errorf("the run did not exercise everything: %s", summary)
	}
}
