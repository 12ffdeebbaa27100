package vfs

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// openFile is os.OpenFile without the attempt to register the file with the poller, which costs four system calls.
func openFile(name string, flag int) (*os.File, error) {
	for {
		fd, err := unix.Open(name, flag|unix.O_CLOEXEC, 0o600)
		if err == nil {
			return os.NewFile(uintptr(fd), name), nil
		}
		if err != unix.EINTR {
			return nil, pathError("open", name, err)
		}
	}
}

// blockSize returns the unit of the block counts in st, in bytes. Bsize is only the preferred transfer size, which is
// far larger on virtiofs.
func blockSize(st *unix.Statfs_t) int64 { return int64(st.Frsize) }

func preallocate(f *os.File, off, n int64) error {
	err := onDescriptor(f, "fallocate", func(fd int) error {
		return unix.Fallocate(fd, unix.FALLOC_FL_KEEP_SIZE, off, n)
	})
	if errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.ENOSYS) {
		return nil
	}
	return err
}

func speculates(dir string) bool {
	var st unix.Statfs_t
	return unix.Statfs(dir, &st) == nil && st.Type == unix.XFS_SUPER_MAGIC
}

// syncAll syncs the file system that holds f. Like fsync, it reports the write errors since f was opened.
//
// It requires Linux 5.17, because syncfs hides data write errors before 5.8 and journal errors before 5.17. It also
// requires ext4 or XFS, because other file systems may delegate the call to something weaker, such as a server. A
// file system that has become read-only syncs nothing and reports no error, so the caller must confirm the sync with
// a later write.
func syncAll(f *os.File) error {
	var st unix.Statfs_t
	if err := onDescriptor(f, "statfs", func(fd int) error { return unix.Fstatfs(fd, &st) }); err != nil {
		return err
	}
	if st.Type != unix.EXT4_SUPER_MAGIC && st.Type != unix.XFS_SUPER_MAGIC || !kernelAtLeast(5, 17) {
		return pathError("syncfs", f.Name(), errors.ErrUnsupported)
	}
	return onDescriptor(f, "syncfs", unix.Syncfs)
}

func kernelAtLeast(major, minor int) bool {
	var name unix.Utsname
	var version [2]int
	if unix.Uname(&name) != nil {
		return false
	}
	n, _ := fmt.Sscanf(unix.ByteSliceToString(name.Release[:]), "%d.%d", &version[0], &version[1])
	return n == 2 && (version[0] > major || version[0] == major && version[1] >= minor)
}

// lockFile takes an open file description lock. Unlike flock, it conflicts with POSIX record locks, which Apache
// Kafka takes on .lock. That keeps Kafka from using the same directory.
func lockFile(f *os.File) error {
	lock := unix.Flock_t{Type: unix.F_WRLCK}
	err := onDescriptor(f, "lock", func(fd int) error {
		return unix.FcntlFlock(uintptr(fd), unix.F_OFD_SETLK, &lock)
	})
	if errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.EACCES) {
		return ErrLocked
	}
	return err
}
