package vfs

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

// TestCreateFailsIfPathExists checks that CreateNew and Mkdir fail if the name exists, even as a dangling symlink.
func TestCreateFailsIfPathExists(t *testing.T) {
	for name, fsys := range map[string]FS{"os": OS(), "mem": NewMem(), "fault": NewFault(NewMem(),
		func(Op) error {
			return nil
		})} {
		t.Run(name, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "d")
			ok(t, fsys.MkdirAll(filepath.Dir(dir)))
			ok(t, fsys.Mkdir(dir))
			f, err := fsys.CreateNew(filepath.Join(dir, "f"))
			ok(t, err)
			_, err = f.WriteAt([]byte("mine"), 0)
			ok(t, err)
			ok(t, f.Close())
			taken := []string{dir, filepath.Join(dir, "f")}
			if name == "os" {
				ok(t, os.Symlink(filepath.Join(dir, "absent"), filepath.Join(dir, "link")))
				taken = append(taken, filepath.Join(dir, "link"))
			}
			for _, n := range taken {
				if _, err := fsys.CreateNew(n); !errors.Is(err, fs.ErrExist) {
					t.Errorf("CreateNew over existing %s: got %v, want ErrExist", n, err)
				}
				if err := fsys.Mkdir(n); !errors.Is(err, fs.ErrExist) {
					t.Errorf("Mkdir over existing %s: got %v, want ErrExist", n, err)
				}
			}
			if b, err := ReadFile(fsys, filepath.Join(dir, "f")); err != nil ||
				string(b) != "mine" {
				t.Errorf("existing file: got %q, %v, want it unchanged", b, err)
			}
			if err := fsys.Mkdir(filepath.Join(dir, "no", "parent")); !errors.Is(err,
				fs.ErrNotExist) {
				t.Errorf("Mkdir without a parent: got %v, want ErrNotExist", err)
			}
		})
	}
}

// TestOSLinks checks that a symlink to a directory is listed as a directory and resolves to its target.
func TestOSLinks(t *testing.T) {
	dir, err := filepath.EvalSymlinks(t.TempDir())
	ok(t, err)
	ok(t, os.Mkdir(filepath.Join(dir, "real"), 0o755))
	ok(t, os.Symlink(filepath.Join(dir, "real"), filepath.Join(dir, "link")))
	ok(t, os.Symlink(filepath.Join(dir, "absent"), filepath.Join(dir, "nowhere")))
	entries, err := OS().ReadDir(dir)
	ok(t, err)
	want := []DirEntry{{"link", true, true}, {"nowhere", false, true}, {"real", true, false}}
	for i, e := range entries {
		if e != want[i] {
			t.Errorf("listed %+v, want %+v", e, want[i])
		}
	}
	if to, err := OS().Resolve(filepath.Join(dir, "link")); err != nil ||
		to != filepath.Join(dir, "real") {
		t.Errorf("symlink resolved to %s, %v, want its target", to, err)
	}
	if _, err := OS().Resolve(filepath.Join(dir, "nowhere")); err == nil {
		t.Error("Resolve succeeded on a dangling symlink")
	}
}
