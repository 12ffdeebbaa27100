package bucket

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"iter"
	"math"
	"path/filepath"

	"github.com/travisjeffery/jocko/internal/base/vfs"
)

// PartialSuffix follows the key of an object that is being written to a directory. List yields those too, so that the remains
// of a crash can be deleted.
const PartialSuffix = ".partial"

// A dirStore keeps each object in a file. A root that disappears is an outage, because it may be a lost mount.
type dirStore struct {
	fs   vfs.FS
	root string
}

func openDir(root string, o Options) (Store, error) {
	if o.Create {
		err := o.FS.Mkdir(root)
		if err == nil {
			err = o.FS.SyncDir(filepath.Dir(root))
		}
		if err != nil && !errors.Is(err, fs.ErrExist) {
			return nil, SettingsError{err}
		}
	}
	return &dirStore{fs: o.FS, root: root}, nil
}

func (d *dirStore) path(key string) string { return filepath.Join(d.root, filepath.FromSlash(key)) }

func (d *dirStore) checkRoot() error {
	_, err := d.fs.Stat(d.root)
	if errors.Is(err, fs.ErrNotExist) {
		return goneError{err}
	}
	return err
}

func (d *dirStore) Put(ctx context.Context, key string, _ int64, open func() io.Reader) error {
	name := d.path(key)
	if err := cmp.Or(context.Cause(ctx), d.makeDir(filepath.Dir(name))); err != nil {
		return err
	}

	err := d.writeFile(name+PartialSuffix, open())
	if err == nil {
		err = d.fs.Rename(name+PartialSuffix, name)
	}
	if err != nil {
		_ = d.fs.Remove(name + PartialSuffix) // the first error matters
		return err
	}
	return d.fs.SyncDir(filepath.Dir(name))
}

// makeDir durably creates a directory and its parents below the root.
func (d *dirStore) makeDir(dir string) error {
	if _, err := d.fs.Stat(dir); !errors.Is(err, fs.ErrNotExist) || dir == d.root {
		return err
	}
	if err := d.makeDir(filepath.Dir(dir)); err != nil {
		return err
	}
	if err := d.fs.Mkdir(dir); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return d.fs.SyncDir(filepath.Dir(dir))
}

func (d *dirStore) writeFile(name string, body io.Reader) error {
	f, err := d.fs.Create(name)
	if err != nil {
		return err
	}
	if _, err = io.Copy(io.NewOffsetWriter(f, 0), body); err == nil {
		err = f.Sync()
	}
	return cmp.Or(err, f.Close())
}

func (d *dirStore) Get(ctx context.Context, key string) (io.ReadCloser, error) {
	return d.GetRange(ctx, key, 0, math.MaxInt64)
}

func (d *dirStore) GetRange(ctx context.Context, key string, position, size int64) (io.ReadCloser, error) {
	if err := context.Cause(ctx); err != nil {
		return nil, err
	}
	f, err := d.fs.Open(d.path(key))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, cmp.Or(d.checkRoot(), ErrNotFound)
	}
	if err != nil {
		return nil, err
	}
	return readCloser{io.NewSectionReader(f, position, size), f}, nil
}

var errListingEnded = errors.New("the caller has ended the listing")

func (d *dirStore) List(ctx context.Context, dir, after string) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		if err := d.walk(ctx, dir, after, yield); err != nil && !errors.Is(err, errListingEnded) {
			yield(Entry{}, err)
		}
	}
}

func (d *dirStore) walk(ctx context.Context, dir, after string, yield func(Entry, error) bool) error {
	entries, err := d.fs.ReadDir(d.path(dir))
	if err != nil {
		return d.ignoreDeleted(err)
	}
	for _, e := range entries {
		switch key := dir + e.Name; {
		case e.IsDir:
			err = d.walk(ctx, key+"/", after, yield)
		case key > after:
			err = d.yieldFile(key, yield)
		}
		if err = cmp.Or(err, context.Cause(ctx)); err != nil {
			return err
		}
	}
	return nil
}

func (d *dirStore) yieldFile(key string, yield func(Entry, error) bool) error {
	info, err := d.fs.Stat(d.path(key))
	if err == nil && !yield(Entry{Key: key, Size: info.Size}, nil) {
		return errListingEnded
	}
	return d.ignoreDeleted(err)
}

func (d *dirStore) ignoreDeleted(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return d.checkRoot()
	}
	return err
}

// Delete also removes the directories that become empty. A concurrent Put into one of them fails, and can be retried.
func (d *dirStore) Delete(ctx context.Context, key string) error {
	if err := context.Cause(ctx); err != nil {
		return err
	}
	if err := d.fs.Remove(d.path(key)); err != nil {
		return d.ignoreDeleted(err)
	}
	dir := filepath.Dir(d.path(key))
	for dir != d.root && d.fs.Remove(dir) == nil {
		dir = filepath.Dir(dir)
	}
	return nil
}

func (*dirStore) Close() {}
