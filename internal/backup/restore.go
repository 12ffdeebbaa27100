package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/travisjeffery/jocko/internal/commitlog"
	"github.com/travisjeffery/jocko/internal/vfs"
)

// Verify reads all files of the backup in dir and compares them with its manifest.
func (m *Manifest) Verify(ctx context.Context, dir string, p *Progress) error {
	return eachFile(ctx, m.Files, func(ctx context.Context, path string, f File) error {
		name := filepath.Join(dir, filepath.FromSlash(path))
		size, crc, err := readFile(ctx, io.Discard, name, p)
		if err != nil {
			return err
		}
		return f.check(name, size, crc)
	})
}

// CheckSet returns an error unless the backups are of different nodes of one cluster, and none of these nodes ran
// again between its own backup and another's. It returns the registered brokers that have no backup.
func CheckSet(set []*Manifest) (missing []int32, err error) {
	nodes, registered := make(map[int32]bool), make(map[int32]bool)
	for _, m := range set {
		if nodes[m.Node] {
			return nil, fmt.Errorf("two backups are of node %d", m.Node)
		}
		nodes[m.Node] = true
		for _, other := range set {
			switch {
			case other.Cluster != m.Cluster:
				return nil, fmt.Errorf("the backups are of different clusters, %s and %s", m.Cluster, other.Cluster)
			case other.BrokerEpochs[m.Node] > m.BrokerEpochs[m.Node]:
				return nil, fmt.Errorf("the backups are inconsistent: node %d restarted between its backup and that of node %d",
					m.Node, other.Node)
			}
		}
		for id := range m.BrokerEpochs {
			registered[id] = true
		}
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(registered)), func(id int32) bool { return nodes[id] }), nil
}

// CheckTarget returns an error unless the backup in dir can be restored to a node's directories. Each must be
// missing, empty or left by an interrupted restore.
func (m *Manifest) CheckTarget(dir string, node Layout) error {
	if len(node.Dirs) != len(m.Dirs) || node.Metadata != m.Metadata {
		return fmt.Errorf("the backup is of the directories %v with the metadata log in %s: configure the same number, in the same roles",
			m.Dirs, m.Dirs[m.Metadata])
	}
	for _, target := range node.Dirs {
		names, err := node.listOwn(target)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if len(names) > 0 && !slices.Contains(names, commitlog.RestoreMarker) {
			return fmt.Errorf("%s is not empty, and a restore never overwrites data: configure a new directory", target)
		}
	}
	return node.checkOutside(dir)
}

// listOwn lists the data in one of the node's directories, except for others of them that are nested in it.
func (l *Layout) listOwn(dir string) ([]string, error) {
	names, err := listData(dir)
	return slices.DeleteFunc(names, func(name string) bool { return slices.Contains(l.Dirs, filepath.Join(dir, name)) }), err
}

// Restore copies the backup in dir to a node's directories and verifies each file. A node does not start from them
// until it has succeeded.
func (m *Manifest) Restore(ctx context.Context, dir string, node Layout, p *Progress) error {
	if err := m.CheckTarget(dir, node); err != nil {
		return err
	}
	for _, target := range node.Dirs {
		if err := os.MkdirAll(target, 0o755); err != nil {
			return err
		}
	}
	unlock, err := node.lock()
	if err != nil {
		return err
	}
	defer unlock()
	if err := errors.Join(m.CheckTarget(dir, node), ctx.Err()); err != nil { // a node may have run before the lock
		return err
	}
	for _, target := range node.Dirs {
		if err := node.beginRestore(target); err != nil {
			return err
		}
	}
	if err := m.copyTo(ctx, dir, node, p); err != nil {
		return err
	}
	for _, target := range node.Dirs {
		if err := errors.Join(os.Remove(filepath.Join(target, commitlog.RestoreMarker)), vfs.OS().SyncDir(target),
			vfs.OS().SyncDir(filepath.Dir(target))); err != nil {
			return err
		}
	}
	return nil
}

// beginRestore marks a directory as incomplete and removes what an interrupted restore left in it.
func (l *Layout) beginRestore(dir string) error {
	if err := errors.Join(os.WriteFile(filepath.Join(dir, commitlog.RestoreMarker), nil, 0o644), vfs.OS().SyncDir(dir)); err != nil {
		return err
	}
	names, err := l.listOwn(dir)
	for _, name := range names {
		if name != commitlog.RestoreMarker && err == nil {
			err = os.RemoveAll(filepath.Join(dir, name))
		}
	}
	return err
}

func (m *Manifest) copyTo(ctx context.Context, dir string, node Layout, p *Progress) error {
	target := func(path string) string {
		name, _ := node.locate(path) // readManifest has validated the paths
		return name
	}
	err := eachDir(m.Files, func(path string, d File) error { return os.MkdirAll(target(path), d.Mode.Perm()|0o700) })
	if err != nil {
		return err
	}
	err = eachFile(ctx, m.Files, func(ctx context.Context, path string, f File) error {
		from := filepath.Join(dir, filepath.FromSlash(path))
		copied, err := copyFile(ctx, target(path), from, f, p)
		if err != nil {
			return err
		}
		return f.check(from, copied.Size, copied.CRC32C)
	})
	if err != nil {
		return err
	}
	return eachDir(m.Files, func(path string, _ File) error { return vfs.OS().SyncDir(target(path)) })
}
