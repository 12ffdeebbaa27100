package vfs

import (
	"bytes"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"testing"
)

func TestWriteAtomicReplacesContents(t *testing.T) {
	name := filepath.Join(t.TempDir(), "meta.properties")
	for _, want := range []string{"version=1\n", "v=2"} {
		if err := WriteAtomic(OS(), name, []byte(want)); err != nil {
			t.Fatal(err)
		}
		got, err := ReadFile(OS(), name)
		if err != nil || string(got) != want {
			t.Fatalf("read %q, %v; want %q", got, err, want)
		}
	}
	entries, err := OS().ReadDir(filepath.Dir(name))
	if err != nil || len(entries) != 1 {
		t.Fatalf("directory holds %v, %v; want the one file", entries, err)
	}
}

func TestOSLockIsExclusive(t *testing.T) {
	name := filepath.Join(t.TempDir(), ".lock")
	held, err := OS().Lock(name)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := OS().Lock(name); !errors.Is(err, ErrLocked) {
		t.Fatalf("second lock: %v, want ErrLocked", err)
	}
	held.Close()
	again, err := OS().Lock(name)
	if err != nil {
		t.Fatalf("lock after release: %v", err)
	}
	again.Close()
}

// TestOSSyncAll checks that SyncAll succeeds or is unsupported. A test cannot observe its effect on the disk.
func TestOSSyncAll(t *testing.T) {
	held, err := OS().Lock(filepath.Join(t.TempDir(), ".lock"))
	if err != nil {
		t.Fatal(err)
	}
	defer held.Close()
	if err := held.SyncAll(); err != nil && !errors.Is(err, errors.ErrUnsupported) {
		t.Fatal(err)
	}
}

func TestOSPreallocateKeepsLength(t *testing.T) {
	f, err := OS().Create(filepath.Join(t.TempDir(), "00000000000000000000.log"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := f.Preallocate(0, 1<<20); err != nil {
		t.Fatal(err)
	}
	if n, err := f.Size(); err != nil || n != 0 {
		t.Fatalf("size after Preallocate %d, %v; want 0", n, err)
	}
	want := bytes.Repeat([]byte("x"), 5000)
	if _, err := f.WriteAt(want, 0); err != nil {
		t.Fatal(err)
	}
	if err := f.Datasync(); err != nil {
		t.Fatal(err)
	}
	if n, _ := f.Size(); n != int64(len(want)) {
		t.Fatalf("size after write %d, want %d", n, len(want))
	}
}

func TestOSMissingFile(t *testing.T) {
	dir := t.TempDir()
	if _, err := OS().Open(filepath.Join(dir, "absent")); !errors.Is(err, fs.ErrNotExist) {
		t.Fatalf("open: %v, want ErrNotExist", err)
	}
	if err := OS().RemoveAll(filepath.Join(dir, "absent")); err != nil {
		t.Fatal(err)
	}
	one, err := OS().Device(dir)
	other, oerr := OS().Device(filepath.Join(dir, ".."))
	if err != nil || oerr != nil || one != other {
		t.Errorf("directories of one file system: got devices %d, %v and %d, %v, want the same device", one, err, other, oerr)
	}
	total, free, err := OS().Usage(dir)
	if err != nil || total <= 0 || free <= 0 || free > total {
		t.Fatalf("usage %d, %d, %v", total, free, err)
	}
}

func TestReadDirOmitsSystemFilesButNoPartition(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{
		".DS_Store", "._1.wal", "1.wal", "Thumbs.db", "__MACOSX/._a", ".Trash-1000/files/a",
		".Trash-0/partition.metadata", "._topic-0/partition.metadata",
	} {
		path := filepath.Join(dir, name)
		if err := errors.Join(OS().MkdirAll(filepath.Dir(path)), WriteAtomic(OS(), path, nil)); err != nil {
			t.Fatal(err)
		}
	}
	want := []DirEntry{{Name: ".Trash-0", IsDir: true}, {Name: "._topic-0", IsDir: true}, {Name: "1.wal"}}
	if got, err := OS().ReadDir(dir); err != nil || !slices.Equal(got, want) {
		t.Errorf("ReadDir returned %v, %v; want %v", got, err, want)
	}
}
