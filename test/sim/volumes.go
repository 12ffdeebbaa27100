package sim

import (
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/test/chaos"
)

// volumeBytes is the size of every Volume.
const volumeBytes = 4 << 30

// Volume is a disk with its own space that can be mounted, taken off its machine, and mounted again.
type Volume struct {
	device uint64
	disk   *vfs.Mem // its paths include the mount point
	full   bool
	// hasTwin is set for a snapshot and its original. Each lacks what the node has written to the other.
	hasTwin bool
}

// NewVolume returns an empty volume.
func (c *Cluster) NewVolume() *Volume {
	c.volumes++
	v := &Volume{device: c.volumes, disk: vfs.NewMem()}
	v.disk.SetCapacity(volumeBytes)
	return v
}

// Fill simulates other files that take all the free space except for the given number of bytes.
func (v *Volume) Fill(except int64) {
	total, free, _ := v.disk.Usage("/") // the root always exists
	v.disk.SetCapacity(total - free + except)
	v.full = true
}

// Free removes the files of Fill.
func (v *Volume) Free() {
	v.disk.SetCapacity(volumeBytes)
	v.full = false
}

// mounts is the file system of one process: the machine's disk, with volumes at top-level directories.
type mounts struct {
	root    *vfs.Mem
	volumes map[string]Volume
}

func (m *Machine) fileSystem() vfs.FS {
	if len(m.Volumes) == 0 {
		return m.disk
	}
	all := mounts{root: m.disk, volumes: make(map[string]Volume)}
	for dir, v := range m.Volumes {
		all.volumes[dir] = *v
	}
	return all
}

// volumeOf returns the volume that holds a path, or else one that stands for the machine's disk.
func (m mounts) volumeOf(name string) Volume {
	top, _, _ := strings.Cut(strings.TrimPrefix(name, "/"), "/")
	if v, mounted := m.volumes["/"+top]; mounted {
		return v
	}
	return Volume{disk: m.root}
}

func (m mounts) diskOf(name string) *vfs.Mem { return m.volumeOf(name).disk }

func (m mounts) Create(name string) (vfs.File, error)    { return m.diskOf(name).Create(name) }
func (m mounts) CreateNew(name string) (vfs.File, error) { return m.diskOf(name).CreateNew(name) }
func (m mounts) Open(name string) (vfs.File, error)      { return m.diskOf(name).Open(name) }
func (m mounts) OpenWrite(name string) (vfs.File, error) { return m.diskOf(name).OpenWrite(name) }
func (m mounts) Remove(name string) error                { return m.diskOf(name).Remove(name) }
func (m mounts) RemoveAll(name string) error             { return m.diskOf(name).RemoveAll(name) }

func (m mounts) MkdirAll(name string) error                { return m.diskOf(name).MkdirAll(name) }
func (m mounts) Mkdir(name string) error                   { return m.diskOf(name).Mkdir(name) }
func (m mounts) SetModTime(name string, t time.Time) error { return m.diskOf(name).SetModTime(name, t) }

func (m mounts) Restrict(name string) error                  { return m.diskOf(name).Restrict(name) }
func (m mounts) ReadDir(name string) ([]vfs.DirEntry, error) { return m.diskOf(name).ReadDir(name) }
func (m mounts) Stat(name string) (vfs.Info, error)          { return m.diskOf(name).Stat(name) }
func (m mounts) Resolve(name string) (string, error)         { return m.diskOf(name).Resolve(name) }
func (m mounts) SyncDir(name string) error                   { return m.diskOf(name).SyncDir(name) }
func (m mounts) Lock(name string) (vfs.Lock, error)          { return m.diskOf(name).Lock(name) }

func (m mounts) Inodes(dir string) (total, free int64, err error) { return m.diskOf(dir).Inodes(dir) }

func (m mounts) BootID(dir string) string { return m.diskOf(dir).BootID(dir) }

func (m mounts) Speculates(dir string) bool { return m.diskOf(dir).Speculates(dir) }

func (m mounts) Rename(oldName, newName string) error {
	disk := m.diskOf(oldName)
	if disk != m.diskOf(newName) {
		return &fs.PathError{Op: fmt.Sprintf("rename %s to", oldName), Path: newName, Err: syscall.EXDEV}
	}
	return disk.Rename(oldName, newName)
}

// Usage reports a constant size, so that Fill looks like other files and not like a smaller disk.
func (m mounts) Usage(dir string) (total, free int64, err error) {
	_, free, err = m.diskOf(dir).Usage(dir)
	return volumeBytes, min(free, volumeBytes), err
}

func (m mounts) Device(dir string) (id uint64, err error) {
	v := m.volumeOf(dir)
	_, err = v.disk.Stat(dir)
	return v.device, err
}

// dirSnapshot is the contents of a directory tree, by path below its root. A directory's path ends with a slash.
type dirSnapshot map[string]string

// walkTree calls visit for dir and everything below it, in the order of their names. A directory's path ends with a
// slash, and it has no data.
func walkTree(t *testing.T, fsys vfs.FS, dir string, visit func(path string, data []byte)) {
	visit(dir+"/", nil)
	entries, err := fsys.ReadDir(dir + "/")
	chaos.Must(t, err)
	for _, e := range entries {
		path := dir + "/" + e.Name
		if e.IsDir {
			walkTree(t, fsys, path, visit)
			continue
		}
		data, err := vfs.ReadFile(fsys, path)
		chaos.Must(t, err)
		visit(path, data)
	}
}

// readTree returns the current contents of dir.
func readTree(t *testing.T, fsys vfs.FS, dir string) dirSnapshot {
	v := make(dirSnapshot)
	walkTree(t, fsys, dir, func(path string, data []byte) { v[strings.TrimPrefix(path, dir)] = string(data) })
	return v
}

// writeTo durably creates the tree at dir.
func (v dirSnapshot) writeTo(t *testing.T, fsys vfs.FS, dir string) {
	for _, path := range slices.Sorted(maps.Keys(v)) {
		chaos.Must(t, fsys.MkdirAll(dir+path[:strings.LastIndex(path, "/")]))
		if !strings.HasSuffix(path, "/") {
			chaos.Must(t, vfs.WriteAtomic(fsys, dir+path, []byte(v[path])))
		}
	}
}
