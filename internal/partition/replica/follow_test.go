package replica

import (
	"bytes"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/partition/replica/isr"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// TestLeadershipWaitsForTruncation elects a replica while it is truncating. Its epoch must start at the truncated
// log end, with no appends before that.
func TestLeadershipWaitsForTruncation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		truncating, goOn := make(chan struct{}), make(chan struct{})
		fs := vfs.NewFault(vfs.NewVolatile(), func(op vfs.Op) error {
			if op.Kind == vfs.OpRemove && strings.HasSuffix(op.Path, "6.log") {
				truncating <- struct{}{}
				<-goOn
			}
			return nil
		})
		f := newFixture(t, fixtureOptions{fs: fs})
		f.createOn("t", 1, []int32{1, 2}, 2)
		p := f.partition("t", 0)
		mustDo(t,
			p.AppendAsFollower(0, FetchedData{Records: fetchedBatch(p, 3, 0), HighWatermark: 3}),
			p.AppendAsFollower(0, FetchedData{Records: fetchedBatch(p, 3, 0), HighWatermark: 3}),
			p.Log().Roll(),
			p.AppendAsFollower(0, FetchedData{Records: fetchedBatch(p, 3, 0), HighWatermark: 3}))
		f.lead(p, 3)
		truncated, led := make(chan error, 1), make(chan struct{})
		go func() { truncated <- p.TruncateDiverging(1, isr.EpochEnd{Epoch: 0, End: 3}) }()
		<-truncating
		if err := p.AppendAsFollower(1, FetchedData{Records: fetchedBatch(p, 1, 1)}); err == nil {
			t.Error("append succeeded during truncation")
		}
		if _, _, err := p.NextFetch(1); err == nil {
			t.Error("follower fetched during truncation")
		}
		if err := p.TruncateFullyAndStartAt(1, 7); err == nil {
			t.Error("second truncation succeeded during truncation")
		}
		go func() { defer close(led); f.lead(p, self) }()
		synctest.Wait()
		if _, epoch := p.Leader(); epoch != 1 {
			t.Error("became leader before truncation finished")
		}
		close(goOn)
		mustDo(t, <-truncated)
		<-led
		if start, ok := p.Log().EpochStart(2); start != 3 || !ok {
			t.Errorf("epoch starts at %d (%t), want the truncation offset", start, ok)
		}
		if a := f.mustAppend(p, 1, 10); a.First != 3 {
			t.Errorf("first append offset: got %d, want 3", a.First)
		}
		f.shutdown()
	})
}

// TestLateTruncationIsRejected checks that a truncation requested by a previous leader does not start once this
// replica leads.
func TestLateTruncationIsRejected(t *testing.T) {
	f := newFixture(t, fixtureOptions{})
	f.createOn("t", 1, []int32{1, 2}, 2)
	p := f.partition("t", 0)
	mustDo(t, p.AppendAsFollower(0, FetchedData{Records: fetchedBatch(p, 3, 0), HighWatermark: 3}))
	f.lead(p, self)
	err := p.TruncateDiverging(0, isr.EpochEnd{Epoch: 0, End: 1})
	if !errors.Is(err, protocol.ErrFencedLeaderEpoch) || p.Log().End() != 3 {
		t.Errorf("got %v, log end offset %d; want ErrFencedLeaderEpoch, 3", err, p.Log().End())
	}
	if err := p.TruncateFullyAndStartAt(1, 0); !errors.Is(err, protocol.ErrNotLeaderOrFollower) {
		t.Errorf("TruncateFullyAndStartAt on a leader: got %v, want ErrNotLeaderOrFollower", err)
	}
}

// TestDurableFollowerFetchesAfterFlush checks that a follower in durable mode fetches only after flushing, and that
// the flush marks the fetcher's watch.
func TestDurableFollowerFetchesAfterFlush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, p, g := newDurableFixture(t)
		f.lead(p, 2)
		w := NewWatcher()
		p.Watch(w.NewWatch(nil))
		ready := func() bool {
			at, ready, err := p.NextFetch(1)
			if err != nil || at.Offset != p.Log().End() {
				t.Errorf("next fetch: %+v, %v", at, err)
			}
			return ready
		}
		if !ready() {
			t.Error("follower with an empty log is not ready")
		}
		mustDo(t, p.AppendAsFollower(1, FetchedData{Records: fetchedBatch(p, 3, 1)}))
		synctest.Wait()
		if ready() {
			t.Error("follower is ready before the flush")
		}
		w.Drain(nil)
		g.open()
		synctest.Wait()
		if !ready() || len(w.Drain(nil)) != 1 {
			t.Error("flush did not wake the fetcher")
		}
		f.shutdown()
	})
}

// TestFollowerDoesNotRetainRecords checks that fetched batches are written unmodified, and that their buffer can be
// reused at once.
func TestFollowerDoesNotRetainRecords(t *testing.T) {
	f := newFixture(t, fixtureOptions{})
	f.createOn("t", 1, []int32{1, 2}, 2)
	p := f.partition("t", 0)
	var two []byte
	for i := range 2 {
		b := batchOf(10, 300)
		b.SetBaseOffset(p.Log().End())
		if i == 1 {
			b.SetBaseOffset(10)
		}
		two = append(two, b...)
	}
	buffer := bytes.Clone(two)
	mustDo(t, p.AppendAsFollower(0, FetchedData{Records: buffer, HighWatermark: 20}))
	clear(buffer)
	f.lead(p, self)
	res, err := p.Read(nil, ReadParams{
		Offset: 12, MaxBytes: 1 << 20, CurrentEpoch: -1, LastFetchedEpoch: -1,
	})
	if err != nil || len(res.Records) != 1 {
		t.Fatalf("%d ranges, %v", len(res.Records), err)
	}
	if got := bytesOf(t, res.Records); !bytes.Equal(got, two[len(two)/2:]) {
		t.Error("second batch differs from the fetched bytes")
	}
}

// TestFollowerRejectsInvalidBatches checks that an invalid response changes neither the log nor the high watermark.
func TestFollowerRejectsInvalidBatches(t *testing.T) {
	f := newFixture(t, fixtureOptions{})
	f.createOn("t", 1, []int32{1, 2}, 2)
	p := f.partition("t", 0)
	mustDo(t, p.AppendAsFollower(0, FetchedData{Records: fetchedBatch(p, 3, 0), HighWatermark: 1}))
	torn := fetchedBatch(p, 3, 0)
	flipped := fetchedBatch(p, 3, 0)
	flipped[len(flipped)-1] ^= 1
	below := fetchedBatch(p, 3, 0)
	below[7] = 1
	for what, b := range map[string][]byte{
		"torn": torn[:len(torn)-1], "a wrong checksum": flipped, "below the end": below,
	} {
		err := p.AppendAsFollower(0, FetchedData{Records: b, HighWatermark: 9, LogStart: 1})
		if !errors.Is(err, protocol.ErrCorruptMessage) {
			t.Errorf("%s: %v", what, err)
		}
	}
	if log := p.Log(); log.End() != 3 || p.HighWatermark() != 1 || log.Start() != 0 {
		t.Errorf("got log start offset %d, log end offset %d, high watermark %d; want 0, 3, 1", log.Start(), log.End(),
			p.HighWatermark())
	}
}

// TestFollowerGoesOfflineOnDiskFailure checks that a disk failure is reported to the fetcher.
func TestFollowerGoesOfflineOnDiskFailure(t *testing.T) {
	var broken atomic.Bool
	fs := vfs.NewFault(vfs.NewVolatile(), func(op vfs.Op) error {
		if broken.Load() && (op.Kind == vfs.OpWriteAt || op.Kind == vfs.OpTruncate) {
			return errors.New("input/output error")
		}
		return nil
	})
	f := newFixture(t, fixtureOptions{fs: fs})
	f.createOn("t", 1, []int32{1, 2}, 2)
	p := f.partition("t", 0)
	f.config(metadata.TopicResource, "t", "preallocate", "false")
	b := fetchedBatch(p, 3, 0)
	broken.Store(true)
	for range 2 {
		err := p.AppendAsFollower(0, FetchedData{Records: b})
		if !errors.Is(err, protocol.ErrKafkaStorageError) {
			t.Errorf("append to a failed disk: got %v, want ErrKafkaStorageError", err)
		}
	}
	<-f.offline
}

// TestLeaderlessReplicaKeepsClientPosition checks that an outdated replica does not make a consumer reset its offset.
func TestLeaderlessReplicaKeepsClientPosition(t *testing.T) {
	f := newFixture(t, fixtureOptions{})
	f.createOn("t", 1, []int32{1, 2}, 2)
	p := f.partition("t", 0)
	beyond := ReadParams{Offset: 5, CurrentEpoch: -1, LastFetchedEpoch: -1, AllowFollower: true}
	if _, err := p.Read(nil, beyond); !errors.Is(err, protocol.ErrOffsetOutOfRange) {
		t.Errorf("with a leader: %v", err)
	}
	f.lead(p, -1)
	if _, err := p.Read(nil, beyond); !errors.Is(err, protocol.ErrNotLeaderOrFollower) {
		t.Errorf("without a leader: %v", err)
	}
}
