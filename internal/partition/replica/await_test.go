package replica

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// gate blocks or releases segment fsyncs.
type gate struct {
	mu     sync.Mutex
	hold   chan struct{} // nil: open
	broken error         // error returned by fsyncs
}

func (g *gate) close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.hold = make(chan struct{})
}

func (g *gate) open() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.hold != nil {
		close(g.hold)
	}
	g.hold = nil
}

// fail makes all blocked and future fsyncs fail.
func (g *gate) fail(err error) {
	g.mu.Lock()
	g.broken = err
	g.mu.Unlock()
	g.open()
}

func (g *gate) check(op vfs.Op) error {
	if op.Kind != vfs.OpSync && op.Kind != vfs.OpDatasync || !strings.HasSuffix(op.Path, ".log") {
		return nil
	}
	g.mu.Lock()
	hold := g.hold
	g.mu.Unlock()
	if hold != nil {
		<-hold
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.broken
}

// newDurableFixture returns a fixture with one partition in durable mode, whose fsyncs block until the gate opens.
func newDurableFixture(t *testing.T) (*fixture, *Partition, *gate) {
	g := &gate{}
	f := newFixture(t, fixtureOptions{fs: vfs.NewFault(vfs.NewVolatile(), g.check)})
	f.create("t", 1)
	f.config(metadata.TopicResource, "t", "flush.messages", "1")
	g.close()
	return f, f.partition("t", 0), g
}

func TestDurableModeCommitsAfterFlush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, p, g := newDurableFixture(t)
		a := f.mustAppend(p, 3, 10)
		synctest.Wait()
		if a.Committed || p.HighWatermark() != 0 {
			t.Fatalf("append committed before the flush: high watermark %d", p.HighWatermark())
		}
		res, err := p.Read(nil, ReadParams{
			MaxBytes: 1 << 20, MinOne: true, CurrentEpoch: -1,
			LastFetchedEpoch: -1,
		})
		if err != nil || res.Bytes != 0 {
			t.Fatalf("read before the flush: got %d bytes, error %v; want 0, nil", res.Bytes, err)
		}
		w := NewWatcher()
		wt := w.NewWatch(nil)
		p.Watch(wt)
		done := make(chan error, 1)
		go func() { done <- p.AwaitCommitted(t.Context(), a, time.Now().Add(time.Minute)) }()
		synctest.Wait()
		if p.WaitingProduces() != 1 {
			t.Fatalf("%d produces wait", p.WaitingProduces())
		}
		g.open()
		synctest.Wait()
		if err := <-done; err != nil || p.HighWatermark() != 3 || p.WaitingProduces() != 0 {
			t.Errorf("after the flush: got error %v, high watermark %d; want nil, 3 and no waiting produces", err, p.HighWatermark())
		}
		if len(w.Drain(nil)) != 1 {
			t.Error("flush did not wake the consumer")
		}
		if err := p.AwaitCommitted(t.Context(), a, time.Now()); err != nil {
			t.Errorf("AwaitCommitted for a committed append: %v", err)
		}
		f.shutdown()
	})
}

func TestFollowerFetchesAheadOnlyWhileCatchingUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := &gate{}
		f := newFixture(t, fixtureOptions{fs: vfs.NewFault(vfs.NewVolatile(), g.check)})
		f.createOn("t", 1, []int32{1, 2}, 2)
		f.config(metadata.TopicResource, "t", "write.caching", "false")
		p := f.partition("t", 0)
		receive := func(size int, lag record.Offset) (ready bool) {
			b := record.NewBuilder(record.None, 0)
			b.Append(1, nil, make([]byte, size))
			batch := record.Batch(b.Build())
			batch.SetBaseOffset(p.Log().End())
			batch.SetLeaderEpoch(0)
			mustDo(t, p.AppendAsFollower(0, FetchedData{Records: batch, HighWatermark: batch.NextOffset() + lag}))
			synctest.Wait()
			_, ready, err := p.NextFetch(0)
			mustDo(t, err)
			return ready
		}
		g.close()
		if !receive(10, 1) {
			t.Error("a follower below the high watermark waited for its flush")
		}
		if receive(10, 0) {
			t.Error("a follower reported an unflushed position that admits it to the ISR")
		}
		if receive(maxCatchUpUnflushed, 1) {
			t.Error("a follower fetched too far ahead of its flushes")
		}
		g.open()
		if !receive(10, 0) {
			t.Error("a follower did not fetch after its flush")
		}
		f.shutdown()
	})
}

func TestLeavingDurableModeCommitsUnflushedRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, p, g := newDurableFixture(t)
		f.mustAppend(p, 3, 10)
		f.config(metadata.TopicResource, "t", "flush.messages", "")
		if p.HighWatermark() != 3 {
			t.Errorf("high watermark %d", p.HighWatermark())
		}
		f.config(metadata.TopicResource, "t", "flush.messages", "1")
		if p.HighWatermark() != 3 {
			t.Errorf("high watermark: got %d, want it to stay at 3", p.HighWatermark())
		}
		g.open()
		f.shutdown()
	})
}

func TestAwaitCommittedErrors(t *testing.T) {
	tests := map[string]struct {
		end  func(f *fixture, p *Partition, g *gate, cancel context.CancelFunc)
		want error
	}{
		"deadline": {
			func(*fixture, *Partition, *gate, context.CancelFunc) {},
			protocol.ErrRequestTimedOut,
		},
		"stop": {func(_ *fixture, _ *Partition, g *gate, cancel context.CancelFunc) {
			cancel()
		}, protocol.ErrRequestTimedOut},
		"another leader": {func(f *fixture, p *Partition, g *gate, _ context.CancelFunc) {
			f.lead(p, 2)
		}, protocol.ErrNotLeaderOrFollower},
		"no leader": {func(f *fixture, p *Partition, g *gate, _ context.CancelFunc) {
			f.lead(p, -1)
		}, protocol.ErrNotLeaderOrFollower},
		"leader in new epoch": {func(f *fixture, p *Partition, g *gate, _ context.CancelFunc) {
			f.lead(p, self)
		}, protocol.ErrNotLeaderOrFollower},
		"deleted": {func(f *fixture, p *Partition, g *gate, _ context.CancelFunc) {
			// Its files are renamed once the fsync in progress completes.
			f.applyOnly(&protocol.RemoveTopicRecord{TopicId: p.TopicID})
		}, protocol.ErrNotLeaderOrFollower},
		"log dir failed": {func(f *fixture, p *Partition, g *gate, _ context.CancelFunc) {
			g.fail(errors.New("disk failed"))
		}, protocol.ErrNotLeaderOrFollower},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f, p, g := newDurableFixture(t)
				a := f.mustAppend(p, 3, 10)
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				start, done := time.Now(), make(chan error, 1)
				go func() { done <- p.AwaitCommitted(ctx, a, start.Add(time.Second)) }()
				synctest.Wait()
				test.end(f, p, g, cancel)
				if err := <-done; !errors.Is(err, test.want) {
					t.Errorf("got %v, want %v", err, test.want)
				}
				if name == "deadline" && time.Since(start) != time.Second {
					t.Errorf("waited %v, want 1s", time.Since(start))
				}
				if p.WaitingProduces() != 0 {
					t.Error("waiter was not removed from the partition")
				}
				g.open() // the flush completes too late
				synctest.Wait()
				f.shutdown()
			})
		})
	}
}

// TestMinISRDuringReassignment checks that replicas being added do not raise the effective min.insync.replicas.
func TestMinISRDuringReassignment(t *testing.T) {
	f := newFixture(t, fixtureOptions{})
	f.create("t", 1)
	p := f.partition("t", 0)
	c := f.change(p)
	c.Replicas, c.AddingReplicas = []int32{self, 2, 3}, []int32{2, 3}
	f.apply(c)
	if a, err := f.append(p, 1, 10, true); err != nil || !a.Committed {
		t.Errorf("append while replicas are being added: got %+v, %v; want committed", a, err)
	}
	if s := p.Stats(); s.Replicas != 1 || s.MinISR != 1 {
		t.Errorf("stats while replicas are being added: got %+v, want Replicas and MinISR of 1", s)
	}
	c = f.change(p)
	c.AddingReplicas = []int32{}
	f.apply(c)
	if _, err := f.append(p, 1, 10, true); !errors.Is(err, protocol.ErrNotEnoughReplicas) {
		t.Errorf("one of three replicas in sync: got %v, want ErrNotEnoughReplicas", err)
	}
}

func TestNotEnoughReplicas(t *testing.T) {
	f := newFixture(t, fixtureOptions{})
	f.createOn("t", 1, []int32{1, 2}, self)
	p := f.partition("t", 0)
	c := f.change(p)
	c.Isr = []int32{self}
	f.apply(c)
	f.config(metadata.TopicResource, "t", "min.insync.replicas", "2")
	if _, err := f.append(p, 1, 10, true); !errors.Is(err, protocol.ErrNotEnoughReplicas) {
		t.Errorf("acks=all with one of two replicas in sync: got %v, want ErrNotEnoughReplicas", err)
	}
	if p.Log().End() != 0 {
		t.Error("rejected batch was written")
	}
	if a, err := f.append(p, 1, 10, false); err != nil || a.Committed || p.HighWatermark() != 0 {
		t.Errorf("acks=1: got %+v, %v, high watermark %d; want uncommitted, nil, 0", a, err, p.HighWatermark())
	}
	f.config(metadata.TopicResource, "t", "min.insync.replicas", "")
	if p.HighWatermark() != 1 {
		t.Errorf("high watermark after removing the config: got %d, want 1", p.HighWatermark())
	}
	if _, err := f.append(p, 1, 10, true); err != nil {
		t.Errorf("acks=all after removing the config: %v", err)
	}
	f.config(metadata.BrokerResource, "", "min.insync.replicas", "3")
	if _, err := f.append(p, 1, 10, true); !errors.Is(err, protocol.ErrNotEnoughReplicas) {
		t.Errorf("acks=all below the broker's min.insync.replicas: got %v, want ErrNotEnoughReplicas", err)
	}
	f.create("single", 1)
	if _, err := f.append(f.partition("single", 0), 1, 10, true); err != nil {
		t.Errorf("acks=all on a single-replica partition: %v", err)
	}
}

// TestDirFailureAffectsOnlyItsPartitions fails one of two disks during writes.
func TestDirFailureAffectsOnlyItsPartitions(t *testing.T) {
	var mu sync.Mutex
	var broken string
	fs := vfs.NewFault(vfs.NewVolatile(), func(op vfs.Op) error {
		mu.Lock()
		defer mu.Unlock()
		if broken != "" && strings.HasPrefix(op.Path, broken) && (op.Kind == vfs.OpWriteAt ||
			op.Kind == vfs.OpTruncate || op.Kind == vfs.OpSync || op.Kind == vfs.OpDatasync) {
			return errors.New("input/output error")
		}
		return nil
	})
	f := newFixture(t, fixtureOptions{fs: fs, paths: []string{"/a", "/b"}})
	f.create("t", 2)
	bad, good := f.partition("t", 0), f.partition("t", 1)
	if bad.Log().Dir() == good.Log().Dir() {
		t.Fatal("both partitions are in the same log directory")
	}
	f.mustAppend(bad, 1, 10)
	f.mustAppend(good, 1, 10)
	w := NewWatcher()
	bad.Watch(w.NewWatch(nil))
	mu.Lock()
	broken = bad.Log().Dir()
	mu.Unlock()
	if _, err := f.append(bad, 1, 10, false); !errors.Is(err, protocol.ErrKafkaStorageError) {
		t.Errorf("failed write: got %v, want ErrKafkaStorageError", err)
	}
	if path := <-f.offline; filepath.Clean(path) != broken {
		t.Errorf("wrong directory went offline: %s", path)
	}
	if len(w.Drain(nil)) != 1 {
		t.Error("waiting fetch was not woken")
	}
	for what, err := range map[string]error{
		"append": errOf(f.append(bad, 1, 10, false)),
		"read": errOf(bad.Read(nil, ReadParams{
			CurrentEpoch: -1, LastFetchedEpoch: -1,
			MaxBytes: 1000,
		})),
		"list":   errOf(bad.ListOffset(-1, -1, false)),
		"delete": errOf(bad.DeleteRecords(0)),
	} {
		if !errors.Is(err, protocol.ErrKafkaStorageError) {
			t.Errorf("%s on the failed disk: got %v, want ErrKafkaStorageError", what, err)
		}
	}
	if !bad.Offline() || good.Offline() {
		t.Error("want only the failed disk's partition offline")
	}
	f.replicas.ring.check(t, &bad.tail, &good.tail)
	if len(bad.tail.batches) != 0 {
		t.Error("tail ring still holds batches of the failed disk")
	}
	if a := f.mustAppend(good, 1, 10); a.First != 1 || !a.Committed {
		t.Errorf("append on the healthy disk: got %+v, want committed at offset 1", a)
	}
	f.lead(bad, self)
	if _, err := f.append(bad, 1, 10, false); !errors.Is(err, protocol.ErrKafkaStorageError) {
		t.Errorf("append to the failed log in a new leader epoch: got %v, want ErrKafkaStorageError", err)
	}
	f.create("u", 2)
	for i := range int32(2) {
		if p := f.partition("u", i); p.Log().Dir() == broken {
			t.Error("new log was placed in the failed directory")
		}
		f.mustAppend(f.partition("u", i), 1, 10)
	}
}

func errOf[T any](_ T, err error) error { return err }
