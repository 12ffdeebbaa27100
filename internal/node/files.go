package node

import "github.com/travisjeffery/jocko/internal/config"

// The file descriptor limit is often only 1,024. At most a quarter of it goes to cached log files. Another quarter
// is reserved for the broker's other needs, so that client connections cannot cut it off from its disks and from
// other brokers.

// maxLogFiles returns the number of log files that may be kept open.
func maxLogFiles(fdLimit int, l config.Lookup) int {
	n := config.LogMaxOpenFiles.In(l)
	if fdLimit > 0 {
		n = min(n, fdLimit/4)
	}
	return n
}

// maxConnections returns the client connection limit; 0 means unlimited.
func maxConnections(fdLimit int, l config.Lookup) int {
	n := zeroIfUnlimited(config.MaxConnections.In(l))
	if fdLimit <= 0 {
		return n
	}
	if left := fdLimit - fdLimit/4 - maxLogFiles(fdLimit, l); n == 0 || left < n {
		return left
	}
	return n
}
