package commitlog

import "github.com/travisjeffery/jocko/internal/protocol"

// DirStatus is the cached state of a log directory, as needed to place new logs.
type DirStatus struct {
	ID     protocol.UUID
	Path   string
	Err    error // non-nil if the directory is offline
	Full   bool  // leader appends are rejected
	Logs   int   // number of logs
	Health *DirHealth
}

// Statuses returns the status of all log directories, in configuration order. Unlike List, it performs no I/O.
func (d *Dirs) Statuses() []DirStatus {
	out := make([]DirStatus, len(d.dirs))
	for i, dir := range d.dirs {
		out[i] = DirStatus{
			ID: dir.ID(), Path: dir.path, Err: dir.Err(), Full: dir.full.Load(),
			Logs: int(dir.logCount.Load()), Health: dir.health,
		}
	}
	return out
}
