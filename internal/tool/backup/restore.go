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
	"strconv"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/raft"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// Verify reads all files of the backup in dir and compares them with its manifest. It returns the first failure: a file
// that is missing (fs.ErrNotExist) or unreadable, a different size or checksum, or the cause of ctx. Files that the
// manifest does not list are ignored.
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
//
// A broker's epoch increases with each registration. A backup that knows a later epoch of a node than that node's own
// backup therefore shows a restart in between, without relying on clocks.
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
	if m.isCopied(node) {
		return node.checkOutside(dir)
	}
	for _, target := range node.Dirs {
		names, err := node.listDataExcludingNested(target)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if len(names) > 0 && !slices.Contains(names, commitlog.RestoreMarker) {
			return fmt.Errorf("%s is not empty, and a restore never overwrites data: configure a new directory", target)
		}
	}
	return node.checkOutside(dir)
}

// copiedText returns the contents of the restore markers once all files are durable in a node's directories.
func (m *Manifest) copiedText(node Layout) string {
	return fmt.Sprintf("copied %s %d %d %q\n", m.Cluster, m.Node, m.Created.UnixNano(), node.Dirs)
}

// isCopied reports whether a restore of this backup was interrupted while it removed its markers. Each directory must
// then have either a marker that names this backup, or data and no marker.
func (m *Manifest) isCopied(node Layout) (copied bool) {
	for _, target := range node.Dirs {
		text, err := os.ReadFile(filepath.Join(target, commitlog.RestoreMarker))
		if err == nil && string(text) == m.copiedText(node) {
			copied = true
		} else if names, _ := node.listDataExcludingNested(target); !errors.Is(err, fs.ErrNotExist) || len(names) == 0 {
			return false
		}
	}
	return copied
}

// listDataExcludingNested lists the data in one of the node's directories, except for others of them that are nested in
// it.
func (l *Layout) listDataExcludingNested(dir string) ([]string, error) {
	names, err := listData(dir)
	return slices.DeleteFunc(names, func(name string) bool { return slices.Contains(l.Dirs, filepath.Join(dir, name)) }), err
}

// Restore copies the backup in dir to a node's directories and verifies each file. A node does not start from them
// until it has succeeded. They are marked as restored, so the node joins only a new generation of its cluster.
//
// It fails before it copies a file if CheckTarget does or the node is running. If a file is corrupt, the copy fails or
// ctx ends, the directories keep their restore markers, and the call can be repeated.
func (m *Manifest) Restore(ctx context.Context, dir string, node Layout, p *Progress) error {
	if err := m.CheckTarget(dir, node); err != nil {
		return err
	}
	for _, target := range slices.Sorted(slices.Values(node.Dirs)) { // parents first
		mode := m.Files[strconv.Itoa(slices.Index(node.Dirs, target))].Mode.Perm() | 0o700
		if err := errors.Join(os.MkdirAll(filepath.Dir(filepath.Clean(target)), 0o755), os.MkdirAll(target, mode)); err != nil {
			return err
		}
	}
	unlock, err := node.lockDirs()
	if err != nil {
		return err
	}
	defer unlock()
	if err := errors.Join(m.CheckTarget(dir, node), ctx.Err()); err != nil { // a node may have run before the lock
		return err
	}
	if !m.isCopied(node) {
		if err := m.restoreFiles(ctx, dir, node, p); err != nil {
			return err
		}
	}
	for _, target := range node.Dirs {
		if err := vfs.RemoveIfExists(vfs.OS(), filepath.Join(target, commitlog.RestoreMarker)); err != nil {
			return err
		}
		if err := errors.Join(vfs.OS().SyncDir(target), vfs.OS().SyncDir(filepath.Dir(target))); err != nil {
			return err
		}
	}
	return nil
}

// restoreFiles copies all files, and then records that in the markers. They cannot be removed atomically, so those
// that remain after a crash must show that only their removal is left.
func (m *Manifest) restoreFiles(ctx context.Context, dir string, node Layout, p *Progress) error {
	for _, target := range node.Dirs {
		if err := node.beginRestore(target); err != nil {
			return err
		}
	}
	if err := m.copyTo(ctx, dir, node, p); err != nil {
		return err
	}
	for _, target := range append(slices.Clone(node.Dirs), filepath.Join(node.Dirs[node.Metadata], raft.DirName)) {
		if err := commitlog.MarkRestored(vfs.OS(), target); err != nil {
			return err
		}
	}
	for _, target := range node.Dirs {
		if err := vfs.WriteAtomic(vfs.OS(), filepath.Join(target, commitlog.RestoreMarker), []byte(m.copiedText(node))); err != nil {
			return err
		}
	}
	return nil
}

// beginRestore marks a directory as incomplete and removes what an interrupted restore left in it. The marker is
// durable before any file changes, so a node never starts from partial data.
func (l *Layout) beginRestore(dir string) error {
	if err := errors.Join(os.WriteFile(filepath.Join(dir, commitlog.RestoreMarker), nil, 0o644), vfs.OS().SyncDir(dir)); err != nil {
		return err
	}
	names, err := l.listDataExcludingNested(dir)
	for _, name := range names {
		if name != commitlog.RestoreMarker && err == nil {
			err = os.RemoveAll(filepath.Join(dir, name))
		}
	}
	return err
}

// copyTo copies all files to a node's directories and makes them durable. It checks the bytes as it copies them, so the
// backup is read only once.
func (m *Manifest) copyTo(ctx context.Context, dir string, node Layout, p *Progress) error {
	target := func(path string) string {
		name, _ := node.locatePath(path) // readManifest has validated the paths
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
