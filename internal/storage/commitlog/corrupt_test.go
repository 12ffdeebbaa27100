package commitlog

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/test/tier"
)

// corruptions are the ways in which TestCorruption corrupts a file.
var corruptions = []struct {
	name string
	do   func(b []byte, rnd *rand.Rand) []byte
}{
	{"bit flip", func(b []byte, rnd *rand.Rand) []byte {
		b[rnd.IntN(len(b))] ^= 1 << rnd.IntN(8)
		return b
	}},
	{"zero block", func(b []byte, rnd *rand.Rand) []byte {
		at := rnd.IntN(len(b))
		clear(b[at:min(at+512, len(b))])
		return b
	}},
	{"garbage", func(b []byte, rnd *rand.Rand) []byte {
		at := rnd.IntN(len(b))
		for i := at; i < min(at+64, len(b)); i++ {
			b[i] = byte(rnd.Uint32())
		}
		return b
	}},
	{"truncated", func(b []byte, rnd *rand.Rand) []byte { return b[:rnd.IntN(len(b))] }},
	{"truncated at a batch boundary", func(b []byte, rnd *rand.Rand) []byte {
		at := 0
		for end := rnd.IntN(len(b)); ; {
			batch, _, err := record.Next(b[at:])
			if err != nil || at+len(batch) > end {
				return b[:at]
			}
			at += len(batch)
		}
	}},
	{"duplicate block", func(b []byte, rnd *rand.Rand) []byte {
		at := rnd.IntN(len(b))
		n := min(64, len(b)-at)
		copy(b[rnd.IntN(len(b)-n+1):], bytes.Clone(b[at:at+n]))
		return b
	}},
	{"longer", func(b []byte, rnd *rand.Rand) []byte {
		for range 1 + rnd.IntN(200) {
			b = append(b, byte(rnd.Uint32()))
		}
		return b
	}},
	{"empty", func([]byte, *rand.Rand) []byte { return nil }},
	{"gone", nil},
}

// TestCorruption corrupts each file of a log in each way, after clean and unclean shutdowns. Reads must never return
// bytes that were not written, and an intact log must be read unchanged.
func TestCorruption(t *testing.T) {
	tier.Integration(t)
	for _, clean := range []bool{true, false} {
		base, want, aborted, opt := corruptionLog(t, clean)
		var files []string
		for _, dir := range []string{"/data", "/data/crash-0"} {
			entries, err := base.ReadDir(dir)
			if err != nil {
				t.Fatal(err)
			}
			for _, e := range entries {
				if !e.IsDir && e.Name != lockFile {
					files = append(files, dir+"/"+e.Name)
				}
			}
		}
		cells := 0
		for _, file := range files {
			for _, tc := range corruptions {
				for seed := range uint64(4) {
					fs := base.Crash(vfs.Written, 0)
					if !corruptFile(t, fs, file, tc.do, seed) {
						continue
					}
					cells++
					name := fmt.Sprintf("clean=%v/%s/%s/%d", clean, strings.TrimPrefix(file,
						"/data/"), tc.name, seed)
					if !t.Run(name, func(t *testing.T) { checkCorrupted(t, fs, opt, file, want, aborted) }) {
						return
					}
				}
			}
		}
		if cells < 400 {
			t.Errorf("%d cells of the matrix were tried, want more", cells)
		}
	}
}

// TestCheckpointBitFlips flips each bit of each offset checkpoint. No offset may rise, because that would hide records,
// expose uncommitted ones, or exempt some from recovery or compaction.
func TestCheckpointBitFlips(t *testing.T) {
	base, opt := vfs.NewMem(), testOptions("/data")
	d := openDirs(t, base, opt)
	l := createLog(t, d, "t", opt.Config)
	mustAppend(t, l, batch(14, 10, 1))
	l.UpdateHighWatermark(12)
	l.cleanedTo.Store(11)
	if err := errors.Join(l.SetStart(10), l.Flush()); err != nil {
		t.Fatal(err)
	}
	mustAppend(t, l, batch(20, 10, 1))
	if err := l.dir.checkpointer.writeNow(allCheckpoints); err != nil {
		t.Fatal(err)
	}
	for _, f := range checkpointFiles {
		name := "/data/" + f.file
		intact, err := vfs.ReadFile(base, name)
		if err != nil {
			t.Fatal(err)
		}
		for bit := range 8 * len(intact) {
			fs, b := base.Crash(vfs.Written, 0), bytes.Clone(intact)
			b[bit/8] ^= 1 << (bit % 8)
			put(t, fs, name, string(b))
			if _, err := InspectDir(fs, "/data"); err != nil {
				t.Fatalf("%s is %q: %v", f.file, b, err)
			}
			reopened := openDirs(t, fs, opt)
			got := reopened.Get(l.TP())
			if got.Err() != nil || got.End() != l.End() || f.offsetOf(got) > f.offsetOf(l) {
				t.Fatalf("%s is %q: got offset %d, log end offset %d and error %v; want at most %d, and %d",
					f.file, b, f.offsetOf(got), got.End(), got.Err(), f.offsetOf(l), l.End())
			}
			reopened.unlock()
		}
	}
}

// Kafka and older versions write no checksum, and require every line to be an entry that the count includes.
func TestCheckpointChecksumIsCompatible(t *testing.T) {
	tp := TP{Topic: "t", Partition: 1}
	const withChecksum = "0\n2\nt 1 1000\n#crc32c=b4b102ee 0 0\n"
	if got := encodeOffsets([]tpOffset{{tp, 1000}}); string(got) != withChecksum {
		t.Errorf("got %q, want %q", got, withChecksum)
	}
	for _, text := range []string{withChecksum, "0\n1\nt 1 1000\n"} {
		if got, err := decodeOffsets([]byte(text)); err != nil || len(got) != 1 || got[tp] != 1000 {
			t.Errorf("%q: got %v, %v", text, got, err)
		}
	}
}

// corruptionLog creates a log with every kind of file, and returns its file system, contents and
// transactions.
func corruptionLog(t *testing.T, clean bool) (*vfs.Mem, []byte, *referenceState, DirsOptions) {
	w := newWorkload(t, 7)
	for range 120 {
		w.append()
	}
	w.log.UpdateHighWatermark(w.log.End())
	w.ok(w.log.SetStart(3))
	w.ok(w.log.Flush())
	w.epoch++
	for range 20 {
		w.append()
	}
	w.ok(w.log.dir.checkpointer.writeNow(allCheckpoints))
	want := readAll(t, w.log)
	txns := newReferenceState(nil)
	for rest := want; len(rest) > 0; {
		b, tail, err := record.Next(rest)
		w.ok(err)
		txns.add(b)
		b.SetLeaderEpoch(0)
		rest = tail
	}
	if clean {
		w.ok(w.dirs.Close())
	}
	return w.fs, want, txns, w.opt
}

func corruptFile(t *testing.T, fs *vfs.Mem, file string, mutate func([]byte, *rand.Rand) []byte,
	seed uint64,
) bool {
	t.Helper()
	b, err := vfs.ReadFile(fs, file)
	if err != nil {
		t.Fatal(err)
	}
	if mutate == nil {
		if err := fs.Remove(file); err != nil {
			t.Fatal(err)
		}
		return seed == 0
	}
	if len(b) == 0 {
		return false
	}
	corrupted := mutate(bytes.Clone(b), rand.New(rand.NewPCG(seed, uint64(len(file)))))
	if bytes.Equal(corrupted, b) {
		return false
	}
	f, err := fs.Create(file)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt(corrupted, 0); err != nil {
		t.Fatal(err)
	}
	return f.Close() == nil
}

// checkCorrupted opens the log and compares its readable batches with want.
func checkCorrupted(t *testing.T, fs *vfs.Mem, opt DirsOptions, file string, want []byte, txns *referenceState) {
	d, err := OpenDirs(fs, opt)
	isLog, isMeta := strings.HasSuffix(file, logSuffix), strings.HasSuffix(file, metaPropertiesFile)
	if err != nil {
		if !isMeta {
			t.Fatalf("open: %v", err)
		}
		return // the directory appears to be foreign, so it is not touched
	}
	l := d.Get(TP{Topic: "crash", Partition: 0})
	if l == nil {
		t.Fatal("log is missing")
	}
	if !isLog && l.Start() > 3 {
		t.Fatalf("the log start offset rose from 3 to %d", l.Start())
	}
	got, err := readUntilError(l)
	if err != nil && strings.HasPrefix(err.Error(), "BUG") {
		t.Fatal(err)
	}
	if l.Err() != nil || err != nil {
		if !isLog {
			t.Fatalf("corrupt rebuildable file: log %v, read %v", l.Err(), err)
		}
	}
	for _, b := range got {
		b.SetLeaderEpoch(0) // not protected by the checksum or an ordering check
		if !bytes.Contains(want, b) && l.Start() >= 3 {
			t.Fatalf("offset %d: read bytes that were never written", b.BaseOffset())
		}
	}
	if l.Err() == nil && err == nil {
		checkOffsets(t, l, got)
	}
	for _, o := range []record.Offset{0, 50, l.End()} {
		from := max(o, l.Start())
		aborted, err := l.AbortedTxns(from, l.End())
		if !isLog && (err != nil || from >= 50 && !slices.EqualFunc(aborted, txns.abortedIn(from, l.End()), haveSameMarker)) {
			t.Fatalf("aborted transactions from %d: got %v (%v), want %v", from, aborted, err, txns.abortedIn(from, l.End()))
		}
		if _, _, err := l.OffsetForTimestamp(1_700_000_000_000 + int64(o)); err != nil && !isLog {
			t.Fatalf("offset for timestamp: %v", err)
		}
	}
	d.unlock()
}

func haveSameMarker(a, b AbortedTxn) bool {
	return a.ProducerID == b.ProducerID && a.LastOffset == b.LastOffset
}

// readUntilError returns the batches up to the first error.
func readUntilError(l *Log) (out []record.Batch, err error) {
	for o := l.Start(); o < l.End(); {
		b, next, err := l.ReadBytes(nil, o, 1500, l.End(), true)
		if err != nil {
			// A retry must fail again rather than skip the corruption.
			if b, _, again := l.ReadBytes(nil, o, 1500, l.End(), true); again == nil {
				return out, fmt.Errorf("BUG: offset %d was rejected, but a retry returned %d bytes", o, len(b))
			}
			if !errors.Is(err, protocol.ErrCorruptMessage) &&
				!errors.Is(err, protocol.ErrKafkaStorageError) {
				return out, fmt.Errorf("not an error for clients: %w", err)
			}
			return out, err
		}
		if next <= o {
			return out, fmt.Errorf("read at %d goes on at %d", o, next)
		}
		for len(b) > 0 {
			one, rest, err := record.Next(b)
			if err != nil {
				return out, err
			}
			out = append(out, one)
			b = rest
		}
		o = next
	}
	return out, nil
}

// checkOffsets checks that a log that reports no corruption has no offset gaps.
func checkOffsets(t *testing.T, l *Log, got []record.Batch) {
	t.Helper()
	for i, b := range got {
		if i > 0 && b.BaseOffset() != got[i-1].NextOffset() {
			t.Fatalf("offset %d follows %d, but no corruption was reported", b.BaseOffset(), got[i-1].LastOffset())
		}
	}
	if n := len(got); n > 0 && got[n-1].NextOffset() != l.End() {
		t.Fatalf("log end offset %d does not follow the last batch's last offset %d", l.End(), got[n-1].LastOffset())
	}
}
