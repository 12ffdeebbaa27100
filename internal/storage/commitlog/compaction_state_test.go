package commitlog

import (
	"errors"
	"testing"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

func TestCompactionStateSurvivesMoveAndCorruption(t *testing.T) {
	fs, opt, d, l := moveFixture(t)
	l.UpdateHighWatermark(9)
	want := CompactionState{CompactedTo: 7, Epoch: 1, PurgedTo: 3}
	if err := errors.Join(UpdateCompaction(l, func(CompactionState) CompactionState { return want }),
		d.Move(l, "/b"), d.nextMove().run(t.Context()), d.Close()); err != nil {
		t.Fatal(err)
	}
	d = openDirs(t, fs, opt)
	if got := Compaction(d.Get(l.tp)); got != want {
		t.Errorf("after a move: %+v, want %+v", got, want)
	}
	corrupt := want.encode()
	corrupt[len("version: 0\ncompacted_to: ")] = '4'
	if err := errors.Join(d.Close(), vfs.WriteAtomic(fs, "/b/t-0/"+compactionFile, corrupt)); err != nil {
		t.Fatal(err)
	}
	if got := Compaction(openDirs(t, fs, opt).Get(l.tp)); got.CompactedTo != 9 || got.PurgedTo != 9 {
		t.Errorf("after corruption: %+v, want the high watermark", got)
	}
}

func TestPurgedMarkerIsRecorded(t *testing.T) {
	fs, opt, cfg := vfs.NewMem(), testOptions("/a", "/b"), compactConfig()
	cfg.DeleteRetention = 0
	d := openDirs(t, fs, opt)
	l := createLog(t, d, "t", cfg)
	l.Space().SetPolicy(LogPolicy{RollBytes: 1})
	marker := record.Marker{ProducerID: 1}.Batch()
	marker.SetLeaderEpoch(0)
	if _, err := l.AppendFollower(marker); err != nil {
		t.Fatal(err)
	}
	for pass, dir := range []string{"/a", "/b", "/a"} { // set the delete horizon, wait for a move, purge
		if got := Compaction(l); got.PurgedTo != 0 {
			t.Fatalf("before pass %d: %+v", pass, got)
		}
		appendCommitted(t, l, keyedBatch(0, 0, 1, 1, 1))
		if err := errors.Join(d.Move(l, dir), d.CleanNow(t.Context(), l)); err != nil {
			t.Fatal(err)
		}
	}
	if got := Compaction(openDirs(t, fs.Crash(vfs.Synced, 0), opt).Get(l.tp)); got.PurgedTo != 1 {
		t.Errorf("after a power failure: %+v, want PurgedTo 1", got)
	}
}

func TestTruncationCancelsCompaction(t *testing.T) {
	d := openDirs(t, vfs.NewMem(), testOptions("/a"))
	l := createLog(t, d, "t", compactConfig())
	l.Space().SetPolicy(LogPolicy{RollBytes: 1})
	for range 5 {
		appendCommitted(t, l, keyedBatch(0, 0, 1, 1, 1))
	}
	job := newCleanJob(t.Context(), d.cleaner, l, DefaultCleanerOptions())
	if err := errors.Join(l.Truncate(4), job.run()); !errors.Is(err, errSegmentsChanged) {
		t.Errorf("got %v, want %v", err, errSegmentsChanged)
	}
}

func TestQuarantineIsMeasured(t *testing.T) {
	fs, opt, d, l := moveFixture(t)
	if err := errors.Join(d.Quarantine(l), d.Close()); err != nil {
		t.Fatal(err)
	}
	d = openDirs(t, fs, opt)
	if s := d.Stats()[0]; s.Quarantined != 1 || s.QuarantinedBytes < l.Size() {
		t.Errorf("after a restart: %+v", s)
	}
	if err := fs.RemoveAll(l.path); err != nil {
		t.Fatal(err)
	}
	if s := d.Stats()[0]; s.Quarantined != 0 || s.QuarantinedBytes != 0 {
		t.Errorf("after removal: %+v", s)
	}
}
