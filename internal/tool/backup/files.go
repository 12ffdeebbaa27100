package backup

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"os"
	"slices"
	"sync"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// workers is the number of files that are copied concurrently, which overlaps their fsyncs.
const workers = 8

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// eachFile calls f concurrently for the paths that are not directories, until it fails or ctx ends. It returns the
// first error, or the cause of ctx.
func eachFile(ctx context.Context, files map[string]File, f func(ctx context.Context, path string, file File) error,
) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	paths := make(chan string)
	var wg sync.WaitGroup
	for range workers {
		wg.Go(func() {
			for path := range paths {
				if err := f(ctx, path, files[path]); err != nil {
					cancel(err)
				}
			}
		})
	}
	for _, path := range slices.Sorted(maps.Keys(files)) {
		if !files[path].Mode.IsDir() && ctx.Err() == nil {
			paths <- path
		}
	}
	close(paths)
	wg.Wait()
	return context.Cause(ctx)
}

// eachDir calls f for the paths that are directories, parents first.
func eachDir(files map[string]File, f func(path string, dir File) error) error {
	for _, path := range slices.Sorted(maps.Keys(files)) {
		if files[path].Mode.IsDir() {
			if err := f(path, files[path]); err != nil {
				return err
			}
		}
	}
	return nil
}

// readFile writes a file's contents to w, and returns their size and checksum.
func readFile(ctx context.Context, w io.Writer, name string, p *Progress) (size int64, crc uint32, err error) {
	f, err := os.Open(name)
	if err != nil {
		return 0, 0, err
	}
	defer f.Close()
	const chunk = 4 << 20 // bytes between two checks of ctx and updates of p
	sum := crc32.New(castagnoli)
	for err == nil {
		var n int64
		if err = ctx.Err(); err == nil {
			n, err = io.CopyN(io.MultiWriter(w, sum), f, chunk)
		}
		size += n
		p.Done.Add(n)
	}
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return size, sum.Sum32(), err
}

// copyFile copies a file and syncs the copy, which gets the mode and modification time of like. It returns like with
// the size and checksum of the bytes copied.
func copyFile(ctx context.Context, to, from string, like File, p *Progress) (File, error) {
	f, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, like.Mode.Perm()|0o600)
	if err != nil {
		return like, err
	}
	if like.Size, like.CRC32C, err = readFile(ctx, f, from, p); err == nil {
		err = errors.Join(os.Chtimes(to, like.Modified, like.Modified), f.Sync())
	}
	return like, errors.Join(err, f.Close())
}

// check returns an error unless a file of a backup has the size and checksum that the manifest lists.
func (f *File) check(name string, size int64, crc uint32) error {
	if size != f.Size || crc != f.CRC32C {
		return fmt.Errorf("%s is corrupt: its size or checksum differs from the manifest", name)
	}
	return nil
}

// lockDirs takes the locks that a running node holds on its directories, so that it cannot start until unlock is
// called.
func (l *Layout) lockDirs() (unlock func(), err error) {
	var locks []vfs.Lock
	unlock = func() {
		for _, lock := range locks {
			_ = lock.Close() // process exit releases the lock anyway
		}
	}
	for _, dir := range l.Dirs {
		lock, err := commitlog.LockDir(vfs.OS(), dir)
		if errors.Is(err, vfs.ErrLocked) {
			err = fmt.Errorf("%s is in use: stop the node first", dir)
		}
		if err != nil {
			unlock()
			return nil, err
		}
		locks = append(locks, lock)
	}
	return unlock, nil
}

// checkOutside returns an error if a backup's directory and a node's directory contain one another.
func (l *Layout) checkOutside(backup string) error {
	for _, dir := range l.Dirs {
		if vfs.Overlap(dir, backup) {
			return fmt.Errorf("the backup %s and the node's directory %s overlap", backup, dir)
		}
	}
	return nil
}

// listData returns the names in a directory that are part of a node's data.
func listData(dir string) (names []string, err error) {
	entries, err := vfs.ReadOSDir(dir)
	for _, e := range entries {
		if e.Name() != ".lock" {
			names = append(names, e.Name())
		}
	}
	return names, err
}
