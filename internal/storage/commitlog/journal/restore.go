package journal

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"

	"golang.org/x/sync/errgroup"
)

// restoreWorkers is the number of files that are examined at once. After a power failure nothing is cached, and a disk serves small
// reads much faster if they are concurrent.
const restoreWorkers = 32

// restoration is what has been done to one file with live entries.
type restoration struct {
	isMissing bool
	bytes     int64 // that the file had lost
}

// restoreFiles restores all files, without syncing them.
func (r *replay) restoreFiles() error {
	names := slices.Sorted(maps.Keys(r.extents))
	paths := make([]string, len(names))
	for i, name := range names {
		if !filepath.IsLocal(name) {
			return fmt.Errorf("%w: it names the file %q", ErrCorrupt, name)
		}
		paths[i] = filepath.Join(r.Dir, name)
	}
	var tasks errgroup.Group
	tasks.SetLimit(restoreWorkers)
	restorations := make([]restoration, len(names))
	for i, name := range names {
		tasks.Go(func() (err error) {
			restorations[i], err = r.restoreFile(paths[i], r.extents[name])
			return err
		})
	}
	if err := tasks.Wait(); err != nil {
		return err
	}
	for i, done := range restorations {
		if done.isMissing {
			r.result.Missing = append(r.result.Missing, names[i])
			continue
		}
		r.result.paths = append(r.result.paths, paths[i])
		if done.bytes > 0 {
			r.result.Files++
			r.result.Bytes += done.bytes
		}
	}
	return nil
}

// restoreFile writes the extents that a file has lost.
func (r *replay) restoreFile(path string, extents []extent) (done restoration, err error) {
	lost, err := r.findLost(path, extents)
	if errors.Is(err, fs.ErrNotExist) {
		return restoration{isMissing: true}, nil
	}
	if err != nil || len(lost) == 0 {
		return done, err
	}
	for _, e := range lost {
		done.bytes += e.size
	}
	return done, r.restore(path, lost)
}

// newBufferFor returns a buffer that can hold each of the extents.
func newBufferFor(extents []extent) []byte {
	return make([]byte, slices.MaxFunc(extents, func(a, b extent) int { return cmp.Compare(a.size, b.size) }).size)
}

// findLost returns the extents that a file lacks. It omits those that follow a gap at the file's end: they wait for a write that was
// not in the journal and never became durable.
func (r *replay) findLost(path string, extents []extent) (lost []extent, err error) {
	file, err := r.FS.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	size, err := file.Size()
	if err != nil {
		return nil, err
	}
	buf := newBufferFor(extents)
	for _, e := range extents {
		if e.position > size {
			break
		}
		n, err := file.ReadAt(buf[:e.size], e.position)
		if err != nil && !errors.Is(err, io.EOF) {
			return nil, err
		}
		if int64(n) < e.size || crc32.Checksum(buf[:n], castagnoli) != e.checksum {
			lost = append(lost, e)
		}
		size = max(size, e.position+e.size)
	}
	return lost, nil
}

// restore copies extents from the journal to their file.
func (r *replay) restore(path string, lost []extent) (err error) {
	file, err := r.OpenWrite(path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	buf := newBufferFor(lost)
	for _, e := range lost {
		rest := buf
		for _, p := range e.pieces {
			if _, err := p.half.file.ReadAt(rest[:p.size], p.position); err != nil {
				return err
			}
			rest = rest[p.size:]
		}
		if _, err := file.WriteAt(buf[:e.size], e.position); err != nil {
			return err
		}
	}
	return nil
}
