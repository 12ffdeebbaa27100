package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/raft"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// settleTime exceeds the resolution of modification times on all file systems.
const settleTime = 3 * time.Second

// Create backs up a stopped node to dest, which must be missing, empty or an incomplete backup of the same node. It
// copies only the files that have changed since Prepare or an interrupted call. The node cannot start meanwhile.
//
// It fails before it copies anything if the node is running, if its directories are not all of one node's, if its
// metadata log is corrupt, or if dest overlaps them, is in use or holds anything else. If the copy fails or ctx ends,
// dest is left as an incomplete backup, which Read rejects and another call continues.
func Create(ctx context.Context, node Layout, dest string, p *Progress) (*Manifest, error) {
	return create(ctx, node, dest, true, p)
}

// Prepare copies the files of a running node to dest, so that Create has little left to do. The result is not a
// usable backup. It fails like Create, but neither locks the node's directories nor reads its metadata log, and skips
// files that vanish.
func Prepare(ctx context.Context, node Layout, dest string, p *Progress) (*Manifest, error) {
	return create(ctx, node, dest, false, p)
}

// Plan is the dry run of Create or, if stopped is false, of Prepare. It writes nothing to dest, and fails as they do before
// they copy anything. The files of its manifest have sizes but no checksums.
func Plan(node Layout, dest string, stopped bool) (*Manifest, error) {
	c, unlock, err := newCopier(node, dest, stopped, new(Progress))
	if err != nil {
		return nil, err
	}
	defer unlock()
	changed, err := c.scanDirs()
	maps.Copy(c.m.Files, changed)
	return c.m, err
}

// newCopier checks the node and dest. If the node must be stopped, it locks its directories until unlock is called.
func newCopier(node Layout, dest string, stopped bool, p *Progress) (c *copier, unlock func(), err error) {
	if err := node.checkOutside(dest); err != nil {
		return nil, nil, err
	}
	m := &Manifest{Created: time.Now().UTC(), Layout: node, Files: make(map[string]File)}
	if err := m.readIDs(); err != nil {
		return nil, nil, err
	}
	unlock = func() {}
	if stopped {
		if unlock, err = node.lockDirs(); err != nil {
			return nil, nil, err
		}
		err = m.readMetadata()
	}
	c = &copier{m: m, dest: dest, running: !stopped, progress: p}
	if err == nil {
		err = c.readDest()
	}
	if err != nil {
		unlock()
		return nil, nil, err
	}
	return c, unlock, nil
}

// create implements Create and Prepare. stopped selects Create.
func create(ctx context.Context, node Layout, dest string, stopped bool, p *Progress) (*Manifest, error) {
	c, unlock, err := newCopier(node, dest, stopped, p)
	if err != nil {
		return nil, err
	}
	defer unlock()
	lock, err := c.lockDest()
	if err != nil {
		return nil, err
	}
	defer lock.Close()
	m := c.m
	// The manifest is written after a failure too, so that the next call need not copy the finished files again.
	err = c.copyChanged(ctx)
	m.Complete = stopped && err == nil
	return m, errors.Join(err, m.write(dest))
}

// readIDs sets the cluster and node IDs. It rejects a directory without them, such as a disk that is not mounted.
func (m *Manifest) readIDs() error {
	for i, dir := range m.Dirs {
		c, err := commitlog.InspectDir(vfs.OS(), dir)
		err = errors.Join(err, c.Err)
		switch {
		case err != nil:
			return err
		case !c.Meta || c.Kafka != "":
			return fmt.Errorf("%s is not a directory of a Jocko node", dir)
		case i == 0:
			m.Cluster, m.Node = c.ClusterID, c.NodeID
		case c.ClusterID != "" && c.ClusterID != m.Cluster || c.NodeID >= 0 && c.NodeID != m.Node:
			return fmt.Errorf("%s and %s belong to different nodes", m.Dirs[0], dir)
		}
	}
	return nil
}

// readMetadata sets BrokerEpochs and MissingLogs from the metadata log. It also rejects a layout that lacks one of the broker's log directories.
func (m *Manifest) readMetadata() error {
	dir := filepath.Join(m.Dirs[m.Metadata], raft.DirName)
	found, err := raft.Inspect(vfs.OS(), dir)
	if err = errors.Join(err, found.Corruption); err != nil {
		return err
	}
	if !found.Initialized {
		return fmt.Errorf("no metadata log in %s", dir)
	}
	m.BrokerEpochs = make(map[int32]int64)
	logDirs := len(m.Dirs)
	if c, _ := commitlog.InspectDir(vfs.OS(), m.Dirs[m.Metadata]); c.ClusterID == "" {
		logDirs-- // it holds only the metadata log
	}
	for b := range found.Image.Brokers() {
		m.BrokerEpochs[int32(b.ID)] = b.Epoch
		if int32(b.ID) == m.Node && len(b.Dirs) > logDirs {
			return fmt.Errorf("node %d has %d log directories, but only %d were given: use the node's own configuration",
				m.Node, len(b.Dirs), logDirs)
		}
	}
	m.MissingLogs = m.findMissingLogs(found.Image)
	return nil
}

// findMissingLogs returns the sorted names of the node's replicas that none of its directories holds.
func (m *Manifest) findMissingLogs(img *metadata.Image) (missing []string) {
	self := metadata.BrokerID(m.Node)
	for t := range img.Visible().Topics() {
		for _, p := range t.Partitions {
			if !slices.Contains(p.Replicas, self) || slices.Contains(p.Adding, self) {
				continue
			}
			name := protocol.TopicPartition{Topic: t.Name, Partition: p.ID}.String()
			holdsLog := func(dir string) bool {
				_, err := os.Stat(filepath.Join(dir, name))
				return err == nil
			}
			if !slices.ContainsFunc(m.Dirs, holdsLog) {
				missing = append(missing, name)
			}
		}
	}
	slices.Sort(missing)
	return missing
}

// copier brings a backup directory up to date with a node. m.Files lists the files that are durable in it.
type copier struct {
	m        *Manifest
	dest     string
	running  bool // files may change or vanish
	progress *Progress
	previous map[string]File // of an incomplete backup
}

// readDest reads what the backup's directory already holds. It fails unless that is nothing or an incomplete backup of the
// same node.
func (c *copier) readDest() error {
	old, err := readManifest(c.dest)
	names, _ := listData(c.dest) // it may not exist yet
	switch {
	case errors.Is(err, fs.ErrNotExist) && len(names) > 0:
		return fmt.Errorf("%s is not empty", c.dest)
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return err
	case old.Complete:
		return fmt.Errorf("%s already holds a backup, which is never overwritten: use a new directory", c.dest)
	case old.Cluster != c.m.Cluster || old.Node != c.m.Node || !slices.Equal(old.Dirs, c.m.Dirs):
		return fmt.Errorf("%s was prepared for another node or other directories", c.dest)
	default:
		c.previous = old.Files
	}
	return nil
}

// lockDest creates and locks the backup's directory.
func (c *copier) lockDest() (vfs.Lock, error) {
	if err := os.MkdirAll(c.dest, 0o700); err != nil {
		return nil, err
	}
	lock, err := commitlog.LockDir(vfs.OS(), c.dest)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", c.dest, err)
	}
	return lock, nil
}

// copyChanged copies the files that have changed. The order makes a crash harmless: the manifest first stops listing
// them, then they are copied and synced, and only afterwards does the caller list them again.
func (c *copier) copyChanged(ctx context.Context) error {
	changed, err := c.scanDirs()
	if err != nil {
		return err
	}
	// The manifest must not list a file while it is overwritten.
	if err := errors.Join(c.m.write(c.dest), c.removeUnlisted()); err != nil {
		return err
	}
	if err := eachDir(c.m.Files, func(path string, _ File) error { return os.MkdirAll(c.pathOf(path), 0o700) }); err != nil {
		return err
	}
	var mu sync.Mutex
	err = eachFile(ctx, changed, func(ctx context.Context, path string, f File) error {
		from, _ := c.m.locatePath(path)
		f.Settled = time.Since(f.Modified) > settleTime // before the copy, which a write may overlap
		f, err := copyFile(ctx, c.pathOf(path), from, f, c.progress)
		if err != nil {
			return c.ignoreVanished(err)
		}
		mu.Lock()
		defer mu.Unlock()
		c.m.Files[path] = f
		return nil
	})
	syncErr := eachDir(c.m.Files, func(path string, _ File) error { return vfs.OS().SyncDir(c.pathOf(path)) })
	return errors.Join(err, syncErr, vfs.OS().SyncDir(filepath.Dir(vfs.Resolve(c.dest))))
}

func (c *copier) pathOf(path string) string { return filepath.Join(c.dest, filepath.FromSlash(path)) }

// ignoreVanished returns nil for a file that a running node has deleted, such as by retention or compaction. For a
// stopped node, a missing file is an error.
func (c *copier) ignoreVanished(err error) error {
	if c.running && errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// scanDirs returns the node's files that need a copy, by their paths in the backup, and adds the others to the manifest.
func (c *copier) scanDirs() (changed map[string]File, err error) {
	changed = make(map[string]File)
	for i, dir := range c.m.Dirs {
		if err := c.scanTree(strconv.Itoa(i), dir, changed); err != nil {
			return nil, err
		}
	}
	return changed, nil
}

// scanTree adds the file or tree at name, whose path in the backup is path, to changed, or to the manifest if it needs
// no copy. It follows symlinks, because a partition may be on another disk.
func (c *copier) scanTree(path, name string, changed map[string]File) error {
	info, err := os.Stat(name)
	switch {
	case err != nil:
		return c.ignoreVanished(err)
	case info.Mode().IsRegular():
		old := c.previous[path]
		copied, err := os.Stat(c.pathOf(path))
		// Size and time show that a file is unchanged only if it had settled: a write just after the copy could keep
		// both.
		unchanged := old.Settled && old.Size == info.Size() && old.Modified.Equal(info.ModTime())
		if unchanged && err == nil && copied.Size() == old.Size {
			c.m.Files[path] = old
		} else {
			changed[path] = File{Mode: info.Mode(), Size: info.Size(), Modified: info.ModTime().UTC()}
			c.progress.Total.Add(info.Size())
		}
		return nil
	case !info.IsDir():
		return fmt.Errorf("%s is neither a file nor a directory", name)
	}
	c.m.Files[path] = File{Mode: info.Mode()}
	names, err := listData(name)
	for _, child := range names {
		if name := filepath.Join(name, child); err == nil && !slices.Contains(c.m.Dirs, name) { // copied separately
			err = c.scanTree(path+"/"+child, name, changed)
		}
	}
	return c.ignoreVanished(err)
}

// removeUnlisted removes the copies of files that have since been deleted or changed.
func (c *copier) removeUnlisted() error {
	return eachDir(c.m.Files, func(path string, _ File) error {
		names, err := listData(c.pathOf(path))
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		for _, name := range names {
			if _, listed := c.m.Files[path+"/"+name]; !listed && err == nil {
				err = os.RemoveAll(c.pathOf(path + "/" + name))
			}
		}
		return err
	})
}
