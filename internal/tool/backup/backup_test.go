package backup_test

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
	"github.com/travisjeffery/jocko/internal/tool/backup"
	"github.com/travisjeffery/jocko/jockotest"
)

func layoutIn(root string) backup.Layout {
	return backup.Layout{Dirs: []string{filepath.Join(root, "a"), filepath.Join(root, "b"), filepath.Join(root, "meta")}, Metadata: 2}
}

// stoppedNode returns the directories of a node that has two log directories and a separate metadata directory.
func stoppedNode(t *testing.T) (root string, l backup.Layout) {
	root = t.TempDir()
	l = layoutIn(root)
	jockotest.Start(t, jockotest.Dir(l.Dirs[0]+","+l.Dirs[1]), jockotest.Config("metadata.log.dir", l.Dirs[2])).Stop()
	return root, l
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Fatalf("got error %v, want %q", err, text)
	}
}

// write writes a file that was last modified at the given time.
func write(t *testing.T, name, text string, modified time.Time) {
	t.Helper()
	must(t, errors.Join(os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name, []byte(text), 0o644), os.Chtimes(name, modified, modified)))
}

// snapshot describes a tree: the modes, and the contents and modification times of its files.
func snapshot(t *testing.T, root string) map[string]string {
	tree := make(map[string]string)
	must(t, filepath.Walk(root, func(name string, info fs.FileInfo, err error) error {
		if err != nil || name == root {
			return err
		}
		text := info.Mode().String()
		if b, err := os.ReadFile(name); err == nil && info.Name() != ".lock" {
			text += info.ModTime().String() + string(b)
		}
		tree[strings.TrimPrefix(name, root)] = text
		return nil
	}))
	return tree
}

// TestPreparedBackup changes files between Prepare and Create. The restored tree must equal the final one.
func TestPreparedBackup(t *testing.T) {
	root, node := stoppedNode(t)
	dest, old, now := t.TempDir(), time.Now().Add(-time.Hour), time.Now().Add(time.Hour)
	in := func(name string) string { return filepath.Join(node.Dirs[1], name) }
	write(t, in("t-0/sealed"), strings.Repeat("x", 1<<20), old)
	write(t, in("t-0/rewritten"), "before", old)
	write(t, in("t-0/racy"), "before", now)
	write(t, in("deleted-0/segment"), "before", old)
	_, err := backup.Prepare(t.Context(), node, dest, new(backup.Progress))
	must(t, err)
	_, err = backup.Read(dest)
	wantError(t, err, "is incomplete")

	write(t, in("t-0/rewritten"), "after!", old.Add(time.Second))
	write(t, in("t-0/racy"), "after!", now) // within the resolution of the file system's clock
	write(t, in("new-0/segment"), "after", now)
	must(t, os.RemoveAll(in("deleted-0")))
	var p backup.Progress
	_, err = backup.Create(t.Context(), node, dest, &p)
	must(t, err)
	if p.Done.Load() >= 1<<20 {
		t.Errorf("copied %d bytes, which includes the unchanged file", p.Done.Load())
	}
	if _, err := os.Stat(filepath.Join(dest, "1", "deleted-0")); err == nil {
		t.Error("the backup keeps a deleted directory")
	}
	m, err := backup.Read(dest)
	must(t, err)
	target := t.TempDir()
	must(t, m.Restore(t.Context(), dest, layoutIn(target), &p))
	for _, dir := range []string{"a", "b", "meta", "meta/__raft"} {
		dir = filepath.Join(target, dir)
		if g, err := commitlog.ReadGeneration(vfs.OS(), dir); err != nil || !g.Restored {
			t.Errorf("%s: got generation %+v and error %v, want a restored one", dir, g, err)
		}
		must(t, os.Remove(filepath.Join(dir, commitlog.GenerationFile)))
	}
	if got, want := snapshot(t, target), snapshot(t, root); !maps.Equal(got, want) {
		t.Errorf("restored %d files that differ from the %d original ones", len(got), len(want))
	}
}

func TestCreateRejects(t *testing.T) {
	root, node := stoppedNode(t)
	create := func(ctx context.Context, node backup.Layout, dest string) error {
		_, err := backup.Create(ctx, node, dest, new(backup.Progress))
		return err
	}
	dest, other := t.TempDir(), t.TempDir()
	write(t, filepath.Join(other, "notes"), "", time.Now())
	wantError(t, create(t.Context(), node, other), "is not empty")
	wantError(t, create(t.Context(), node, filepath.Join(node.Dirs[0], "backup")), "overlap")
	wantError(t, create(t.Context(), node, root), "overlap")
	wantError(t, create(t.Context(), backup.Layout{Dirs: []string{other}}, dest), "not a directory of a Jocko node")
	wantError(t, create(t.Context(), backup.Layout{Dirs: node.Dirs[:2]}, dest), "no metadata log")
	wantError(t, create(t.Context(), backup.Layout{Dirs: []string{node.Dirs[0], node.Dirs[2]}, Metadata: 1}, dest), "log directories")

	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	wantError(t, create(canceled, node, dest), "canceled")
	_, stranger := stoppedNode(t)
	wantError(t, create(t.Context(), stranger, dest), "another node")
	must(t, create(t.Context(), node, dest))
	wantError(t, create(t.Context(), node, dest), "never overwritten")
}

// TestCorruptBackup checks that a node does not start from a failed restore, and that the restore can be repeated.
func TestCorruptBackup(t *testing.T) {
	_, node := stoppedNode(t)
	dest, target, p := t.TempDir(), layoutIn(t.TempDir()), new(backup.Progress)
	write(t, filepath.Join(node.Dirs[0], "t-0", "segment"), "good", time.Now())
	m, err := backup.Create(t.Context(), node, dest, p)
	must(t, err)
	must(t, m.Verify(t.Context(), dest, p))
	wantError(t, m.Restore(t.Context(), dest, node, p), "is not empty")
	wantError(t, m.Restore(t.Context(), dest, backup.Layout{Dirs: target.Dirs[:1]}, p), "the same number")

	write(t, filepath.Join(dest, "0", "t-0", "segment"), "gooD", time.Now())
	wantError(t, m.Verify(t.Context(), dest, p), "segment is corrupt")
	wantError(t, m.Restore(t.Context(), dest, target, p), "segment is corrupt")
	for _, dir := range target.Dirs {
		_, err = commitlog.InspectDir(vfs.OS(), dir)
		wantError(t, err, "jocko offline-backup restore")
	}
	write(t, filepath.Join(dest, "0", "t-0", "segment"), "good", time.Now())
	must(t, m.Restore(t.Context(), dest, target, p))
	_, err = commitlog.InspectDir(vfs.OS(), target.Dirs[0])
	must(t, err)
}

func TestManifestCannotEscape(t *testing.T) {
	for _, path := range []string{"0/../../x", "/etc/passwd", "1/x", "x"} {
		dest := t.TempDir()
		write(t, filepath.Join(dest, "backup.json"), `{"complete":true,"dirs":["/d"],"files":{"`+path+`":{}}}`, time.Now())
		_, err := backup.Read(dest)
		wantError(t, err, "invalid path")
	}
}

// TestRestoreInterruptedBetweenMarkers also checks that a missing directory is created with its recorded mode.
func TestRestoreInterruptedBetweenMarkers(t *testing.T) {
	_, node := stoppedNode(t)
	dest, target, p := t.TempDir(), layoutIn(t.TempDir()), new(backup.Progress)
	must(t, os.Chmod(node.Dirs[1], 0o700))
	m, err := backup.Create(t.Context(), node, dest, p)
	must(t, err)
	must(t, m.Restore(t.Context(), dest, target, p))
	if info, err := os.Stat(target.Dirs[1]); err != nil || info.Mode().Perm() != 0o700 {
		t.Fatalf("got %v and error %v, want mode 0700", info, err)
	}
	must(t, backup.RestoreFiles(m, t.Context(), dest, target, p))
	must(t, os.Remove(filepath.Join(target.Dirs[0], commitlog.RestoreMarker)))
	must(t, m.Restore(t.Context(), dest, target, p))
	for _, dir := range target.Dirs {
		_, err = commitlog.InspectDir(vfs.OS(), dir)
		must(t, err)
	}
	wantError(t, m.Restore(t.Context(), dest, target, p), "is not empty")
}

func TestBackupNamesMissingLogs(t *testing.T) {
	node := backup.Layout{Dirs: []string{t.TempDir()}}
	b := jockotest.Start(t, jockotest.Dir(node.Dirs[0]))
	b.CreateTopic("orders", 2)
	b.Stop()
	must(t, os.RemoveAll(filepath.Join(node.Dirs[0], "orders-1")))
	dest := t.TempDir()
	_, err := backup.Create(t.Context(), node, dest, new(backup.Progress))
	must(t, err)
	m, err := backup.Read(dest)
	must(t, err)
	if got := strings.Join(m.MissingLogs, " "); got != "orders-1" {
		t.Errorf("got the missing logs %q, want orders-1", got)
	}
}
