// Package backup copies the directories of a stopped node, and restores them. A backup is a directory that holds a
// copy of each of the node's directories and a Manifest with the checksum of every file.
//
// The files are not interpreted, so a backup has everything that the node stored: records, transactions, group
// offsets and the metadata log with its topics, configs, users and ACLs (decision 0042).
//
// It also verifies the online backup in a bucket (decision 0079).
package backup

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
)

// manifestFile holds the Manifest as JSON. It is written after the files that it lists are durable.
const manifestFile = "backup.json"

// Manifest describes the backup of one node.
type Manifest struct {
	Version  int       `json:"version"`  // of the format; only 0 exists
	Complete bool      `json:"complete"` // false while the backup is being written, and after Prepare
	Created  time.Time `json:"created"`
	Cluster  string    `json:"cluster_id"`
	Node     int32     `json:"node"`
	// BrokerEpochs holds the epoch of each registered broker according to this node's metadata log.
	BrokerEpochs map[int32]int64 `json:"broker_epochs"`
	// MissingLogs names the partitions that had a replica on the node but no log, as when a volume was not mounted.
	MissingLogs []string `json:"missing_logs,omitempty"`
	Layout
	// Files is keyed by the slash-separated path in the backup. Its first element is an index in Layout.Dirs.
	Files map[string]File `json:"files"`
}

// Layout lists the directories of a node.
type Layout struct {
	// Dirs holds log.dirs, followed by metadata.log.dir if that is not one of them.
	Dirs     []string `json:"dirs"`
	Metadata int      `json:"metadata_dir"` // index of the directory that holds the metadata log
}

// File describes a file or directory.
type File struct {
	Mode     fs.FileMode `json:"mode"`
	Size     int64       `json:"size"`
	Modified time.Time   `json:"modified"` // time retention uses it for records without timestamps
	CRC32C   uint32      `json:"crc32c"`
	// Settled is set if the file was last modified well before it was copied, so a later write changes Modified.
	Settled bool `json:"settled,omitempty"`
}

// Size returns the total size of the files, in bytes.
func (m *Manifest) Size() (bytes int64) {
	for _, f := range m.Files {
		bytes += f.Size
	}
	return bytes
}

// Progress counts the bytes of an operation. It may be read while the operation runs.
type Progress struct{ Done, Total atomic.Int64 }

// write replaces the manifest atomically and durably.
func (m *Manifest) write(dir string) error {
	b, err := json.Marshal(m)
	if err != nil {
		return err
	}
	return vfs.WriteAtomic(vfs.OS(), filepath.Join(dir, manifestFile), b)
}

// readManifest reads and validates the manifest of a complete or incomplete backup. It returns fs.ErrNotExist if there
// is none.
func readManifest(dir string) (*Manifest, error) {
	name := filepath.Join(dir, manifestFile)
	b, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	m := new(Manifest)
	if err := json.Unmarshal(b, m); err != nil {
		return nil, fmt.Errorf("%s is corrupt: %w", name, err)
	}
	if m.Version != 0 {
		return nil, fmt.Errorf("%s has version %d: it was written by a newer version of jocko", name, m.Version)
	}
	if m.Metadata < 0 || m.Metadata >= len(m.Dirs) {
		return nil, fmt.Errorf("%s is corrupt: it lists no metadata directory", name)
	}
	for path := range m.Files {
		if _, err := m.locatePath(path); err != nil {
			return nil, fmt.Errorf("%s is corrupt: %w", name, err)
		}
	}
	return m, nil
}

// Read returns the manifest of a complete backup. It fails if dir has no manifest, or if that is incomplete, corrupt or
// from a newer version. It does not check the files; see Verify.
func Read(dir string) (*Manifest, error) {
	m, err := readManifest(dir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("%s is not a backup: it has no %s", dir, manifestFile)
	case err == nil && !m.Complete:
		return nil, fmt.Errorf("%s is incomplete: stop the node and run `jocko offline-backup create` again", dir)
	}
	return m, err
}

// locatePath returns the place among the node's directories of a path in the backup. It rejects a path that leads
// outside them, so a forged manifest cannot make a restore write elsewhere.
func (l *Layout) locatePath(path string) (string, error) {
	for i, dir := range l.Dirs {
		if rel, err := filepath.Rel(strconv.Itoa(i), filepath.FromSlash(path)); err == nil && filepath.IsLocal(rel) {
			return filepath.Join(dir, rel), nil
		}
	}
	return "", fmt.Errorf("invalid path %q", path)
}
