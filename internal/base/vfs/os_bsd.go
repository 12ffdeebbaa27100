//go:build unix && !linux

package vfs

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// blockSize returns the unit of the block counts in st, in bytes.
func blockSize(st *unix.Statfs_t) int64 { return int64(st.Bsize) }

func fsync(f *os.File) error { return f.Sync() }

// datasync is a full sync: on darwin *os.File.Sync is what flushes the drive's cache.
func datasync(f *os.File) error { return f.Sync() }

func openFile(name string, flag int) (*os.File, error) { return os.OpenFile(name, flag, 0o600) }

func preallocate(*os.File, int64, int64) error { return nil }

func speculates(string) bool { return false }

func syncAll(f *os.File) error { return pathError("syncfs", f.Name(), errors.ErrUnsupported) }

func lockFile(f *os.File) error {
	err := onDescriptor(f, "lock", func(fd int) error {
		return unix.Flock(fd, unix.LOCK_EX|unix.LOCK_NB)
	})
	if errors.Is(err, unix.EWOULDBLOCK) {
		return ErrLocked
	}
	return err
}
