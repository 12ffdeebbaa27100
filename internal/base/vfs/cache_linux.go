package vfs

import (
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// IsCached reports whether the bytes [from, to) of f are all in the page cache. It returns false if the system cannot
// tell, which requires Linux 6.5.
func IsCached(f File, from, to int64) bool {
	if from >= to {
		return true
	}
	fd, ok := f.Fd()
	if !ok {
		return false
	}
	var stat unix.Cachestat_t
	err := unix.Cachestat(uint(fd), &unix.CachestatRange{Off: uint64(from), Len: uint64(to - from)}, &stat, 0)
	pageSize := int64(os.Getpagesize())
	return err == nil && int64(stat.Cache) == (to-1)/pageSize-from/pageSize+1
}

// IsUnmodifiedSince reports whether no process has written to f after t, by the system clock and within its resolution.
// It returns false if the system cannot tell.
func IsUnmodifiedSince(f File, t time.Time) bool {
	fd, ok := f.Fd()
	if !ok {
		return false
	}
	var stat unix.Stat_t
	err := unix.Fstat(int(fd), &stat)
	return err == nil && !time.Unix(stat.Ctim.Unix()).After(t) // unlike the modification time, it cannot be set back
}

// StartWriteback starts writing the bytes [from, to) of f to the device, and blocks only while its queue is full. It
// makes nothing durable, and leaves write errors to the next File.Sync.
func StartWriteback(f File, from, to int64) {
	if fd, ok := f.Fd(); ok && from < to {
		// The flags that wait would consume the error that fsync must report.
		_ = unix.SyncFileRange(int(fd), from, to-from, unix.SYNC_FILE_RANGE_WRITE)
	}
}

// Evict removes the bytes [from, to) of f from the page cache, except those that are not yet written to the device.
func Evict(f File, from, to int64) {
	if fd, ok := f.Fd(); ok && from < to {
		_ = unix.Fadvise(int(fd), from, to-from, unix.FADV_DONTNEED) // only advice
	}
}
