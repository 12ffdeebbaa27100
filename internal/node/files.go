package node

import (
	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/config"
)

// This file divides the file descriptor limit, which is often only 1,024:
//
//   - Cached log files get at most a quarter.
//   - Another quarter is a reserve, so that client connections cannot cut the broker off from its disks and from other brokers.
//     Unauthenticated peers get at most 1/8 of the limit, replica fetchers 1/16 and flushes 1/32. The last 1/32 is for checkpoints,
//     the metadata log and the other connections between nodes.
//   - Clients get the rest.
//
// A limit of 0 is unknown, and bounds nothing.

// maxLogFiles returns the number of log files that may be kept open.
func maxLogFiles(fdLimit int, l config.Lookup) int {
	n := config.LogMaxOpenFiles.In(l)
	if fdLimit > 0 {
		n = min(n, fdLimit/4)
	}
	return n
}

// ReserveDescriptors prepares the process for as many open log files as the configuration allows, which shortens a start with many
// partitions. It blocks for some milliseconds, and may run beside the start.
func ReserveDescriptors(static config.Map) {
	vfs.ReserveDescriptors(min(maxLogFiles(vfs.MaxFiles(), static), maxReservedDescriptors))
}

// maxReservedDescriptors bounds the kernel's memory for descriptors that may never be used, which is 8 bytes for each.
const maxReservedDescriptors = 1 << 16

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

// fetchDescriptors returns the number of descriptors for the connections of replica fetchers, from and to this broker; 0 means unlimited.
func fetchDescriptors(fdLimit int) int { return shareOfDescriptors(fdLimit, 16) }

// flushDescriptors returns the number of descriptors for the concurrent flushes of all log dirs; 0 means unlimited.
func flushDescriptors(fdLimit int) int { return shareOfDescriptors(fdLimit, 32) }

func shareOfDescriptors(fdLimit, divisor int) int {
	if fdLimit <= 0 {
		return 0
	}
	return max(fdLimit/divisor, 1)
}
