package chaos

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/storage/retention"
	"github.com/travisjeffery/jocko/test/tier"
)

// restart stops the broker and starts it on fs, which wraps the same disk.
func (f *flood) restart(fs vfs.FS, cfg config.Map) {
	f.stop()
	f.b = MustStartBroker(f.t, fs, cfg)
	f.c = f.b.Client(f.t)
}

// writeMB sends the given number of megabytes in batches of 100 kB, or until the first error.
func (f *flood) writeMB(tp Partition, megabytes int) error {
	for range 10 * megabytes {
		if err := f.write(tp, 10, time.Now()); err != nil {
			f.sent[tp] -= 10
			return err
		}
		time.Sleep(10 * time.Millisecond)
	}
	return nil
}

func (f *flood) diskStatus() (status retention.DiskStatus) {
	f.t.Helper()
	time.Sleep(4 * time.Second) // one pass of the disk monitor
	var resp protocol.DescribeLogDirsResponse
	Must(f.t, f.c.Call(&protocol.DescribeLogDirsRequest{IncludeDiskStatus: true}, 4, &resp))
	Must(f.t, json.Unmarshal(resp.Results[0].DiskStatus, &status))
	return status
}

func TestOtherFilesNeverShrinkLogs(t *testing.T) {
	tier.Integration(t)
	inBubble(t, func(t *testing.T) {
		f := startFlood(t, 64<<20, earlyDeletion())
		defer func() { f.stop() }()
		tp := TP("orders", 0)
		f.create("orders", 1, map[string]string{})
		Must(t, f.writeMB(tp, 30))
		FillDisk(t, f.m, 6<<20) // above the ceiling, below the throttle threshold
		time.Sleep(time.Minute)
		f.restart(f.m, earlyDeletion())
		time.Sleep(time.Minute)
		if n := f.check(tp); n != 3000 {
			t.Fatalf("got %d records with no producer running, want 3000", n)
		}
		var err error
		for free := int64(6 << 20); err == nil; free -= 200 << 10 {
			FillDisk(t, f.m, free)
			err = f.writeMB(tp, 1)
		}
		status := f.diskStatus()
		if !errors.Is(err, protocol.ErrKafkaStorageError) || !status.Rejecting || status.Cause != retention.OtherFiles {
			t.Errorf("got %v with status %+v", err, status)
		}
		if n := f.check(tp); n < 2900 {
			t.Errorf("the log shrank from 3000 to %d records", n)
		}
		Must(t, f.m.Remove(ForeignFile))
		time.Sleep(time.Second)
		Must(t, f.writeMB(tp, 1))
	})
}

// TestLostDiskStateDeletesNothing also covers the first start after an upgrade.
func TestLostDiskStateDeletesNothing(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		cfg := config.Map{"log.retention.disk.usage.percent": "50"}
		f := startFlood(t, 64<<20, cfg)
		defer func() { f.stop() }()
		f.create("t", 1, map[string]string{})
		Must(t, f.writeMB(tp0, 20))
		FillDisk(t, f.m, 6<<20)
		time.Sleep(time.Minute)
		Must(t, f.m.Remove("/data/jocko-disk-state.json"))
		f.restart(f.m, cfg)
		time.Sleep(time.Minute)
		if n := f.check(tp0); n != 2000 {
			t.Errorf("got %d records, want 2000", n)
		}
	})
}

func TestProtectedFloodSparesOtherTopics(t *testing.T) {
	tier.Integration(t)
	for name, release := range map[string]func(*flood) error{
		"delete topic":      func(f *flood) error { return f.c.DeleteTopic("flood") },
		"remove protection": func(f *flood) error { return f.c.SetConfig("flood", "retention.ms", "86400000") },
	} {
		inBubble(t, func(t *testing.T) {
			f := startFlood(t, 48<<20, earlyDeletion())
			defer func() { f.stop() }()
			f.create("orders", 1, map[string]string{})
			f.create("flood", 1, map[string]string{"retention.ms": "-1"})
			Must(t, f.writeMB(TP("orders", 0), 10))
			if err := f.writeMB(TP("flood", 0), 50); !errors.Is(err, protocol.ErrKafkaStorageError) {
				t.Fatalf("flood: got %v", err)
			}
			f.restart(f.m, earlyDeletion())
			if s := f.diskStatus(); !s.RejectingExempt || s.Cause != retention.ProtectedTopic || s.CauseTopic != "flood" {
				t.Errorf("got status %+v", s)
			}
			// The other topic uses the remaining space, and is then rejected instead of shortened.
			err := f.writeMB(TP("orders", 0), 5)
			if sent := f.sent[TP("orders", 0)]; !errors.Is(err, protocol.ErrKafkaStorageError) || sent == 1000 {
				t.Errorf("got %v after %d records", err, sent)
			}
			time.Sleep(time.Second) // rejected writes trigger a pass only a few times per second
			Must(t, release(f))
			_ = f.writeMB(TP("orders", 0), 1) // the first attempt may precede the deletion
			time.Sleep(time.Second)
			if err := f.writeMB(TP("orders", 0), 1); err != nil || f.check(TP("orders", 0)) != int(f.sent[TP("orders", 0)]) {
				t.Errorf("%s: got %v and %d records", name, err, f.check(TP("orders", 0)))
			}
		})
	}
}

// TestEnablingCeilingFreesFullDisk follows the advice in the error of a full disk, whose topics have the default
// segment size and are each within their fair share. The history of deletions survives a restart, and a restart without
// the config logs that early deletion is off.
func TestEnablingCeilingFreesFullDisk(t *testing.T) {
	tier.Integration(t)
	inBubble(t, func(t *testing.T) {
		f := startFlood(t, 48<<20, config.Map{})
		defer func() { f.stop() }()
		for _, topic := range []string{"t", "u", "v", "last"} {
			Must(t, f.c.CreateTopic(topic, 1, nil))
		}
		Must(t, errors.Join(f.writeMB(tp0, 17), f.writeMB(TP("u", 0), 9), f.writeMB(TP("v", 0), 9)))
		if err := f.writeMB(TP("last", 0), 10); err == nil || f.diskStatus().Cause != retention.Disabled {
			t.Fatalf("got %v with status %+v", err, f.diskStatus())
		}
		if _, err := f.produceOnce(tp0); err == nil || !strings.Contains(err.Error(), "log.retention.disk.usage.percent=85") {
			t.Fatalf("got %v, want an error that offers early deletion", err)
		}
		f.restart(f.m, earlyDeletion())
		Must(t, f.writeMB(TP("last", 0), 1))
		if !strings.Contains(f.b.Log.String(), "records deleted early") {
			t.Error("the deletion was not logged")
		}
		f.restart(f.m, config.Map{})
		want := retention.OffsetRange{To: int64(int(f.sent[tp0]) - f.check(tp0))}
		if d := f.diskStatus().Deletions; len(d) != 1 || d[0].Partitions[0] != want {
			t.Errorf("got history %+v, want offsets %v", d, want)
		}
	})
}

// TestBurstWaitsForDeletion writes without any pause, so that the monitor runs only when a write waits.
func TestBurstWaitsForDeletion(t *testing.T) {
	tier.Integration(t)
	inBubble(t, func(t *testing.T) {
		f := startFlood(t, 32<<20, earlyDeletion())
		defer f.stop()
		Must(t, f.c.CreateTopic("wide", 20, nil))
		time.Sleep(4 * time.Second)
		for i := range int32(5000) {
			Must(t, f.write(TP("wide", i%20), 2, time.Now()))
			synctest.Wait() // lets the flusher write indexes; no time passes
		}
		time.Sleep(10 * time.Second)
		for p, bytes := range f.retainedBytes("wide", 20) {
			if bytes < 500_000 {
				t.Errorf("partition %d retains %d bytes, want at least 500000", p, bytes)
			}
		}
	})
}

func TestPressureTriggersCompaction(t *testing.T) {
	tier.Integration(t)
	inBubble(t, func(t *testing.T) {
		f := startFlood(t, 32<<20, config.Map{"log.cleaner.backoff.ms": "3600000", "log.retention.disk.usage.percent": "85"})
		defer f.stop()
		Must(t, f.c.CreateTopic("state", 20, map[string]string{"cleanup.policy": "compact"}))
		time.Sleep(4 * time.Second)
		for i := range int32(4000) {
			b := record.NewBuilder(record.None, 0)
			b.Append(time.Now().UnixMilli(), []byte("key"), make([]byte, 20_000))
			_, err := f.c.Produce(TP("state", i%20), b.Build(), 1)
			Must(t, err)
			synctest.Wait()
		}
	})
}

func TestDeleteRecordsWithoutFreeBlocks(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		f := startFlood(t, 32<<20, config.Map{})
		defer f.stop()
		f.create("t", 1, map[string]string{})
		Must(t, f.writeMB(tp0, 10))
		FillDisk(t, f.m, 0)
		_, err := f.c.DeleteRecords(tp0, 1000)
		Must(t, err)
		time.Sleep(time.Second)
		Must(t, f.writeMB(tp0, 1))
		if n := f.check(tp0); n != 100 {
			t.Errorf("got %d records, want 100", n)
		}
	})
}

// limitedInodes is a file system with an adjustable number of free inodes.
type limitedInodes struct {
	vfs.FS
	free atomic.Int64
}

func (l *limitedInodes) Inodes(string) (total, free int64, err error) {
	return 1000, l.free.Load(), nil
}

func TestInodeExhaustion(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		f := startFlood(t, 32<<20, config.Map{})
		defer func() { f.stop() }()
		f.create("t", 1, map[string]string{})
		fs := &limitedInodes{FS: f.m}
		f.restart(fs, config.Map{})
		if err := f.writeMB(tp0, 1); !errors.Is(err, protocol.ErrKafkaStorageError) || f.diskStatus().Cause != retention.Inodes {
			t.Errorf("got %v with status %+v", err, f.diskStatus())
		}
		fs.free.Store(500)
		Must(t, f.writeMB(tp0, 1))
	})
}

// Empty topics use inodes but no space, so their removal cannot wait until space is scarce.
func TestDeletedTopicsAreRemovedBeforeInodesRunOut(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		f := startFlood(t, 32<<20, config.Map{})
		defer func() { f.stop() }()
		fs := &limitedInodes{FS: f.m}
		fs.free.Store(900)
		f.restart(fs, config.Map{})
		f.create("t", 1, map[string]string{})
		Must(t, f.writeMB(tp0, 1))
		Must(t, f.c.DeleteTopic("t"))
		isRetained := func() bool {
			time.Sleep(3 * time.Second)
			entries, err := f.m.ReadDir("/data")
			Must(t, err)
			return strings.Contains(fmt.Sprint(entries), "-delete")
		}
		if !isRetained() {
			t.Fatal("the topic had no grace period")
		}
		fs.free.Store(400)
		if isRetained() {
			t.Error("the topic still uses inodes")
		}
	})
}
