package replica

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// TestReadCommittedDuringCompaction compacts away an aborted transaction's records, marker and index entry between a
// reader's read of the records and its read of the aborted list. The reader must not get the records without the
// entry.
func TestReadCommittedDuringCompaction(t *testing.T) {
	var f *fixture
	var p *Partition
	var l *ledger
	var armed atomic.Bool
	done := make(chan struct{}, 1) // the flusher's reads may also trigger it
	fs := vfs.NewFault(vfs.NewVolatile(), func(op vfs.Op) error {
		if op.Kind == vfs.OpReadAt && strings.HasSuffix(op.Path, ".log") &&
			armed.CompareAndSwap(true, false) {
			for range 3 {
				mustDo(t, p.log.Roll(), p.log.Flush(), f.dirs.CleanNow(t.Context(), p.log))
				l.plain()
			}
			done <- struct{}{}
		}
		return nil
	})
	f = newFixture(t, fixtureOptions{fs: fs, tailRing: 1}) // the ring holds nothing
	f.disableAutoCompaction()
	for from := range record.Offset(15) {
		topic := fmt.Sprint("t", from)
		f.create(topic, 1)
		f.config(metadata.TopicResource, topic, "cleanup.policy", "compact")
		f.config(metadata.TopicResource, topic, "delete.retention.ms", "0")
		p = f.partition(topic, 0)
		l = &ledger{fixture: f, p: p}
		for _, keep := range []bool{true, false, true} {
			l.transaction(2, keep)
			mustDo(t, p.log.Roll(), p.log.Flush())
		}
		l.plain()
		armed.Store(true)
		got, _ := readCommitted(t, p, from)
		for _, r := range got {
			if strings.HasPrefix(r.value, "drop") {
				t.Errorf("read at offset %d returned an aborted record: %v", from, r)
			}
		}
		if armed.Load() {
			t.Fatal("read accessed no file")
		}
		<-done
		if p.log.Generation() == 0 {
			t.Error("no compaction ran during the test")
		}
	}
}

// disableAutoCompaction leaves compaction to CleanNow.
func (f *fixture) disableAutoCompaction() {
	o := commitlog.DefaultCleanerOptions()
	o.Enabled = false
	f.dirs.SetCleaner(o)
}

// readCommitted returns the records that a read_committed consumer sees from an offset.
func readCommitted(t testing.TB, p *Partition, from record.Offset) ([]diskRecord, record.Offset) {
	res, err := p.Read(nil, ReadParams{
		Offset: from, MaxBytes: 10_000, MinOne: true, ReadCommitted: true, CurrentEpoch: -1,
		LastFetchedEpoch: -1,
	})
	if err != nil {
		t.Error(err)
		return nil, from
	}
	var batches []diskBatch
	for b := bytesOf(t, res.Records); len(b) > 0; {
		var f diskBatch
		f, b = parseDiskBatch(b)
		batches = append(batches, f)
	}
	var aborted []abortedAt
	for _, a := range res.Aborted {
		aborted = append(aborted, abortedAt{int64(a.ProducerID), a.FirstOffset})
	}
	return consume(batches, aborted), res.next
}

// ledger writes transactions whose values state whether they will be committed, and records the committed offsets of
// each key.
type ledger struct {
	*fixture
	p *Partition
	// sequence of the producer, which is always the same: compaction keeps the last batch of each
	next int32

	mu   sync.Mutex
	last map[string][]record.Offset // of committed records, by key
}

func (l *ledger) plain() {
	b := record.NewBuilder(record.None, 0)
	l.add(b, 1, "keep", func() (Appended, error) {
		batch := b.Build()
		frame := frameOf(batch)
		defer frame.Release()
		return l.p.Append(frame.Bytes(), frame, AppendOptions{
			Version: 12, AllISR: false, Now: l.now(), Verified: commitlog.NotOngoing,
		})
	})
}

// add appends a batch of n records and records it in the ledger.
func (l *ledger) add(b *record.Builder, n int, value string, send func() (Appended, error)) {
	keys := make([]string, n)
	for i := range keys {
		keys[i] = fmt.Sprint("key-", rand.IntN(8))
		b.Append(1_000, []byte(keys[i]), []byte(value))
	}
	a, err := send()
	if err != nil {
		l.Error(err)
		return
	}
	if value != "keep" {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, k := range keys {
		if l.last == nil {
			l.last = make(map[string][]record.Offset)
		}
		l.last[k] = append(l.last[k], a.First+record.Offset(i))
	}
}

func (l *ledger) transaction(batches int, keep bool) {
	value, marker := "drop", record.Marker{ProducerID: 1, Timestamp: 1_000}
	if keep {
		value, marker.Type = "keep", record.Commit
	}
	for range batches {
		b := record.NewBuilder(record.None, 0)
		b.SetProducer(1, 0, l.next, true)
		l.next += 2
		l.add(b, 2, value, func() (Appended, error) {
			frame := frameOf(b.Build())
			defer frame.Release()
			return l.p.Append(frame.Bytes(), frame, AppendOptions{
				Version: 12, AllISR: false, Now: l.now(),
			})
		})
	}
	_, epoch := l.p.Leader()
	if _, err := l.p.AppendInternal(marker.Batch(), epoch, InternalAppend{}); err != nil {
		l.Error(err)
	}
}

// stale reports whether a record should have been compacted away, because its key has a later record below cleaned.
func (l *ledger) stale(r diskRecord, cleaned record.Offset) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, o := range l.last[r.key] {
		if o > r.offset && o < cleaned {
			return true
		}
	}
	return false
}

// TestConcurrentReadsAndCompaction runs readers, a writer and compaction concurrently. No reader may see an aborted
// record, or one that was compacted away before its read began.
func TestConcurrentReadsAndCompaction(t *testing.T) {
	const records = 2000 // per reader
	f := newFixture(t, fixtureOptions{tailRing: 20_000})
	f.disableAutoCompaction()
	f.create("t", 1)
	f.config(metadata.TopicResource, "t", "cleanup.policy", "compact")
	f.config(metadata.TopicResource, "t", "delete.retention.ms", "0")
	p := f.partition("t", 0)
	l := &ledger{fixture: f, p: p}
	done := make(chan struct{})
	var readers, others sync.WaitGroup
	others.Go(func() {
		for i := 0; !closed(done); i++ {
			l.transaction(1+i%3, rand.IntN(2) == 0)
			l.plain()
			if i%5 == 4 {
				mustDo(t, p.log.Roll(), p.log.Flush())
			}
		}
	})
	others.Go(func() {
		for !closed(done) {
			mustDo(t, f.dirs.CleanNow(t.Context(), p.log))
		}
	})
	for range 3 {
		readers.Go(func() {
			for at, seen := record.Offset(0), 0; seen < records; {
				cleaned, _ := p.log.CleanedTo()
				got, next := readCommitted(t, p, at)
				for _, r := range got {
					if strings.HasPrefix(r.value, "drop") || l.stale(r, cleaned) {
						t.Errorf("read from %d, compacted up to %d: got aborted or stale record %v", at, cleaned, r)
						return
					}
				}
				seen += len(got)
				// rewind to the range being compacted
				at = next
				if len(got) == 0 || rand.IntN(4) == 0 {
					at = record.Offset(rand.Int64N(int64(p.HighWatermark()) + 1))
				}
			}
		})
	}
	readers.Wait()
	close(done)
	others.Wait()
}

// TestKafka9807 covers a read_committed fetch that read the high watermark twice and exposed a transaction that
// began in between.
func TestKafka9807(t *testing.T) {
	f := newFixture(t, fixtureOptions{tailRing: 20_000})
	f.create("t", 1)
	p := f.partition("t", 0)
	for i := range int32(1000) {
		from, begun := p.HighWatermark(), make(chan struct{})
		go func() {
			defer close(begun)
			if _, err := f.produce(p, producerBatch(1, i, 1, true)); err != nil {
				t.Error(err)
			}
		}()
		for !closed(begun) {
			if got, _ := readCommitted(t, p, from); len(got) > 0 {
				t.Fatalf("read records of an open transaction: %v", got)
			}
		}
		_, err := p.AppendInternal(record.Marker{ProducerID: 1}.Batch(), -1, InternalAppend{})
		mustDo(t, err)
	}
}

func closed(c chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func mustDo(t testing.TB, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Error(err)
	}
}
