package vfs

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/windows"
)

var hostFS FS = newReopeningFS(windowsFS{})

// windowsFS waits for other processes, such as virus scanners, that briefly hold a file open.
type windowsFS struct{ osFS }

const (
	sharingTimeout       = 2 * time.Second
	sharingRetryInterval = 10 * time.Millisecond
)

func retryWhileShared(op func() error) error {
	deadline := time.Now().Add(sharingTimeout)
	for {
		err := op()
		isShared := errors.Is(err, windows.ERROR_SHARING_VIOLATION) || errors.Is(err, windows.ERROR_ACCESS_DENIED)
		if !isShared || time.Now().After(deadline) {
			return err
		}
		time.Sleep(sharingRetryInterval)
	}
}

func (windowsFS) Rename(oldName, newName string) error {
	return retryWhileShared(func() error { return os.Rename(oldName, newName) })
}

func (windowsFS) Remove(name string) error {
	return retryWhileShared(func() error { return os.Remove(name) })
}

// RemoveAll retries each file. It also avoids the system call of os.RemoveAll, which Wine lacks.
func (w windowsFS) RemoveAll(name string) error {
	info, err := os.Lstat(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil && info.IsDir() {
		var entries []os.DirEntry
		entries, err = os.ReadDir(name)
		for _, e := range entries {
			err = errors.Join(err, w.RemoveAll(filepath.Join(name, e.Name())))
		}
	}
	if err != nil {
		return err
	}
	return w.Remove(name)
}

func fsync(f *os.File) error { return f.Sync() }

func datasync(f *os.File) error { return f.Sync() }

func openFile(name string, flag int) (f *os.File, err error) {
	err = retryWhileShared(func() error {
		if flag == os.O_RDONLY {
			f, err = openShared(name)
		} else {
			f, err = os.OpenFile(name, flag, 0o600)
		}
		return err
	})
	return f, err
}

// openShared is like os.Open, but lets other processes rename and remove the file. Otherwise a tool that reads a
// segment would make the broker's retention fail.
func openShared(name string) (*os.File, error) {
	path, err := windows.UTF16PtrFromString(name)
	if err != nil {
		return nil, pathError("open", name, err)
	}
	const share = windows.FILE_SHARE_READ | windows.FILE_SHARE_WRITE | windows.FILE_SHARE_DELETE
	handle, err := windows.CreateFile(path, windows.GENERIC_READ, share, nil, windows.OPEN_EXISTING,
		windows.FILE_FLAG_BACKUP_SEMANTICS, 0)
	if err != nil {
		return nil, pathError("open", name, err)
	}
	return os.NewFile(uintptr(handle), name), nil
}

func preallocate(*os.File, int64, int64) error { return nil }

func speculates(string) bool { return false }

func syncAll(f *os.File) error { return pathError("syncfs", f.Name(), errors.ErrUnsupported) }

// MaxFiles returns 0, because Windows has no practical limit.
func MaxFiles() int { return 0 }

// syncDir only checks that the directory exists. NTFS journals directory changes, and a directory handle cannot be
// flushed.
func syncDir(name string) error {
	_, err := os.Stat(name)
	return err
}

func lockFile(f *os.File) error {
	const flags = windows.LOCKFILE_EXCLUSIVE_LOCK | windows.LOCKFILE_FAIL_IMMEDIATELY
	var at windows.Overlapped
	err := windows.LockFileEx(windows.Handle(f.Fd()), flags, 0, 1, 0, &at)
	if errors.Is(err, windows.ERROR_LOCK_VIOLATION) {
		return ErrLocked
	}
	return err
}

func usage(dir string) (total, free int64, err error) {
	p, err := windows.UTF16PtrFromString(dir)
	if err != nil {
		return 0, 0, pathError("usage", dir, err)
	}
	var mine, all, unused uint64
	if err := windows.GetDiskFreeSpaceEx(p, &mine, &all, &unused); err != nil {
		return 0, 0, pathError("usage", dir, err)
	}
	return int64(all), int64(mine), nil
}

func inodes(string) (total, free int64, err error) { return 0, 0, nil }

func device(dir string) (id uint64, err error) {
	name, err := windows.UTF16PtrFromString(dir)
	if err != nil {
		return 0, pathError("device", dir, err)
	}
	var volume [windows.MAX_PATH + 1]uint16
	if err := windows.GetVolumePathName(name, &volume[0], uint32(len(volume))); err != nil {
		return 0, pathError("device", dir, err)
	}
	var serial uint32
	if err := windows.GetVolumeInformation(&volume[0], nil, 0, &serial, nil, nil, nil, 0); err != nil {
		return 0, pathError("device", dir, err)
	}
	return uint64(serial), nil
}

func isPlatformNoSpace(err error) bool {
	return errors.Is(err, windows.ERROR_DISK_FULL) || errors.Is(err, windows.ERROR_HANDLE_DISK_FULL)
}

// IsHardLinked reports whether a file has more than one name. It is false for in-memory files. It returns an
// *fs.PathError if the file's link count cannot be read.
func IsHardLinked(f File) (bool, error) {
	fd, ok := f.Fd()
	if !ok {
		return false, nil
	}
	var info windows.ByHandleFileInformation
	err := windows.GetFileInformationByHandle(windows.Handle(fd), &info)
	return info.NumberOfLinks > 1, pathError("stat", f.Name(), err)
}

// IsOwnFile reports whether a file belongs to the process's effective user. It is always true on Windows.
func IsOwnFile(os.FileInfo) bool { return true }
