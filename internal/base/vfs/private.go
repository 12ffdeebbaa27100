package vfs

import (
	"errors"
	"io/fs"
	"path/filepath"
)

// RestrictTree calls Restrict on a directory and everything in it, without following links inside it. It continues
// after a failure, and returns all errors joined. An entry that is removed meanwhile is not an error.
func RestrictTree(fsys FS, dir string) error {
	failure := fsys.Restrict(dir)
	entries, err := fsys.ReadDir(dir)
	failure = errors.Join(failure, err)
	for _, e := range entries {
		switch name := filepath.Join(dir, e.Name); {
		case e.Link:
			continue
		case e.IsDir:
			err = RestrictTree(fsys, name)
		default:
			err = fsys.Restrict(name)
		}
		if !errors.Is(err, fs.ErrNotExist) {
			failure = errors.Join(failure, err)
		}
	}
	return failure
}

// Private returns a file system that restricts the files it opens for writing, before any data is written. It ignores
// a failure to do so, because some file systems have no permissions; RestrictTree reports it.
func Private(fsys FS) FS { return privateFS{fsys} }

type privateFS struct{ FS }

func (p privateFS) Create(name string) (File, error)    { return p.open(name, p.FS.Create) }
func (p privateFS) CreateNew(name string) (File, error) { return p.open(name, p.FS.CreateNew) }
func (p privateFS) OpenWrite(name string) (File, error) { return p.open(name, p.FS.OpenWrite) }

func (p privateFS) open(name string, open func(string) (File, error)) (File, error) {
	f, err := open(name)
	if err == nil {
		_ = p.Restrict(name)
	}
	return f, err
}
