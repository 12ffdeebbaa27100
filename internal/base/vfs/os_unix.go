//go:build unix

package vfs

import (
	"errors"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

var hostFS FS = osFS{}

// MaxFiles returns the process's file descriptor limit, or 0 if unknown.
func MaxFiles() int {
	var limit unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_NOFILE, &limit) != nil {
		return 0
	}
	return int(min(uint64(limit.Cur), 1<<30))
}

func syncDir(name string) error {
	d, err := os.Open(name)
	if err != nil {
		return err
	}
	if err := fsync(d); err != nil {
		d.Close()
		return err
	}
	return d.Close()
}

func statfs(dir string) (st unix.Statfs_t, err error) {
	for {
		if err = unix.Statfs(dir, &st); err != unix.EINTR {
			return st, pathError("statfs", dir, err)
		}
	}
}

func usage(dir string) (total, free int64, err error) {
	st, err := statfs(dir)
	block := blockSize(&st)
	return int64(st.Blocks) * block, int64(st.Bavail) * block, err
}

func inodes(dir string) (total, free int64, err error) {
	st, err := statfs(dir)
	return int64(st.Files), int64(st.Ffree), err
}

func device(dir string) (id uint64, err error) {
	var st unix.Stat_t
	if err := unix.Stat(dir, &st); err != nil {
		return 0, pathError("stat", dir, err)
	}
	return uint64(st.Dev), nil
}

// onDescriptor calls fn with the file's descriptor, retrying on EINTR. The descriptor cannot be closed during the
// call.
func onDescriptor(f *os.File, op string, fn func(fd int) error) error {
	raw, err := f.SyscallConn()
	if err != nil {
		return err
	}
	var opErr error
	err = raw.Control(func(fd uintptr) {
		for {
			opErr = fn(int(fd))
			if opErr != unix.EINTR {
				return
			}
		}
	})
	if err != nil {
		return err
	}
	return pathError(op, f.Name(), opErr)
}

func isPlatformNoSpace(err error) bool { return errors.Is(err, unix.EDQUOT) }

// IsHardLinked reports whether a file has more than one name. It is false for in-memory files. It returns an
// *fs.PathError if the file's link count cannot be read.
func IsHardLinked(f File) (bool, error) {
	fd, ok := f.Fd()
	if !ok {
		return false, nil
	}
	var st unix.Stat_t
	err := unix.Fstat(int(fd), &st)
	return st.Nlink > 1, pathError("stat", f.Name(), err)
}

// IsOwnFile reports whether a file belongs to the process's effective user.
func IsOwnFile(info os.FileInfo) bool {
	st, ok := info.Sys().(*syscall.Stat_t)
	return ok && int(st.Uid) == os.Geteuid()
}
