package commitlog

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/test/tier"
)

// kafkaData is the environment variable that names a cleanly closed Apache Kafka log directory, written with
// segment.bytes=1048576, to test instead of testdata/kafka. Kafka 4.4.0 wrote that one with segment.ms=10000:
// partition 0 uses all codecs, and partition 1 uses transactions.
const kafkaData = "JOCKO_KAFKA_DATA"

func kafkaDirectory() string {
	if dir := os.Getenv(kafkaData); dir != "" {
		return dir
	}
	return "testdata/kafka"
}

func copyKafkaData(t *testing.T) string {
	t.Helper()
	from := kafkaDirectory()
	to := filepath.Join(t.TempDir(), "data")
	if err := os.CopyFS(to, os.DirFS(from)); err != nil {
		t.Fatal(err)
	}
	return to
}

// TestKafkaDirectory opens a directory written by Kafka, appends every batch to a new log, and compares the files.
func TestKafkaDirectory(t *testing.T) {
	kafka := copyKafkaData(t)
	before := os.DirFS(kafkaDirectory()).(fs.ReadFileFS)
	opt := testOptions(kafka)
	opt.ClusterID, opt.NodeID = "", -1
	opt.Config.SegmentBytes = 1 << 20
	if os.Getenv(kafkaData) == "" {
		opt.Config.SegmentAge = 10 * time.Second
	}
	theirs := openDirs(t, vfs.OSWithSpareSpace(), opt)
	if _, ok := theirs.CleanShutdown(); !ok {
		t.Error("Kafka's clean shutdown was not recognized")
	}
	own := filepath.Join(t.TempDir(), "own")
	opt.Paths = []string{own}
	ours := openDirs(t, vfs.OSWithSpareSpace(), opt)
	for _, l := range theirs.Logs() {
		if l.Err() != nil {
			t.Errorf("%s: %v", l.TP(), l.Err())
			continue
		}
		if strings.HasPrefix(l.tp.Topic, "__cluster") {
			continue
		}
		copyLog(t, ours, l, opt.Config)
	}
	if err := ours.Close(); err != nil {
		t.Fatal(err)
	}
	if err := theirs.Close(); err != nil {
		t.Fatal(err)
	}
	for _, l := range ours.Logs() {
		if l.End() == 0 {
			// The first append creates the files. Like Kafka, drop the epoch of a leader that never wrote.
			continue
		}
		compareDirs(t, before, l.tp.String(), own)
		compareDirs(t, before, l.tp.String(), kafka) // opening and closing changed nothing
	}
}

func copyLog(t *testing.T, d *Dirs, from *Log, cfg LogConfig) {
	t.Helper()
	to, err := d.Create(from.tp, from.TopicID(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	for o := from.Start(); o < from.End(); {
		b, next, err := from.ReadBytes(nil, o, 1, from.End(), true)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := to.AppendFollower(b); err != nil {
			t.Fatal(err)
		}
		o = next
	}
	if from.End() > 0 {
		to.AssignEpochStart(0, 0)
	}
	to.UpdateHighWatermark(to.End())
	if n, m := len(from.Producers()), len(to.Producers()); n != m {
		t.Errorf("%s: %d producers, %d expected", from.tp, m, n)
	}
	for _, until := range []record.Offset{from.End(), from.End() / 2} {
		a, err1 := from.AbortedTxns(0, until)
		b, err2 := to.AbortedTxns(0, until)
		if err1 != nil || err2 != nil || len(a) != len(b) {
			t.Errorf("%s: aborted transaction counts differ: %d (%v) vs. %d (%v)", from.tp, len(a), err1, len(b),
				err2)
		}
	}
	f1, ok1 := from.FirstUnstable()
	f2, ok2 := to.FirstUnstable()
	if f1 != f2 || ok1 != ok2 {
		t.Errorf("%s: first unstable offsets differ: %d (%v) vs. %d (%v)", from.tp, f1, ok1, f2, ok2)
	}
}

func compareDirs(t *testing.T, kafka fs.ReadFileFS, dir, own string) {
	t.Helper()
	entries, err := os.ReadDir(filepath.Join(kafkaDirectory(), dir))
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		want, err := kafka.ReadFile(dir + "/" + e.Name())
		if err != nil {
			t.Fatal(err)
		}
		got, err := os.ReadFile(filepath.Join(own, dir, e.Name()))
		if os.IsNotExist(err) && strings.HasSuffix(e.Name(), snapshotSuffix) &&
			len(want) == snapshotHeader {
			// A short log without producers gets no snapshot at shutdown.
			continue
		}
		if strings.HasSuffix(e.Name(), snapshotSuffix) {
			got = lastEntries(got)
		}
		if err != nil {
			t.Errorf("%s: %v", dir, err)
		} else if !bytes.Equal(got, want) {
			t.Errorf("%s/%s: contents differ from Kafka's: got %d bytes, want %d", dir, e.Name(), len(got),
				len(want))
		}
	}
}

// lastEntries reduces a snapshot to each producer's last entry, which is all that Kafka writes.
func lastEntries(b []byte) []byte {
	out, entries := slices.Clone(b[:snapshotHeader]), uint32(0)
	for at := snapshotHeader; at < len(b); at += snapshotEntrySize {
		next := at + snapshotEntrySize
		if next == len(b) || !bytes.Equal(b[at:at+8], b[next:next+8]) {
			out = append(out, b[at:next]...)
			entries++
		}
	}
	binary.BigEndian.PutUint32(out[6:], entries)
	binary.BigEndian.PutUint32(out[2:], crc32.Checksum(out[6:], castagnoli))
	return out
}

// TestKafkaDump compares the output of Dump with that of kafka-dump-log --print-data-log for every file in Kafka's
// directory. The expected output is in the file "dump" next to the directory.
func TestKafkaDump(t *testing.T) {
	want, err := os.ReadFile(filepath.Join(kafkaDirectory(), "dump"))
	if err != nil {
		tier.Missing(t, "the output of kafka-dump-log: %v", err)
	}
	for section := range strings.SplitSeq(string(want), "Dumping ") {
		path, _, _ := strings.Cut(section, "\n")
		if path == "" {
			continue
		}
		var got bytes.Buffer
		if err := Dump(&got, vfs.OS(), path, DumpOptions{Data: true}); err != nil {
			t.Errorf("%s: %v", path, err)
		}
		g, w := strings.Split(got.String(), "\n"), strings.Split("Dumping "+section, "\n")
		for i := range min(len(g), len(w)) {
			if g[i] != w[i] {
				t.Errorf("%s line %d:\n%.300s\nKafka:\n%.300s", path, i, g[i], w[i])
				break
			}
		}
		if len(g) != len(w) {
			t.Errorf("%s: got %d lines, want %d as printed by Kafka's tool", path, len(g), len(w))
		}
	}
}
