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

// clientDescriptors returns the number of descriptors that client connections may use; 0 means unlimited.
func clientDescriptors(fdLimit int, l config.Lookup) int {
	if fdLimit <= 0 {
		return 0
	}
	return fdLimit - fdLimit/4 - maxLogFiles(fdLimit, l)
}

// unauthenticatedPeers returns the limit on unauthenticated connections of the cluster, Serf or admin listener: at most
// the given number, and little enough that a flood on all three leaves half of the reserve.
func unauthenticatedPeers(fdLimit, most int) int {
	if fdLimit <= 0 {
		return most
	}
	return min(most, max(fdLimit/24, 1))
}
