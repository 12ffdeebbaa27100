package chaos

import (
	"sync"

	"github.com/travisjeffery/jocko/internal/base/vfs"
)

// FailingCall fails one call of a kind.
type FailingCall struct {
	kind vfs.OpKind
	at   int // 1-based index of the call to fail
	err  error

	mu   sync.Mutex
	seen int
	hit  *vfs.Op
}

// FailCall returns a fault that fails call number at (1-based) of the given kind.
func FailCall(kind vfs.OpKind, at int, err error) *FailingCall {
	return &FailingCall{kind: kind, at: at, err: err}
}

// Check is the predicate of a vfs.Fault. It returns the configured error for the selected call, and nil for all others.
func (f *FailingCall) Check(op vfs.Op) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if op.Kind != f.kind {
		return nil
	}
	f.seen++
	if f.seen != f.at {
		return nil
	}
	f.hit = &op
	return f.err
}

// FailedOp returns the operation that failed, or nil if the fault has not fired.
func (f *FailingCall) FailedOp() *vfs.Op {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.hit
}

// CallKinds lists the file system operations whose failure the broker must tolerate.
var CallKinds = []vfs.OpKind{
	vfs.OpWriteAt, vfs.OpSync, vfs.OpDatasync, vfs.OpSyncDir, vfs.OpCreate, vfs.OpOpen,
	vfs.OpOpenWrite, vfs.OpRename,
	vfs.OpTruncate, vfs.OpPreallocate, vfs.OpReadAt, vfs.OpReadDir, vfs.OpMkdirAll, vfs.OpRemove,
	vfs.OpRemoveAll,
	vfs.OpSize, vfs.OpStat, vfs.OpClose, vfs.OpUsage, vfs.OpLock,
}
