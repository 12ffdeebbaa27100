package commitlog

import (
	"errors"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// TestFileDescriptorExhaustion checks that client appends and reads fail with a retriable error, multi-step
// operations wait and then complete, and the log directory stays online.
func TestFileDescriptorExhaustion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var none atomic.Bool
		opt := testOptions("/a")
		d := openDirs(t, vfs.NewFault(vfs.NewMem(), func(op vfs.Op) error {
			switch op.Kind {
			case vfs.OpCreate, vfs.OpOpen, vfs.OpOpenWrite, vfs.OpReadDir, vfs.OpSyncDir:
				if none.Load() {
					return syscall.EMFILE
				}
			}
			return nil
		}), opt)
		l := createLog(t, d, "few", opt.Config)
		mustAppend(t, l, batch(5, 10, 1))
		for name, do := range map[string]func() error{
			"flush":      l.Flush,
			"checkpoint": func() error { return l.dir.checkpointer.writeNow(allCheckpoints) },
			"roll":       l.Roll,
			"truncate":   func() error { return l.Truncate(l.End() - 1) },
			"create": func() error {
				_, err := d.Create(TP{Topic: "more", Partition: 0}, protocol.UUID{1}, opt.Config)
				return err
			},
		} {
			mustAppend(t, l, batch(5, 10, 1))
			for _, s := range l.segments {
				d.env.fds.drop(s)
			}
			none.Store(true)
			if _, err := l.AppendLeader(batch(1, 10, 1), 0, AppendOptions{}); !errors.Is(err, protocol.ErrKafkaStorageError) {
				t.Errorf("before %s: append: got %v, want KAFKA_STORAGE_ERROR", name, err)
			}
			if _, err := l.Read(nil, 0, 1<<20, l.End(), true); !errors.Is(err, protocol.ErrKafkaStorageError) {
				t.Errorf("before %s: read: got %v, want KAFKA_STORAGE_ERROR", name, err)
			}
			time.AfterFunc(time.Minute, func() { none.Store(false) })
			if err := do(); err != nil {
				t.Errorf("%s: %v", name, err)
			}
			none.Store(false)
		}
		mustAppend(t, l, batch(5, 10, 1))
		if err := errors.Join(l.Err(), d.Close()); err != nil {
			t.Error(err)
		}
	})
}
