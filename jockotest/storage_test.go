package jockotest_test

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/jockotest"
)

// failOnWrite is a log output that fails the test.
type failOnWrite struct{ t *testing.T }

func (f failOnWrite) Write(line []byte) (int, error) {
	f.t.Errorf("the broker logged %s", line)
	return len(line), nil
}

// TestStorageOnHostFileSystem covers the operations whose rules differ between operating systems: flushing, retention,
// compaction, topic deletion and restart. CI also runs it for macOS and Windows.
func TestStorageOnHostFileSystem(t *testing.T) {
	const count = 100 // records of 50 kB, for five segments
	dir := t.TempDir()
	t.Cleanup(func() { _ = vfs.OS().RemoveAll(dir) }) // TempDir's own removal fails under Wine
	broker := jockotest.Start(t, jockotest.Dir(dir),
		jockotest.Logger(slog.New(slog.NewTextHandler(failOnWrite{t}, &slog.HandlerOptions{Level: slog.LevelError}))),
		jockotest.Config("log.segment.bytes", "1048576"), jockotest.Config("log.segment.delete.delay.ms", "0"),
		jockotest.Config("log.retention.check.interval.ms", "50"), jockotest.Config("log.cleaner.backoff.ms", "50"))
	broker.CreateTopic("flushed", 1, jockotest.TopicConfig("flush.messages", "10"))
	broker.CreateTopic("expired", 1, jockotest.TopicConfig("retention.bytes", "1"))
	broker.CreateTopic("compacted", 1, jockotest.TopicConfig("cleanup.policy", "compact"))
	broker.CreateTopic("deleted", 1)

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	connect := func(opts ...kgo.Opt) *kgo.Client {
		cl, err := kgo.NewClient(append(opts, kgo.SeedBrokers(broker.Addr()), kgo.WithContext(ctx))...)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(cl.Close)
		return cl
	}
	valueAt := func(offset int64) string { return fmt.Sprintf("%50000d", offset) }
	cl := connect(kgo.ProducerBatchCompression(kgo.NoCompression()))
	for _, topic := range []string{"flushed", "expired", "compacted", "deleted"} {
		for offset := range int64(count) {
			record := &kgo.Record{Topic: topic, Key: []byte("key"), Value: []byte(valueAt(offset))}
			if err := cl.ProduceSync(ctx, record).FirstErr(); err != nil {
				t.Fatalf("producing to %s: %v", topic, err)
			}
		}
	}
	if _, err := kadm.NewClient(cl).DeleteTopic(ctx, "deleted"); err != nil {
		t.Fatal(err)
	}
	for topic, limit := range map[string]int64{"expired": 2 << 20, "compacted": 2 << 20, "deleted": 0} {
		for sumFileSizes(filepath.Join(dir, topic+"-0*", "*.log*")) > limit {
			if ctx.Err() != nil {
				t.Fatalf("the files of %s still exceed %d bytes", topic, limit)
			}
			time.Sleep(10 * time.Millisecond)
		}
	}

	broker.Restart()
	for topic, wantAll := range map[string]bool{"flushed": true, "expired": false, "compacted": false} {
		consumer := connect(kgo.ConsumeTopics(topic))
		received := 0
		for last := int64(-1); last < count-1; {
			fetches := consumer.PollFetches(ctx)
			if err := fetches.Err(); err != nil {
				t.Fatalf("consuming %s: %v", topic, err)
			}
			for record := range fetches.RecordsAll() {
				if string(record.Value) != valueAt(record.Offset) {
					t.Errorf("offset %d of %s has changed", record.Offset, topic)
				}
				last = record.Offset
				received++
			}
		}
		if (received == count) != wantAll {
			t.Errorf("%s has %d of %d records", topic, received, count)
		}
	}
}

// A broker that measured the host's disk would behave differently on a nearly full laptop.
func TestDirIgnoresHowFullTheDiskIs(t *testing.T) {
	broker := jockotest.Start(t, jockotest.Dir(t.TempDir()))
	cl, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr()))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	resp, err := kmsg.NewPtrDescribeLogDirsRequest().RequestWith(t.Context(), cl.SeedBrokers()[0])
	if err != nil {
		t.Fatal(err)
	}
	if dir := resp.Dirs[0]; dir.UsableBytes < 1<<50 || dir.UsableBytes < dir.TotalBytes/10*9 {
		t.Errorf("%d of %d bytes are free, want at least a petabyte and 90%%", dir.UsableBytes, dir.TotalBytes)
	}
}

func sumFileSizes(pattern string) (bytes int64) {
	paths, _ := filepath.Glob(pattern)
	for _, path := range paths {
		if info, err := os.Stat(path); err == nil { // it may have been removed meanwhile
			bytes += info.Size()
		}
	}
	return bytes
}
