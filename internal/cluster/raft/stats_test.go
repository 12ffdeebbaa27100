package raft

import (
	"fmt"
	"path/filepath"
	"testing"
	"time"
)

// TestDiskStats compares the reported sizes with the files, before and after snapshots.
func TestDiskStats(t *testing.T) {
	m := memory(t)
	o := options(m, testDir)
	o.SegmentBytes, o.TrailingEntries, o.SnapshotEntries = 16<<10, 1, 1
	began := time.Now()
	n := start(t, o)
	s, err := n.DiskStats()
	ok(t, err)
	if s.LogBytes <= 0 || s.SnapshotBytes != 0 || s.SnapshotIndex != 0 || !s.SnapshotTime.IsZero() {
		t.Errorf("unexpected stats before the first snapshot: %+v", s)
	}
	for i := range 3 {
		for j := range 20 {
			set(t, n, fmt.Sprint(i, j), string(make([]byte, 1000)))
		}
		ok(t, n.instance.raft.Snapshot().Error())
	}
	var logBytes int64
	entries, err := m.ReadDir(testDir)
	ok(t, err)
	for _, e := range entries {
		if filepath.Ext(e.Name) == ".wal" {
			info, err := m.Stat(filepath.Join(testDir, e.Name))
			ok(t, err)
			logBytes += info.Size
		}
	}
	s, err = n.DiskStats()
	ok(t, err)
	if s.LogBytes != logBytes || s.SnapshotIndex != n.Applied() || s.SnapshotBytes < 60*1000 ||
		s.SnapshotTime.Before(began.Add(-time.Second)) {
		t.Errorf("%+v, want %d bytes and a snapshot of entry %d", s, logBytes, n.Applied())
	}
}

// TestDurationCallbacks checks that each proposal triggers OnProposed and OnApplied once.
func TestDurationCallbacks(t *testing.T) {
	var proposed, applied, records int
	o := options(memory(t), testDir)
	o.OnProposed = func(d time.Duration) {
		if d <= 0 {
			t.Error("proposal duration is not positive")
		}
		proposed++
	}
	o.OnApplied = func(_ time.Duration, n int) { applied, records = applied+1, records+n }
	n := start(t, o)
	for i := range 5 {
		set(t, n, "k", fmt.Sprint(i))
	}
	if proposed != 5 || applied != 5 || records != 5 {
		t.Errorf("%d proposed, %d applied, %d records; want 5 each", proposed, applied, records)
	}
}
