package vfs

import (
	"errors"
	"io/fs"
	"path/filepath"
	"strings"
	"testing"
)

// exclusiveFS applies the rules of Windows on any system: an open file and the directories above it keep their names,
// and only a writable file can be synced.
type exclusiveFS struct {
	FS
	open map[*exclusiveFile]bool // whether it is writable
}

type exclusiveFile struct {
	File
	fs exclusiveFS
}

func (e exclusiveFS) Open(name string) (File, error)      { return e.track(name, e.FS.Open, false) }
func (e exclusiveFS) OpenWrite(name string) (File, error) { return e.track(name, e.FS.OpenWrite, true) }

func (e exclusiveFS) track(name string, open func(string) (File, error), writable bool) (File, error) {
	opened, err := open(name)
	if err != nil {
		return nil, err
	}
	f := &exclusiveFile{opened, e}
	e.open[f] = writable
	return f, nil
}

func (e exclusiveFS) checkClosed(name string) error {
	for f := range e.open {
		if f.Name() == name || strings.HasPrefix(f.Name(), name+string(filepath.Separator)) {
			return pathError("change", f.Name(), fs.ErrPermission)
		}
	}
	return nil
}

func (e exclusiveFS) Rename(from, to string) error {
	return errors.Join(e.checkClosed(from), e.checkClosed(to), e.FS.Rename(from, to))
}

func (e exclusiveFS) Remove(name string) error {
	return errors.Join(e.checkClosed(name), e.FS.Remove(name))
}

func (e exclusiveFS) RemoveAll(name string) error {
	return errors.Join(e.checkClosed(name), e.FS.RemoveAll(name))
}

func (f *exclusiveFile) Sync() error {
	if !f.fs.open[f] {
		return fs.ErrPermission
	}
	return f.File.Sync()
}

func (f *exclusiveFile) Close() error {
	delete(f.fs.open, f)
	return f.File.Close()
}

func TestOpenFileSurvivesChangesToItsName(t *testing.T) {
	for name, c := range map[string]struct {
		change func(FS) error
		want   string // the paths that remain, with their contents
	}{
		"rename":           {func(f FS) error { return f.Rename("d/a", "d/c") }, "d/b=B d/c=A+"},
		"rename directory": {func(f FS) error { return f.Rename("d", "e") }, "e/a=A+ e/b=B"},
		"replace":          {func(f FS) error { return f.Rename("d/b", "d/a") }, "d/a=B"},
		"remove":           {func(f FS) error { return f.Remove("d/a") }, "d/b=B"},
	} {
		t.Run(name, func(t *testing.T) {
			check := func(errs ...error) {
				t.Helper()
				if err := errors.Join(errs...); err != nil {
					t.Fatal(err)
				}
			}
			dir := t.TempDir()
			t.Cleanup(func() { _ = OS().RemoveAll(dir) }) // TempDir's own removal fails under Wine
			t.Chdir(dir)
			fsys := newReopeningFS(exclusiveFS{OS(), make(map[*exclusiveFile]bool)})
			check(fsys.Mkdir("d"), WriteAtomic(fsys, "d/a", []byte("A")), WriteAtomic(fsys, "d/b", []byte("B")))
			reader, err := fsys.Open("d/a")
			check(err)
			writer, err := fsys.OpenWrite("d/a")
			check(err)

			check(c.change(fsys))
			_, err = writer.WriteAt([]byte("+"), 1)
			check(err, writer.Close())
			read := make([]byte, 2)
			_, err = reader.ReadAt(read, 0)
			check(err, reader.Sync(), reader.Close())

			remaining, err := filepath.Glob("*/*")
			check(err)
			for i, path := range remaining {
				contents, err := ReadFile(fsys, path)
				check(err)
				remaining[i] = filepath.ToSlash(path) + "=" + string(contents)
			}
			if got := strings.Join(remaining, " "); got != c.want || string(read) != "A+" {
				t.Errorf("read %q and found %q; want A+ and %q", read, got, c.want)
			}

			_, err = fsys.OpenWrite(filepath.Join(c.want[:1], "open"))
			check(err, fsys.RemoveAll(c.want[:1]))
		})
	}
}
