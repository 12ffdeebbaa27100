package commitlog

import (
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// The disk monitor measures a log even after a truncation has taken it offline.
func TestLogKeepsASegmentAfterAFailedTruncation(t *testing.T) {
	for _, at := range []record.Offset{0, 100} {
		var isBroken atomic.Bool
		opt := testOptions("/data")
		d := openDirs(t, vfs.NewFault(vfs.NewMem(), func(op vfs.Op) error {
			if isBroken.Load() && op.Kind == vfs.OpRemove {
				return syscall.EIO
			}
			return nil
		}), opt)
		l := createLog(t, d, "t", opt.Config)
		mustAppend(t, l, batch(2, 10, 1))
		if err := l.Flush(); err != nil {
			t.Fatal(err)
		}
		isBroken.Store(true)
		if err := l.TruncateFully(at); err == nil {
			t.Fatalf("the truncation to offset %d has succeeded", at)
		}
		if usage := l.Space().Measure(); usage.Active != 0 {
			t.Errorf("after the truncation to offset %d, the usage is %+v", at, usage)
		}
	}
}
