package commitlog

import (
	"errors"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// failing returns a file system on which writes to files with the given suffix fail with cause while broken is set.
func failing(mem *vfs.Mem, suffix string, cause error) (fs vfs.FS, broken *atomic.Bool) {
	broken = new(atomic.Bool)
	return vfs.NewFault(mem, func(op vfs.Op) error {
		if broken.Load() && strings.HasSuffix(op.Path, suffix) &&
			(op.Kind == vfs.OpWriteAt || op.Kind == vfs.OpTruncate || op.Kind == vfs.OpCreate) {
			return cause
		}
		return nil
	}), broken
}

// TestAppendsAfterAFailure covers Kafka bugs in which a log stayed in use after a failed write. A failed transaction
// index write caused duplicate offsets (KAFKA-7866), and a failed record write left a gap or a partial batch
// (KAFKA-10778).
func TestAppendsAfterAFailure(t *testing.T) {
	for name, suffix := range map[string]string{"kafka-7866": txnIndexSuffix, "kafka-10778": logSuffix} {
		t.Run(name, func(t *testing.T) {
			mem, opt := vfs.NewMem(), testOptions("/data")
			fs, broken := failing(mem, suffix, syscall.EIO)
			d := openDirs(t, fs, opt)
			l := createLog(t, d, "t", opt.Config)
			mustAppend(t, l, txnBatch(1, 0, 2, 1))
			endTxn(t, l, 1, record.Abort, 2)
			broken.Store(true)
			_, err := l.AppendLeader(batch(1, 10, 3), 0, AppendOptions{})
			if err == nil {
				err = l.Flush()
			}
			if !errors.Is(err, protocol.ErrKafkaStorageError) {
				t.Fatalf("failed write was reported as %v", err)
			}
			broken.Store(false)
			end := l.End()
			if _, err := l.AppendLeader(batch(1, 10, 4), 0, AppendOptions{}); !errors.Is(err, protocol.ErrKafkaStorageError) {
				t.Errorf("next append: got %v, want KAFKA_STORAGE_ERROR", err)
			}
			d.unlock()
			again := openDirs(t, mem.Crash(vfs.Written, 0), opt).Get(l.TP())
			next := record.Offset(0)
			for _, b := range batchesOf(t, again) {
				if b.base != next {
					t.Errorf("got batch at offset %d, want %d", b.base, next)
				}
				next = b.next
			}
			if next != end {
				t.Errorf("got log end offset %d, want %d", next, end)
			}
			if txns, err := again.AbortedTxns(0, 2); err != nil || len(txns) != 1 {
				t.Errorf("aborted: %v, %v", txns, err)
			}
		})
	}
}

// TestKafka19221 covers KAFKA-19221: an index write failed at shutdown, but the shutdown counted as clean, so the
// next startup skipped recovery.
func TestKafka19221(t *testing.T) {
	for _, suffix := range []string{indexSuffix, timeIndexSuffix} {
		for _, cause := range []error{syscall.EIO, syscall.ENOSPC} {
			mem, opt := vfs.NewMem(), testOptions("/data")
			opt.Config.IndexInterval = 1
			fs, broken := failing(mem, suffix, cause)
			d := openDirs(t, fs, opt)
			l := createLog(t, d, "t", opt.Config)
			for i := range int64(5) {
				mustAppend(t, l, batch(1, 10, i))
			}
			broken.Store(true)
			_ = d.Close() // the next startup recovers from the failure
			again := openDirs(t, mem, opt)
			if _, ok := again.CleanShutdown(); ok {
				t.Errorf("writing %s failed (%v), but the shutdown was marked clean", suffix, cause)
			}
			if at, ok, err := again.Get(l.TP()).OffsetForTimestamp(3); at.Offset != 3 || !ok || err != nil {
				t.Errorf("OffsetForTimestamp(3) = %d, %v, want offset 3", at.Offset, err)
			}
		}
	}
}

// TestKafka16541 covers KAFKA-16541: to keep fsyncs out of the log's lock (KAFKA-15046), the leader epoch checkpoint
// was replaced without an fsync, and a power failure left it incomplete.
func TestKafka16541(t *testing.T) {
	mem, opt := vfs.NewMem(), testOptions("/data")
	d := openDirs(t, mem, opt)
	l := createLog(t, d, "t", opt.Config)
	epochSteps(t, l, "follow 1, follow 2, epochs, data")
	begin := mem.Ops()
	epochSteps(t, l, "follow 3, follow 4, data, truncate 1, follow 7, data, epochs")
	for op := begin; op <= mem.Ops(); op++ {
		for _, p := range vfs.Policies() {
			after := openDirs(t, mem.CrashAt(op, p, uint64(op)), opt)
			l := after.Get(TP{Topic: "t", Partition: 0})
			if l.Err() != nil {
				t.Fatalf("operation %d, %v: %v", op, p, l.Err())
			}
			if err := checkEpochs(l, batchesOf(t, l)); err != nil {
				t.Errorf("operation %d, %v: %v", op, p, err)
			}
		}
	}
}
