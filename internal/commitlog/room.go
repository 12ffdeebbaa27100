package commitlog

import "github.com/travisjeffery/jocko/internal/protocol"

// Room is what a log directory offers to new logs.
type Room struct {
	ID     protocol.UUID
	Path   string
	Err    error // why the directory is offline
	Full   bool  // leaders' appends are refused
	Logs   int   // that are in it
	Health *DirHealth
}

// Rooms describes all log directories, in the order of the configuration, by what is known of them
// already: unlike List it asks no disk, so it never waits for one.
func (d *Dirs) Rooms() []Room {
	out := make([]Room, len(d.dirs))
	for i, dir := range d.dirs {
		out[i] = Room{
			ID: dir.id, Path: dir.path, Err: dir.Err(), Full: dir.full.Load(),
			Logs: int(dir.logCount.Load()), Health: dir.health,
		}
	}
	return out
}
