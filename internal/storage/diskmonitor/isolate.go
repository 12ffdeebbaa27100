package diskmonitor

import (
	"time"

	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// diskTimeout is how long a pass waits for one log directory before it continues with the others.
const diskTimeout = 2 * time.Second

// callDir returns the result of f, which may block on dir, and reports whether there is one. f may
// outlive the pass, so it must not access the monitor's state.
func callDir[R any](m *Monitor, dir *commitlog.DirHealth, f func() R) (R, bool) {
	result, _, ok := commitlog.Isolate(&m.isolator, dir, nil, func(f func() R) R { return f() }, f)
	return result, ok
}

// runOnDir is callDir for a function without a result.
func (m *Monitor) runOnDir(dir *commitlog.DirHealth, f func()) bool {
	_, ok := callDir(m, dir, func() bool { f(); return true })
	return ok
}

// healthOf returns the health of the log directory at path.
func (m *Monitor) healthOf(path string) *commitlog.DirHealth {
	for _, dir := range m.Dirs.Statuses() {
		if dir.Path == path {
			return dir.Health
		}
	}
	return nil
}
