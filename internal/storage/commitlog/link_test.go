package commitlog

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// linkFixture has two log directories and a third disk. The first directory holds a log of ten records with log
// start offset 3.
type linkFixture struct {
	*testing.T
	a, b, disk string
	opt        DirsOptions
	want       []byte
}

func newLinkFixture(t *testing.T) *linkFixture {
	t.Helper()
	root := t.TempDir()
	f := &linkFixture{
		T: t, a: filepath.Join(root, "a"), b: filepath.Join(root, "b"),
		disk: filepath.Join(root, "disk"),
	}
	f.opt = testOptions(f.a, f.b)
	f.opt.Config.FileDeleteDelay = 0
	d := openDirs(t, vfs.OSWithSpareSpace(), f.opt)
	l := createLog(t, d, "t", f.opt.Config)
	for i := range 10 {
		mustAppend(t, l, batch(1, 100, int64(i)))
	}
	l.UpdateHighWatermark(l.End())
	f.ok(l.SetStart(3))
	f.want = readAll(t, l)
	f.ok(d.Close())
	f.ok(os.Mkdir(f.disk, 0o755))
	return f
}

func (f *linkFixture) ok(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

// moveAndLink moves the partition directory to the third disk and leaves a symlink.
func (f *linkFixture) moveAndLink() {
	f.Helper()
	f.ok(os.Rename(f.a+"/t-0", f.disk+"/moved"))
	f.ok(os.Symlink(f.disk+"/moved", f.a+"/t-0"))
}

// openAndCheck opens the directories and checks that the log has its records.
func (f *linkFixture) openAndCheck() (*Dirs, *Log) {
	f.Helper()
	d := openDirs(f, vfs.OSWithSpareSpace(), f.opt)
	l := d.Get(TP{Topic: "t", Partition: 0})
	if l == nil || l.Err() != nil || l.Start() != 3 || !bytes.Equal(readAll(f, l), f.want) {
		f.Fatalf("log is missing, offline or changed: %+v", l)
	}
	return d, l
}

// TestSymlinkedPartitionDir checks that a symlinked partition directory works across restarts, and that its files
// are deleted with the log.
func TestSymlinkedPartitionDir(t *testing.T) {
	f := newLinkFixture(t)
	f.moveAndLink()
	put(t, vfs.OS(), f.disk+"/moved/photo.jpg", "mine")
	d, l := f.openAndCheck()
	b := batch(1, 100, 99)
	if a := mustAppend(t, l, b); a.First != 10 {
		t.Errorf("appended at offset %d, want 10", a.First)
	}
	f.want = append(f.want, b...)
	f.ok(d.Close())
	d, l = f.openAndCheck()
	f.ok(d.Delete(l))
	for _, dir := range d.dirs {
		dir.trash.removeDue(t.Context(), vfs.OS(), d.opt.Logger, time.Now().Add(time.Hour))
	}
	if left := sorted(files(t, vfs.OS(), f.disk)); len(left) != 1 ||
		filepath.Base(left[0]) != "photo.jpg" {
		t.Errorf("files of the deleted log remain: %q", left)
	}
	if got, _ := filepath.Glob(f.a + "/t-0*"); len(got) != 0 {
		t.Errorf("symlink of the deleted log remains: %q", got)
	}
	f.ok(d.Close())
}

// TestMoveSymlinkedPartitionDir checks that moving a symlinked log removes the link and the files it points to.
func TestMoveSymlinkedPartitionDir(t *testing.T) {
	f := newLinkFixture(t)
	f.moveAndLink()
	d, l := f.openAndCheck()
	f.ok(d.Move(l, f.b))
	f.ok(d.nextMove().run(t.Context()))
	d.dirs[0].trash.removeDue(t.Context(), vfs.OS(), d.opt.Logger, time.Now().Add(time.Hour))
	if left := files(t, vfs.OS(), f.disk); len(left) != 0 {
		t.Errorf("files remain in the symlink target: %q", sorted(left))
	}
	f.ok(d.Close())
	_, l = f.openAndCheck()
	if l.Dir() != f.b {
		t.Errorf("log is in the wrong directory %s", l.Dir())
	}
}

// TestDanglingSymlink checks that the partition is offline and not recreated while the link's target is missing or
// not a directory. When the target returns, the records and log start offset are intact.
func TestDanglingSymlink(t *testing.T) {
	for name, put := range map[string]func(f *linkFixture, target string) error{
		"nothing": func(*linkFixture, string) error { return nil },
		"a file": func(_ *linkFixture, target string) error {
			return os.WriteFile(target, []byte("mine"), 0o644)
		},
		"itself": func(f *linkFixture, target string) error {
			return os.Symlink(f.a+"/t-0", target)
		},
		"a log directory": func(f *linkFixture, target string) error {
			return os.Symlink(f.b, target)
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newLinkFixture(t)
			f.moveAndLink()
			f.ok(os.Rename(f.disk+"/moved", f.disk+"/unmounted"))
			f.ok(put(f, f.disk+"/moved"))
			for range 2 {
				d := openDirs(t, vfs.OSWithSpareSpace(), f.opt)
				l := d.Get(TP{Topic: "t", Partition: 0})
				if l == nil || !errors.Is(l.Err(), protocol.ErrKafkaStorageError) ||
					d.dirs[0].Err() != nil {
					t.Fatalf("got log %+v, directory error %v, want an offline log in an online directory", l, d.dirs[0].Err())
				}
				if _, err := d.Create(TP{Topic: "t", Partition: 0}, protocol.UUID{1}, f.opt.Config); err == nil {
					t.Error("Create replaced the offline log, want an error")
				}
				if usage := l.Space().Measure(); usage.Bytes != 0 { // the disk monitor also measures offline logs
					t.Errorf("got usage %+v, want no bytes", usage)
				}
				f.ok(d.Close())
			}
			f.ok(os.RemoveAll(f.disk + "/moved"))
			f.ok(os.Rename(f.disk+"/unmounted", f.disk+"/moved"))
			f.openAndCheck()
		})
	}
}

// TestOfflineLogKeepsItsStart checks that a log with a missing first segment keeps its checkpointed log start
// offset, so that deleted records do not reappear with the segment.
func TestOfflineLogKeepsItsStart(t *testing.T) {
	f := newLinkFixture(t)
	d, l := f.openAndCheck()
	for range 30 { // segments are discovered in random order
		f.ok(l.Roll())
		b := batch(1, 100, 99)
		mustAppend(t, l, b)
		f.want = append(f.want, b...)
	}
	f.ok(d.Close())
	first := f.a + "/t-0/" + offsetFile(0, logSuffix)
	f.ok(os.Rename(first, f.disk+"/unmounted"))
	f.ok(os.Symlink(f.disk+"/moved", first))
	for range 2 {
		d := openDirs(t, vfs.OSWithSpareSpace(), f.opt)
		if l := d.Get(TP{Topic: "t", Partition: 0}); l == nil || l.Err() == nil {
			t.Fatalf("first segment missing: got log %+v, want it offline", l)
		}
		f.ok(d.Close())
	}
	f.ok(os.Rename(f.disk+"/unmounted", f.disk+"/moved"))
	d, _ = f.openAndCheck()
	f.ok(d.Close())
}

// TestPartitionDirLinkedTwice checks that no partition directory is used under two names.
func TestPartitionDirLinkedTwice(t *testing.T) {
	f := newLinkFixture(t)
	f.ok(os.Symlink(f.a+"/t-0", f.b+"/t-0")) // the same partition in another directory
	f.ok(os.Symlink(f.a+"/t-0", f.b+"/u-0")) // another partition
	d, _ := f.openAndCheck()
	if len(d.duplicates[TP{Topic: "t", Partition: 0}]) > 0 {
		t.Error("symlink was treated as a duplicate log of the partition")
	}
	if u := d.Get(TP{Topic: "u", Partition: 0}); u == nil || u.Err() == nil {
		t.Errorf("two partitions use one directory: %+v", u)
	}
	f.ok(d.Close())
	f.ok(os.Remove(f.b + "/t-0"))
	f.ok(os.Remove(f.b + "/u-0"))
	f.moveAndLink()
	f.ok(os.Symlink(f.disk+"/moved", f.b+"/u-0"))
	d = openDirs(t, vfs.OSWithSpareSpace(), f.opt)
	if t0, u := d.Get(TP{Topic: "t", Partition: 0}), d.Get(TP{Topic: "u", Partition: 0}); t0 == nil || u == nil ||
		(t0.Err() == nil) == (u.Err() == nil) {
		t.Errorf("two symlinks to one directory: %+v, %+v", t0, u)
	}
	f.ok(d.Close())
}

// TestLogDirLinkedTwice checks that two paths to the same log directory are rejected.
func TestLogDirLinkedTwice(t *testing.T) {
	f := newLinkFixture(t)
	f.ok(os.RemoveAll(f.b))
	f.ok(os.Symlink(f.a, f.b))
	if _, err := OpenDirs(vfs.OS(), f.opt); !errors.Is(err, vfs.ErrLocked) {
		t.Errorf("same directory under two names: got %v, want ErrLocked", err)
	}
}

// TestForeignFilesAreNotOverwritten checks that an append or creation fails, without modifying anything, if an
// unknown file or directory already has the name it needs.
func TestForeignFilesAreNotOverwritten(t *testing.T) {
	for _, step := range []struct {
		name, file string
		do         func(d *Dirs, l *Log) error
	}{
		{"first append", "/a/t-0/00000000000000000000.log", func(_ *Dirs, l *Log) error {
			return appendOne(l)
		}},
		{"create", "/a/u-0/00000000000000000000.log", func(d *Dirs, _ *Log) error {
			_, err := d.CreateIn(d.dirs[0].ID(), TP{Topic: "u", Partition: 0}, protocol.UUID{1}, d.opt.Config)
			return err
		}},
		{"roll", "/a/t-0/00000000000000000001.log", func(_ *Dirs, l *Log) error {
			return errors.Join(appendOne(l), l.Roll())
		}},
		{"roll by an append", "/a/t-0/00000000000000000001.log", func(_ *Dirs, l *Log) error {
			c := l.Config()
			c.SegmentBytes = 200
			l.SetConfig(c)
			return errors.Join(appendOne(l), appendOne(l))
		}},
		{"retention of all segments", "/a/t-0/00000000000000000001.log", func(_ *Dirs, l *Log) error {
			err := appendOne(l)
			l.UpdateHighWatermark(1)
			_, err2 := l.EnforceRetention()
			return errors.Join(err, l.SetStart(1), err2, retainAll(l))
		}},
		{"full truncation", "/a/t-0/00000000000000000007.log", func(_ *Dirs, l *Log) error {
			return errors.Join(appendOne(l), l.TruncateFully(7))
		}},
	} {
		t.Run(step.name, func(t *testing.T) {
			fs := vfs.NewMem()
			d := openDirs(t, fs, testOptions("/a"))
			l := createLog(t, d, "t", d.opt.Config)
			put(t, fs, step.file, "mine")
			if err := step.do(d, l); !errors.Is(err, protocol.ErrKafkaStorageError) {
				t.Errorf("not rejected: %v", err)
			}
			if b, err := vfs.ReadFile(fs, step.file); err != nil || string(b) != "mine" {
				t.Errorf("file was modified: got %q, %v", b, err)
			}
			if err := d.dirs[0].Err(); err != nil {
				t.Errorf("the directory is offline: %v", err)
			}
		})
	}
}

func appendOne(l *Log) error {
	_, err := l.AppendLeader(batch(1, 100, 1), 0, AppendOptions{})
	return err
}

func retainAll(l *Log) error {
	_, err := l.EnforceRetention()
	return err
}

// TestAppendToExternallyTruncatedSegment checks that the log does not append after a hole if its file is shorter
// than expected.
func TestAppendToExternallyTruncatedSegment(t *testing.T) {
	fs := vfs.NewMem()
	d := openDirs(t, fs, testOptions("/a"))
	l := createLog(t, d, "t", d.opt.Config)
	if err := appendOne(l); err != nil {
		t.Fatal(err)
	}
	if err := fs.Remove("/a/t-0/00000000000000000000.log"); err != nil {
		t.Fatal(err)
	}
	l.env.fds.drop(l.segments[0])
	if err := appendOne(l); !errors.Is(err, protocol.ErrKafkaStorageError) {
		t.Errorf("append to a shortened file: %v", err)
	}
}
