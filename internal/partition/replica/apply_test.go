package replica

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// TestTopicDeletionWakesFetch deletes and recreates a topic while a fetch is waiting.
func TestTopicDeletionWakesFetch(t *testing.T) {
	f := newFixture(t, fixtureOptions{})
	id := f.create("t", 1)
	p := f.partition("t", 0)
	f.mustAppend(p, 2, 10)
	res, err := p.Read(nil, ReadParams{MaxBytes: 1000, CurrentEpoch: -1, LastFetchedEpoch: -1})
	if err != nil {
		t.Fatal(err)
	}
	w := NewWatcher()
	wt := w.NewWatch(nil)
	p.Watch(wt)
	f.apply(&protocol.RemoveTopicRecord{TopicId: id})
	f.create("t", 1)
	<-w.C
	if len(w.Drain(nil)) != 1 || !p.Removed() {
		t.Error("waiting fetch was not woken")
	}
	if _, err := p.Read(nil, ReadParams{CurrentEpoch: -1, LastFetchedEpoch: -1}); !errors.Is(err,
		protocol.ErrUnknownTopicOrPartition) {
		t.Errorf("read from a deleted partition: got %v, want ErrUnknownTopicOrPartition", err)
	}
	if _, err := f.append(p, 1, 10, false); !errors.Is(err, protocol.ErrUnknownTopicOrPartition) {
		t.Errorf("append to a deleted partition: got %v, want ErrUnknownTopicOrPartition", err)
	}
	if got := bytesOf(t, res.Records); len(got) == 0 || record.Batch(got).CheckCRC() != nil {
		t.Error("in-flight response lost its bytes")
	}
	p.Unwatch(wt)
	recreated := f.partition("t", 0)
	recreated.Watch(wt)
	f.mustAppend(recreated, 1, 10)
	if len(w.Drain(nil)) != 1 || recreated.HighWatermark() != 1 || p.Log() == recreated.Log() {
		t.Error("recreated topic reuses the old partition")
	}
	if _, err := f.replicas.ByID(id, 0); !errors.Is(err, protocol.ErrUnknownTopicId) {
		t.Errorf("lookup by the old topic ID: got %v, want ErrUnknownTopicId", err)
	}
}

// TestStrayDirectoriesAreQuarantined creates a topic over directories left by an earlier topic of the same name.
func TestStrayDirectoriesAreQuarantined(t *testing.T) {
	fs := vfs.NewVolatile()
	f := newFixture(t, fixtureOptions{fs: fs})
	for index := range int32(2) {
		log, err := f.dirs.Create(commitlog.TP{Topic: "t", Partition: index}, protocol.UUID{9},
			commitlog.DefaultLogConfig())
		if err == nil {
			_, err = log.AppendLeader(batchOf(5, 10), 3, commitlog.AppendOptions{})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	f.create("t", 1)
	p := f.partition("t", 0)
	if p.Log().End() != 0 || p.HighWatermark() != 0 {
		t.Errorf("recreated topic is not empty: log end offset %d", p.Log().End())
	}
	f.mustAppend(p, 1, 10)
	entries, err := fs.ReadDir("/logs")
	if err != nil {
		t.Fatal(err)
	}
	if !slices.ContainsFunc(entries, func(e vfs.DirEntry) bool {
		return strings.HasPrefix(e.Name, "t-0.") && strings.HasSuffix(e.Name, "-stray")
	}) {
		t.Errorf("old directory was not quarantined: %v", entries)
	}
	if f.dirs.Get(commitlog.TP{Topic: "t", Partition: 1}) == nil {
		t.Error("unrelated directory was modified")
	}
}

// TestRestartRestoresOffsets reopens the log directories and applies the whole image as one delta, as at startup.
func TestRestartRestoresOffsets(t *testing.T) {
	fs := vfs.NewVolatile()
	f := newFixture(t, fixtureOptions{fs: fs})
	f.create("t", 1)
	f.mustAppend(f.partition("t", 0), 4, 10)
	if _, err := f.partition("t", 0).DeleteRecords(2); err != nil {
		t.Fatal(err)
	}
	f.shutdown()

	g := newFixture(t, fixtureOptions{fs: fs})
	g.image = f.image
	g.replicas.Apply(nil, g.image, metadata.Diff(metadata.Empty(), g.image))
	g.awaitReconciled()
	p := g.partition("t", 0)
	if p.HighWatermark() != 4 || p.Log().Start() != 2 {
		t.Errorf("got high watermark %d, log start offset %d; want 4, 2", p.HighWatermark(), p.Log().Start())
	}
	if a := g.mustAppend(p, 1, 10); a.First != 4 || !a.Committed {
		t.Errorf("next append: got %+v, want committed at offset 4", a)
	}
}

// TestLookupOfRemotePartition checks that a partition on other brokers returns NOT_LEADER_OR_FOLLOWER, and that one
// missing from the metadata is unknown.
func TestLookupOfRemotePartition(t *testing.T) {
	f := newFixture(t, fixtureOptions{})
	id := f.createOn("t", 2, []int32{2, 3}, 2)
	for what, test := range map[string]struct{ err, want error }{
		"elsewhere, by name": {
			errOf(f.replicas.ByName("t", 0)), protocol.ErrNotLeaderOrFollower,
		},
		"elsewhere, by id": {errOf(f.replicas.ByID(id, 1)), protocol.ErrNotLeaderOrFollower},
		"below the first": {
			errOf(f.replicas.ByName("t", -1)), protocol.ErrUnknownTopicOrPartition,
		},
		"beyond the last": {
			errOf(f.replicas.ByID(id, 2)), protocol.ErrUnknownTopicOrPartition,
		},
		"no such topic": {errOf(f.replicas.ByName("u", 0)), protocol.ErrUnknownTopicOrPartition},
		"no such id": {
			errOf(f.replicas.ByID(protocol.UUID{99}, 0)), protocol.ErrUnknownTopicId,
		},
	} {
		if !errors.Is(test.err, test.want) {
			t.Errorf("%s: %v, want %v", what, test.err, test.want)
		}
	}
	if len(f.dirs.Logs()) != 0 {
		t.Error("a log was created, want none")
	}
}

// TestAddPartitionsKeepsExisting checks that adding partitions leaves the existing ones in place.
func TestAddPartitionsKeepsExisting(t *testing.T) {
	f := newFixture(t, fixtureOptions{})
	id := f.create("t", 1)
	p := f.partition("t", 0)
	f.apply(&protocol.PartitionRecord{
		PartitionId: 1, TopicId: id, Replicas: []int32{self},
		Isr: []int32{self}, Leader: self, Directories: make([]protocol.UUID, 1),
	})
	if f.partition("t", 0) != p {
		t.Error("existing partition was recreated")
	}
	f.mustAppend(f.partition("t", 1), 1, 10)
	seen := 0
	f.replicas.All(func(*Partition) bool { seen++; return true })
	if seen != 2 {
		t.Errorf("%d partitions", seen)
	}
}

// TestRecompressedBatchReleasesFrame checks that a recompressed batch does not retain the producer's frame.
func TestRecompressedBatchReleasesFrame(t *testing.T) {
	f := newFixture(t, fixtureOptions{})
	f.create("t", 1)
	f.config(metadata.TopicResource, "t", "compression.type", "lz4")
	p := f.partition("t", 0)
	b := batchOf(10, 100)
	frame := frameOf(b)
	if _, err := p.Append(frame.Bytes(), frame, AppendOptions{
		Version: 12, AllISR: false, Now: f.now(), Verified: commitlog.NotOngoing,
	}); err != nil {
		t.Fatal(err)
	}
	if references(frame) != 1 {
		t.Errorf("got %d references to an unaliased frame, want 1", references(frame))
	}
	clear(frame.Bytes())
	frame.Release()
	res, err := p.Read(nil, ReadParams{MaxBytes: 1 << 20, CurrentEpoch: -1, LastFetchedEpoch: -1})
	if err != nil {
		t.Fatal(err)
	}
	got := record.Batch(bytesOf(t, res.Records))
	if got.Codec() != record.LZ4 || got.CheckCRC() != nil || got.Count() != 10 {
		t.Errorf("codec %v, %d records, %v", got.Codec(), got.Count(), got.CheckCRC())
	}
}

// TestDuplicatesAreNotCached checks that a retried batch returns its original offsets and is neither written nor
// cached.
func TestDuplicatesAreNotCached(t *testing.T) {
	f := newFixture(t, fixtureOptions{})
	f.create("t", 1)
	p := f.partition("t", 0)
	b := record.NewBuilder(record.None, 0)
	b.SetProducer(7, 0, 0, false)
	b.Append(1_000, nil, []byte("once"))
	batch := b.Build()
	for i := range 3 {
		frame := frameOf(batch)
		a, err := p.Append(frame.Bytes(), frame, AppendOptions{
			Version: 12, AllISR: true, Now: f.now(), Verified: commitlog.NotOngoing,
		})
		if err != nil || a.First != 0 || a.Duplicate != (i > 0) || !a.Committed {
			t.Errorf("append %d: %+v, %v", i, a, err)
		}
		if want := int64(1); i > 0 && references(frame) != want {
			t.Errorf("append %d: %d references", i, references(frame))
		}
		frame.Release()
	}
	if p.Log().End() != 1 {
		t.Errorf("log end offset: got %d, want 1", p.Log().End())
	}
	ps, err := p.Producers()
	if err != nil || len(ps) != 1 || ps[0].ID != 7 {
		t.Errorf("producers: %+v, %v", ps, err)
	}
	txn := record.NewBuilder(record.None, 0)
	txn.SetProducer(8, 0, 0, true)
	txn.Append(1_000, nil, []byte("x"))
	if _, err := p.Append(txn.Build(), nil, AppendOptions{
		Version: 12, AllISR: true, Now: f.now(), Verified: commitlog.NotOngoing,
	}); !errors.Is(err,
		protocol.ErrInvalidTxnState) {
		t.Errorf("transactional batch: got %v, want ErrInvalidTxnState", err)
	}
}
