package raft

import (
	"context"
	"errors"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
)

// writeLog writes proposals 0 to 19, with a snapshot after snapshotAfter (-1 for none), closes the node and returns
// its image.
func writeLog(t *testing.T, o Options, m *vfs.Mem, snapshotAfter int) *metadata.Image {
	n := start(t, o)
	defer n.Close()
	for i := range 20 {
		_, err := n.Propose(t.Context(), []metadata.Record{
			setting("last", strconv.Itoa(i)),
			setting(strconv.Itoa(i), strings.Repeat("x", 40)),
		})
		ok(t, err)
		if i == snapshotAfter {
			ok(t, n.instance.raft.Snapshot().Error())
		}
	}
	return n.Image()
}

func file(t *testing.T, m *vfs.Mem, suffix string) (name string, b []byte) {
	entries, err := m.ReadDir(testDir)
	ok(t, err)
	for _, e := range entries {
		if strings.HasSuffix(e.Name, suffix) {
			name = filepath.Join(testDir, e.Name) // the last one
		}
	}
	b, err = vfs.ReadFile(m, name)
	ok(t, err)
	return name, b
}

// openCorrupted starts a node on a copy of the disk in which corrupt has modified a file, and returns the image or
// the startup error.
func openCorrupted(t *testing.T, m *vfs.Mem, name string,
	corrupt func(vfs.File) error,
) (*metadata.Image, error) {
	c := m.Crash(vfs.Written, 0)
	f, err := c.OpenWrite(name)
	ok(t, err)
	ok(t, corrupt(f))
	ok(t, f.Close())
	n, err := Open(options(c, testDir))
	if err != nil {
		return nil, err
	}
	defer n.Close()
	if err := n.Start(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	if err := n.WaitReady(ctx); err != nil {
		select {
		case stopped := <-n.Done():
			return nil, stopped
		default:
			t.Fatalf("node is neither ready nor stopped: %v", err)
		}
	}
	return n.Image(), nil
}

func flip(at int) func(vfs.File) error {
	return func(f vfs.File) error {
		b := make([]byte, 1)
		if _, err := f.ReadAt(b, int64(at)); err != nil {
			return err
		}
		b[0] ^= 0x41
		_, err := f.WriteAt(b, int64(at))
		return err
	}
}

// TestCorruptLogIsRejected flips every byte of the log. Only in the last append can that pass as a torn write;
// anywhere else the node must fail to start or be unaffected.
func TestCorruptLogIsRejected(t *testing.T) {
	m := memory(t)
	want := writeLog(t, options(m, testDir), m, -1)
	name, b := file(t, m, ".wal")
	lastAppend := 0
	for at := 0; at < len(b); {
		next, complete := nextBatch(b, at)
		if !complete {
			t.Fatalf("append at %d is incomplete", at)
		}
		lastAppend, at = at, next.end
	}
	rejected, unaffected, torn := 0, 0, 0
	for at := range b {
		got, err := openCorrupted(t, m, name, flip(at))
		switch {
		case errors.Is(err, ErrCorrupt):
			rejected++
		case err != nil:
			rejected++ // raft-wal's own errors
		case metadata.Diff(want, got).Empty():
			unaffected++
		case at < lastAppend:
			t.Fatalf("bit flip at %d, before the last append at %d, changed the recovered image", at,
				lastAppend)
		default:
			torn++
		}
	}
	t.Logf("%d bytes: %d rejected, %d unaffected, %d treated as a torn append", len(b), rejected, unaffected,
		torn)
	if rejected < lastAppend*8/10 {
		t.Fatalf("only %d bit flips were detected", rejected)
	}
}

// TestCorruptSealedSegmentIsRejected checks that every significant byte of a sealed segment is verified on read.
func TestCorruptSealedSegmentIsRejected(t *testing.T) {
	m := memory(t)
	o := options(m, testDir)
	o.SegmentBytes = 1000
	want := writeLog(t, o, m, -1)
	name := filepath.Join(testDir, "00000000000000000001-0000000000000000.wal")
	b, err := vfs.ReadFile(m, name)
	ok(t, err)
	rejected := 0
	for at := range b {
		got, err := openCorrupted(t, m, name, flip(at))
		if err != nil {
			rejected++
		} else if !metadata.Diff(want, got).Empty() {
			t.Fatalf("bit flip at %d changed the recovered image", at)
		}
	}
	t.Logf("%d bytes: %d rejected", len(b), rejected)
	if rejected < len(b)/2 {
		t.Fatalf("only %d of %d bit flips were detected", rejected, len(b))
	}
}

// A log that lacks its end is corrupt after a clean stop, and torn after a crash.
func TestTruncatedLog(t *testing.T) {
	m := memory(t)
	writeLog(t, options(m, testDir), m, -1)
	name, b := file(t, m, ".wal")
	for _, size := range []int{len(b) - 1, len(b) - 200, segmentHeader, 0} {
		_, err := openCorrupted(t, m, name, func(f vfs.File) error { return f.Truncate(int64(size)) })
		if !errors.Is(err, ErrCorrupt) {
			t.Errorf("%d of %d bytes after a clean stop: got %v, want ErrCorrupt", size, len(b), err)
		}
	}
	ok(t, errors.Join(m.Remove(testDir+"/"+cleanStopFile), m.SyncDir(testDir)))
	for removed := 1; removed < 200; removed += 7 {
		got, err := openCorrupted(t, m, name, func(f vfs.File) error {
			return f.Truncate(int64(len(b) - removed))
		})
		ok(t, err)
		all := settings(got)
		last, _ := strconv.Atoi(all["last"])
		if len(all) != last+2 {
			t.Fatalf("truncated by %d: %d settings after proposal %d", removed, len(all), last)
		}
	}
}

// TestCorruptSnapshot checks that a corrupt snapshot is quarantined, and that startup fails if the log cannot
// replace it.
func TestCorruptSnapshot(t *testing.T) {
	for _, trailing := range []uint64{100, 1} {
		m := memory(t)
		o := options(m, testDir)
		o.TrailingEntries = trailing
		want := writeLog(t, o, m, 10)
		name, b := file(t, m, snapshotSuffix)
		for at := 0; at < len(b); at += 13 {
			got, err := openCorrupted(t, m, name, flip(at))
			switch {
			case trailing == 1 && !errors.Is(err, ErrCorrupt):
				t.Fatalf("bit flip at %d with a truncated log: got %v, want ErrCorrupt", at, err)
			case trailing == 100 && (err != nil || !metadata.Diff(want, got).Empty()):
				t.Fatalf("bit flip at %d with the full log: image not recovered, error %v", at, err)
			}
		}
	}
}

func TestCorruptTablesAreRejected(t *testing.T) {
	m := memory(t)
	want := writeLog(t, options(m, testDir), m, -1)
	for _, name := range []string{segmentsFile, votesFile} {
		name, b := file(t, m, name)
		for at := 0; at < len(b); at += 11 {
			got, err := openCorrupted(t, m, name, flip(at))
			if err == nil && !metadata.Diff(want, got).Empty() {
				t.Fatalf("%s: bit flip at %d changed the recovered image", name, at)
			}
		}
		if _, err := openCorrupted(t, m, name, func(f vfs.File) error {
			_, err := f.WriteAt(make([]byte, len(b)), 0)
			return err
		}); !errors.Is(err, ErrCorrupt) {
			t.Fatalf("%s zeroed: got %v, want ErrCorrupt", name, err)
		}
	}
	c := m.Crash(vfs.Written, 0)
	ok(t, c.Remove(filepath.Join(testDir, votesFile)))
	if _, err := Open(options(c, testDir)); !errors.Is(err, ErrCorrupt) {
		t.Fatalf("Open without the vote files: got %v, want ErrCorrupt", err)
	}
}
