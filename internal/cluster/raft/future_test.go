package raft

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	hraft "github.com/hashicorp/raft"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
)

// futureEntries are entry bodies, in hex, that a later version might write.
var futureEntries = map[string]string{
	"unknown record type": "01 ff7f 00",
	// ClearElrRecord
	"record type unsupported in images":  "01 1c 00 0274 00",
	"unknown record version":             "01 02 01 0274" + strings.Repeat("00", 16) + "00",
	"unknown tagged field":               "01 02 00 0274" + strings.Repeat("00", 16) + "01 00 01 00",
	"unknown record after known records": "02 02 00 0274" + strings.Repeat("00", 16) + "00 ff7f 00",
	"trailing bytes":                     "01 64 00 0263 00 00",
	"fewer records than declared":        "02 64 00 0263 00",
	"oversized record count":             "ffffff7f 64 00 0263 00",
	"truncated field":                    "01 02 00 0974",
}

func raw(t testing.TB, s string) []byte {
	t.Helper()
	b, err := hex.DecodeString(strings.ReplaceAll(s, " ", ""))
	ok(t, err)
	return b
}

// entryHeader encodes the header of an entry.
func entryHeader(format byte, term uint64) []byte {
	return binary.BigEndian.AppendUint64([]byte{format}, term)
}

func awaitStop(t *testing.T, n *Node) error {
	t.Helper()
	select {
	case err := <-n.Done():
		return err
	case <-time.After(20 * time.Second):
		t.Fatal("timed out waiting for the node to stop")
		return nil
	}
}

// contents returns the files of the directory, except the lock file.
func contents(t testing.TB, m *vfs.Mem) map[string]string {
	t.Helper()
	entries, err := m.ReadDir(testDir)
	ok(t, err)
	out := make(map[string]string)
	for _, e := range entries {
		b, err := vfs.ReadFile(m, filepath.Join(testDir, e.Name))
		ok(t, err)
		if e.Name != lockFile {
			out[e.Name] = string(b)
		}
	}
	return out
}

// TestUnsupportedEntryStopsNode checks that neither a running node nor a restart skips a committed entry that it
// cannot decode, or modifies the directory.
func TestUnsupportedEntryStopsNode(t *testing.T) {
	entries := map[string]func(term uint64) []byte{
		"unknown format":   func(term uint64) []byte { return append(entryHeader(2, term), 0) },
		"format byte only": func(uint64) []byte { return []byte{1} },
	}
	for name, records := range futureEntries {
		entries[name] = func(term uint64) []byte {
			return append(entryHeader(1, term), raw(t, records)...)
		}
	}
	for name, entry := range entries {
		t.Run(name, func(t *testing.T) {
			m := memory(t)
			n := start(t, options(m, testDir))
			set(t, n, "k", "before")
			image, inst := n.Image(), n.instance
			if err := inst.raft.Apply(entry(n.Term()), 0); err.Error() == nil &&
				err.Response() == nil {
				t.Error("the proposal succeeded")
			}
			if err := awaitStop(t, n); !errors.Is(err, ErrUnsupportedFormat) ||
				!strings.Contains(err.Error(), "entry ") {
				t.Errorf("node stopped with an unexpected error: %v", err)
			}
			ok(t, n.Close())
			if n.Image() != image {
				t.Error("the image changed")
			}
			expectRejectedUnchanged(t, m)
		})
	}
}

// expectRejectedUnchanged checks that startup fails and leaves the directory unchanged.
func expectRejectedUnchanged(t *testing.T, m *vfs.Mem) {
	t.Helper()
	before, ops := contents(t, m), m.Ops()
	if found, err := Inspect(m, testDir); !errors.Is(err, ErrUnsupportedFormat) || !found.Initialized {
		t.Errorf("Inspect: %+v, %v", found, err)
	}
	if m.Ops() != ops {
		t.Error("Inspect wrote")
	}
	if n, err := Open(options(m, testDir)); err == nil {
		ok(t, n.Start()) // the entry was not yet known to be committed
		if err := awaitStop(t, n); !errors.Is(err, ErrUnsupportedFormat) {
			t.Errorf("restart: got %v, want ErrUnsupportedFormat", err)
		}
		ok(t, n.Close())
		return // becoming the leader modified the directory
	} else if !errors.Is(err, ErrUnsupportedFormat) {
		t.Errorf("Open: %v", err)
	}
	if after := contents(t, m); !maps.Equal(before, after) {
		t.Errorf("files changed: %v, %v", slices.Sorted(maps.Keys(before)),
			slices.Sorted(maps.Keys(after)))
	}
}

// TestNoSnapshotAfterUnsupportedEntry checks that no snapshot claims to include the entry.
func TestNoSnapshotAfterUnsupportedEntry(t *testing.T) {
	f := newFSM(metadata.NewStore())
	bad := hraft.Log{Index: 1, Term: 1, Data: append(entryHeader(1, 1),
		raw(t, futureEntries["unknown record type"])...)}
	good := hraft.Log{Index: 2, Term: 1, Data: append(entryHeader(1, 1), raw(t, "01 64 00 0263 00")...)}
	for range 2 {
		for _, l := range []*hraft.Log{&bad, &good} {
			if err, _ := f.Apply(l).(error); !errors.Is(err, ErrUnsupportedFormat) {
				t.Errorf("entry %d: %v", l.Index, err)
			}
		}
	}
	if f.store.Image().ClusterID() != "" || f.store.Applied() != 0 {
		t.Errorf("image advanced to entry %d, want it empty", f.store.Applied())
	}
	if s, err := f.Snapshot(); err == nil {
		t.Errorf("Snapshot succeeded at entry %d, want an error", s.(*imageSnapshot).index)
	}
}

// TestStaleUnsupportedEntryIsSkipped checks that an entry from a stale term is discarded regardless of its contents.
func TestStaleUnsupportedEntryIsSkipped(t *testing.T) {
	f := newFSM(metadata.NewStore())
	l := &hraft.Log{Index: 1, Term: 2, Data: append(entryHeader(1, 1),
		raw(t, futureEntries["unknown record type"])...)}
	if err, _ := f.Apply(l).(error); !errors.Is(err, ErrStaleTerm) || f.store.Applied() != 1 {
		t.Errorf("%v, at %d", err, f.store.Applied())
	}
}

// TestUnsupportedSnapshotIsRejected writes snapshots by hand, each next to a log that would suffice without it.
func TestUnsupportedSnapshotIsRejected(t *testing.T) {
	payload := func(format uint32, chunk string) []byte {
		h := binary.BigEndian.AppendUint32(nil, imageMagic)
		h = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint32(h, format), 3)
		b := bytes.NewBuffer(slices.Clone(h))
		body := raw(t, chunk)
		n := uint32(body[0])
		ok(t, writeChunk(b, h, body[1:], n))
		ok(t, writeChunk(b, h, nil, n))
		return b.Bytes()
	}
	images := map[string][]byte{"unknown format": payload(2, futureEntries["unknown record after known records"])}
	for name, records := range futureEntries {
		if name != "oversized record count" { // it is a varint only in entries
			images[name] = payload(1, records)
		}
	}
	for name, image := range images {
		t.Run(name, func(t *testing.T) {
			m := memory(t)
			writeLog(t, options(m, testDir), m, -1)
			saveSnapshot(t, m, image)
			expectRejectedUnchanged(t, m)
		})
	}
	t.Run("unknown footer", func(t *testing.T) {
		m := memory(t)
		writeLog(t, options(m, testDir), m, 10)
		name, b := file(t, m, snapshotSuffix)
		f, err := m.OpenWrite(name)
		ok(t, err)
		_, err = f.WriteAt([]byte{'2'}, int64(len(b)-1))
		ok(t, err)
		ok(t, f.Close())
		expectRejectedUnchanged(t, m)
	})
}

func saveSnapshot(t *testing.T, m *vfs.Mem, payload []byte) {
	t.Helper()
	n, err := Open(options(m, testDir))
	ok(t, err)
	defer n.Close()
	sink, err := n.storage.snaps.Create(1, 3, 1, hraft.Configuration{}, 1, nil)
	ok(t, err)
	_, err = sink.Write(payload)
	ok(t, err)
	ok(t, sink.Close())
}

// TestUnknownEntryTypeIsRejected writes a Raft entry type that a later library version might use.
func TestUnknownEntryTypeIsRejected(t *testing.T) {
	m := memory(t)
	writeLog(t, options(m, testDir), m, -1)
	n, err := Open(options(m, testDir))
	ok(t, err)
	last, err := n.storage.logs.LastIndex()
	ok(t, err)
	n.storage.logs.staged.Store(last + 1)
	for i := range uint64(2) { // the second entry marks the first as committed
		ok(t, n.storage.logs.StoreLog(&hraft.Log{
			Index: last + 1 + i, Term: 9,
			Type: hraft.LogType(9 - 9*i),
		}))
	}
	ok(t, n.Close())
	expectRejectedUnchanged(t, m)
}

// TestUnsupportedVotesAreRejected checks that an intact but undecodable slot does not cause a fallback to the older
// slot.
func TestUnsupportedVotesAreRejected(t *testing.T) {
	m := memory(t)
	writeLog(t, options(m, testDir), m, -1)
	v := &votes{values: map[string][]byte{}}
	slot := v.encode()
	binary.BigEndian.PutUint64(slot, 1000)
	binary.BigEndian.PutUint32(slot[8:], 1) // too short for a value
	binary.BigEndian.PutUint32(slot[12:], slotSum(slot[:slotHeader+1]))
	f, err := m.OpenWrite(filepath.Join(testDir, votesFile))
	ok(t, err)
	_, err = f.WriteAt(slot, 0)
	ok(t, err)
	ok(t, f.Close())
	if n, err := Open(options(m, testDir)); !errors.Is(err, ErrUnsupportedFormat) {
		t.Errorf("Open: %v, %v", n, err)
	}
}

// TestInspect compares the result of Inspect with the node's state.
func TestInspect(t *testing.T) {
	m := memory(t)
	if found, err := Inspect(m, testDir); err != nil || found.Initialized {
		t.Fatalf("Inspect of a missing directory: got %+v, %v; want uninitialized", found, err)
	}
	o := options(m, testDir)
	n, err := Open(o)
	ok(t, err)
	ok(t, n.Close())
	if found, err := Inspect(m, testDir); err != nil || found.Initialized {
		t.Fatalf("Inspect before the first start: got %+v, %v; want uninitialized", found, err)
	}
	o.TrailingEntries = 1
	for _, snapshotAfter := range []int{-1, 10} {
		want := writeLog(t, o, m, snapshotAfter)
		found, err := Inspect(m, testDir)
		ok(t, err)
		if !found.Initialized || found.Directory != o.DirectoryID ||
			!slices.Equal(settingsOf(found), settingsOf(Inspection{Image: want})) {
			t.Errorf("%+v", found)
		}
	}
}

func settingsOf(f Inspection) (out []string) {
	for k, v := range settings(f.Image) {
		out = append(out, k+"="+v)
	}
	slices.Sort(out)
	return out
}

func TestUnsupportedEntryNamesItsWriter(t *testing.T) {
	for records, want := range map[string]string{"01 6e 01": "a development build of jocko that is too old", "01 6e 03": "a newer version"} {
		l := &hraft.Log{Index: 1, Term: 1, Data: append(entryHeader(1, 1), raw(t, records)...)}
		err, _ := newFSM(metadata.NewStore()).Apply(l).(error)
		if !errors.Is(err, ErrUnsupportedFormat) || !strings.Contains(err.Error(), "written by "+want) {
			t.Errorf("%s: got the error %v, want one about %s", records, err, want)
		}
	}
}
