package replica

import (
	"errors"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// producerBatch returns an idempotent producer's batch of n records.
func producerBatch(id record.ProducerID, sequence int32, n int, transactional bool) record.Batch {
	b := record.NewBuilder(record.None, 0)
	b.SetProducer(id, 0, sequence, transactional)
	for range n {
		b.Append(1_000, nil, []byte("v"))
	}
	return b.Build()
}

func (f *fixture) produce(p *Partition, b record.Batch) (Appended, error) {
	frame := frameOf(b)
	defer frame.Release()
	return p.Append(frame.Bytes(), frame, AppendOptions{
		Version: 12, AllISR: true, Now: f.now(),
	})
}

// TestDuplicateWaitsForFlush checks that a retried batch is not acknowledged before the original is flushed.
func TestDuplicateWaitsForFlush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, p, g := newDurableFixture(t)
		if _, err := f.produce(p, producerBatch(7, 0, 2, false)); err != nil {
			t.Fatal(err)
		}
		a, err := f.produce(p, producerBatch(7, 0, 2, false))
		if err != nil || !a.Duplicate || a.Last != 1 {
			t.Fatalf("sent again: %+v, %v", a, err)
		}
		if a.Committed || !a.Unflushed {
			t.Errorf("duplicate of an unflushed batch: got %+v, want uncommitted and unflushed", a)
		}
		done := make(chan error, 2)
		deadline := time.Now().Add(time.Minute)
		go func() { done <- p.AwaitLeaderAck(t.Context(), a, deadline) }()
		go func() { done <- p.AwaitCommitted(t.Context(), a, deadline) }()
		synctest.Wait()
		if len(done) != 0 {
			t.Errorf("%d of 2 waiters completed before the flush, want 0", len(done))
		}
		g.open()
		if err := errors.Join(<-done, <-done); err != nil {
			t.Error(err)
		}
		synctest.Wait()
		if a, err = f.produce(p, producerBatch(7, 0, 2, false)); err != nil || !a.Duplicate ||
			!a.Committed || a.Unflushed {
			t.Errorf("duplicate of a flushed batch: got %+v, %v; want committed and flushed", a, err)
		}
		f.shutdown()
	})
}

// TestDurableMarkerTakesEffectAfterFlush checks that a transaction marker advances the high watermark and last
// stable offset only once it is on disk.
func TestDurableMarkerTakesEffectAfterFlush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, p, g := newDurableFixture(t)
		g.open()
		if _, err := f.produce(p, producerBatch(7, 0, 2, true)); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if p.HighWatermark() != 2 || f.lastStable(p) != 0 {
			t.Fatalf("got high watermark %d, last stable offset %d; want 2, 0", p.HighWatermark(), f.lastStable(p))
		}
		g.close()
		m := record.Marker{Type: record.Commit, ProducerID: 7}
		a, err := p.AppendInternal(m.Batch(), -1, InternalAppend{Await: true})
		if err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if a.Committed || p.HighWatermark() != 2 || f.lastStable(p) != 0 {
			t.Errorf("before the flush: got %+v, high watermark %d, last stable offset %d; want uncommitted, 2, 0", a,
				p.HighWatermark(), f.lastStable(p))
		}
		g.open()
		if err := p.AwaitCommitted(t.Context(), a, time.Now().Add(time.Minute)); err != nil {
			t.Error(err)
		}
		if p.HighWatermark() != 3 || f.lastStable(p) != 3 {
			t.Errorf("after the flush: got high watermark %d, last stable offset %d; want 3, 3", p.HighWatermark(),
				f.lastStable(p))
		}
		f.shutdown()
	})
}

func (f *fixture) lastStable(p *Partition) record.Offset {
	f.Helper()
	at, err := p.ListOffset(-1, -1, true)
	if err != nil {
		f.Fatal(err)
	}
	return at.Offset
}

// TestReadCommittedBoundaries reads interleaved transactions from every offset with various size limits, from the
// ring and from files. Every aborted transaction that overlaps the result must be listed, and a consumer must see
// each committed record once.
func TestReadCommittedBoundaries(t *testing.T) {
	for name, ring := range map[string]int64{"ring": 1 << 20, "files": 1} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, fixtureOptions{tailRing: ring})
			f.create("t", 1)
			p := f.partition("t", 0)
			aborted := f.interleave(p)
			one := len(producerBatch(1, 0, 1, true))
			for _, maxBytes := range []int{1, 2 * one, 3*one + 10, 5 * one, 1 << 20} {
				for from := record.Offset(0); from < p.HighWatermark(); from++ {
					f.checkCommitted(p, from, maxBytes, aborted)
				}
			}
		})
	}
}

// interleave writes transactions from three producers and aborts every second one. It maps each aborted offset to
// the first offset of its transaction.
func (f *fixture) interleave(p *Partition) map[record.Offset]record.Offset {
	aborted := make(map[record.Offset]record.Offset)
	sequence, ended := [3]int32{}, 0
	open := [3][]record.Offset{}
	for i := range 60 {
		id := record.ProducerID(i * 7 % 3)
		if len(open[id]) > i%4 {
			m := record.Marker{Type: record.Abort, ProducerID: id}
			if ended++; ended%2 == 0 {
				m.Type = record.Commit
			}
			if _, err := p.AppendInternal(m.Batch(), -1, InternalAppend{}); err != nil {
				f.Fatal(err)
			}
			for _, o := range open[id] {
				if m.Type == record.Abort {
					aborted[o] = open[id][0]
				}
			}
			open[id] = nil
			continue
		}
		n := 1 + i%2
		a, err := f.produce(p, producerBatch(id, sequence[id], n, true))
		if err != nil {
			f.Fatal(err)
		}
		sequence[id] += int32(n)
		for o := a.First; o <= a.Last; o++ {
			open[id] = append(open[id], o)
		}
	}
	for id, offsets := range open {
		if len(offsets) > 0 {
			if _, err := p.AppendInternal(record.Marker{
				Type:       record.Commit,
				ProducerID: record.ProducerID(id),
			}.Batch(), -1, InternalAppend{}); err != nil {
				f.Fatal(err)
			}
		}
	}
	return aborted
}

func (f *fixture) checkCommitted(p *Partition, from record.Offset, maxBytes int,
	aborted map[record.Offset]record.Offset,
) {
	f.Helper()
	res, err := p.Read(nil, ReadParams{
		Offset: from, MaxBytes: maxBytes, MinOne: true,
		ReadCommitted: true, CurrentEpoch: -1, LastFetchedEpoch: -1,
	})
	if err != nil || res.Bytes == 0 {
		f.Fatalf("read at %d: got %d bytes, error %v; want data", from, res.Bytes, err)
	}
	listed := make(map[record.Offset]commitlog.AbortedTxn)
	for _, a := range res.Aborted {
		listed[a.FirstOffset] = a
	}
	for rest := bytesOf(f, res.Records); len(rest) > 0; {
		b, tail, err := record.Next(rest)
		if err != nil {
			f.Fatal(err)
		}
		rest = tail
		for o := max(b.BaseOffset(), from); o < b.NextOffset() && !b.IsControl(); o++ {
			first, was := aborted[o]
			a, is := listed[first]
			if was && (!is || a.ProducerID != b.ProducerID() || a.LastOffset < o) {
				f.Fatalf("read at %d, max %d bytes: aborted transaction at offset %d is missing from %v",
					from, maxBytes, o, res.Aborted)
			}
			for _, a := range res.Aborted {
				if !was && a.ProducerID == b.ProducerID() && a.FirstOffset <= o &&
					o <= a.LastOffset {
					f.Fatalf("read at %d, max %d bytes: committed offset %d is reported as aborted in %v", from, maxBytes, o,
						a)
				}
			}
		}
	}
}

// TestWhatWaitsForTheDisk appends with acks=1 to a single replica whose disk hangs.
func TestWhatWaitsForTheDisk(t *testing.T) {
	for _, c := range []struct {
		caching, flushMessages      string
		commitWaits, leaderAckWaits bool
	}{
		{caching: "false", commitWaits: true},
		{caching: "false", flushMessages: "10000", commitWaits: true},
		{caching: "false", flushMessages: "1", commitWaits: true, leaderAckWaits: true},
		{caching: "true"},
		{caching: "true", flushMessages: "10000"},
		{caching: "true", flushMessages: "1", commitWaits: true, leaderAckWaits: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			release := make(chan struct{})
			f := newFixture(t, fixtureOptions{fs: vfs.NewFault(vfs.NewVolatile(), func(op vfs.Op) error {
				if op.Kind == vfs.OpDatasync && strings.HasSuffix(op.Path, ".log") {
					<-release
				}
				return nil
			})})
			f.create("t", 1)
			f.config(metadata.TopicResource, "t", "write.caching", c.caching)
			f.config(metadata.TopicResource, "t", "flush.messages", c.flushMessages)
			p := f.partition("t", 0)
			a := f.mustAppend(p, 1, 10)
			synctest.Wait()
			if commitWaits := p.HighWatermark() == 0; commitWaits != c.commitWaits || a.Unflushed != c.leaderAckWaits {
				t.Errorf("%+v: the commit waits: %v; acks=1 waits: %v", c, commitWaits, a.Unflushed)
			}
			close(release)
			synctest.Wait()
			if p.HighWatermark() != 1 {
				t.Errorf("%+v: the record was never committed", c)
			}
			f.shutdown()
		})
	}
}

// TestFlushIsRetriedAfterFullDisk fails the flush of a rolled segment, for which a commit waits.
func TestFlushIsRetriedAfterFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var full atomic.Bool
		appended := make(chan struct{})
		f := newFixture(t, fixtureOptions{fs: vfs.NewFault(vfs.NewVolatile(), func(op vfs.Op) error {
			if op.Kind == vfs.OpDatasync && strings.HasSuffix(op.Path, ".log") {
				<-appended
			}
			if full.Load() && op.Kind == vfs.OpWriteAt && strings.Contains(op.Path, ".snapshot") {
				return syscall.ENOSPC
			}
			return nil
		})})
		f.create("t", 1)
		f.config(metadata.TopicResource, "t", "internal.segment.bytes", "100")
		f.config(metadata.TopicResource, "t", "write.caching", "false")
		p := f.partition("t", 0)
		f.mustAppend(p, 1, 10)
		synctest.Wait()
		full.Store(true)
		f.mustAppend(p, 1, 10)
		a, err := f.produce(p, producerBatch(7, 0, 1, true))
		close(appended)
		synctest.Wait()
		if err != nil || p.HighWatermark() != 1 {
			t.Fatalf("got %v and the high watermark %d, want 1", err, p.HighWatermark())
		}
		full.Store(false)
		if err := p.AwaitCommitted(t.Context(), a, time.Now().Add(2*time.Second)); err != nil {
			t.Error(err)
		}
		f.shutdown()
	})
}
