package chaos

import (
	"sync"

	"github.com/travisjeffery/jocko/internal/vfs"
)

// FailingCall fails one call of a kind.
type FailingCall struct {
	kind vfs.OpKind
	at   int // which call, from 1 on
	err  error

	mu   sync.Mutex
	seen int
	hit  *vfs.Op
}

// FailCall returns what fails one call of a kind, from 1 on.
func FailCall(kind vfs.OpKind, at int, err error) *FailingCall {
	return &FailingCall{kind: kind, at: at, err: err}
}

// Check is the predicate of a vfs.Fault.
func (f *FailingCall) Check(op vfs.Op) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if op.Kind != f.kind {
		return nil
	}
	if f.seen++; f.seen != f.at {
		return nil
	}
	f.hit = &op
	return f.err
}

// What tells which operation was failed, nil if there were fewer.
func (f *FailingCall) What() *vfs.Op {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.hit
}

// CallKinds are the operations whose failure the broker must bear: all that can fail on a disk.
var CallKinds = []vfs.OpKind{
	vfs.OpWriteAt, vfs.OpSync, vfs.OpDatasync, vfs.OpSyncDir, vfs.OpCreate, vfs.OpOpen,
	vfs.OpOpenWrite, vfs.OpRename,
	vfs.OpTruncate, vfs.OpPreallocate, vfs.OpReadAt, vfs.OpReadDir, vfs.OpMkdirAll, vfs.OpRemove,
	vfs.OpRemoveAll,
	vfs.OpSize, vfs.OpStat, vfs.OpClose, vfs.OpUsage, vfs.OpLock,
}
