package commitlog

// LogStats holds the metrics of a log.
type LogStats struct {
	Bytes     int64 // total size of all segments
	Segments  int
	Producers int // number of producers with state in the log
}

// Stats returns the log's metrics. It blocks while an append is in flight.
func (l *Log) Stats() LogStats {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := LogStats{Segments: len(l.segments), Producers: len(l.producers.byID)}
	for _, seg := range l.segments {
		s.Bytes += seg.size
	}
	return s
}

// DirStats holds the metrics of a log directory.
type DirStats struct {
	Dir
	LogStats // sum over all its logs
	Logs     int
	// Quarantined is the number of -stray directories, and QuarantinedBytes the size of their files.
	Quarantined      int
	QuarantinedBytes int64
}

// Stats returns the metrics of all log directories, in configuration order. It may block on in-flight appends and
// file system calls.
func (d *Dirs) Stats() []DirStats {
	list := d.List()
	out := make([]DirStats, len(list))
	for i, dir := range d.dirs {
		logs := dir.list()
		out[i] = DirStats{Dir: list[i], Logs: len(logs)}
		for _, q := range dir.listQuarantined() {
			out[i].Quarantined++
			out[i].QuarantinedBytes += q.Bytes
		}
		for _, l := range logs {
			s := l.Stats()
			out[i].Bytes += s.Bytes
			out[i].Segments += s.Segments
			out[i].Producers += s.Producers
		}
	}
	return out
}

// Online returns the number of online log directories. It does not block.
func (d *Dirs) Online() int {
	n := 0
	for _, dir := range d.dirs {
		if dir.Err() == nil {
			n++
		}
	}
	return n
}
