package commitlog

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"strconv"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// Contents summarizes a log directory.
type Contents struct {
	Path       string
	Meta       bool   // meta.properties exists
	ClusterID  string // empty if not recorded
	NodeID     int32  // -1 if not recorded
	Partitions int    // number of partition directories
	Example    string // name of one of them
	// Quarantined has the partition of each quarantined directory, which Partitions does not count.
	Quarantined []TP
	// Kafka names a file that only Apache Kafka writes, or is empty if there is none.
	Kafka string
	Err   error // non-nil if the directory is unreadable
}

// InspectDir examines a log directory without modifying or locking it. The directory need not exist. An unrecognized
// file format is an error, because a newer version may have written it.
func InspectDir(fsys vfs.FS, path string) (Contents, error) {
	c := Contents{Path: path, NodeID: -1}
	entries, err := fsys.ReadDir(path)
	if err != nil {
		if !errors.Is(err, fs.ErrNotExist) {
			c.Err = err
		}
		return c, nil
	}
	for _, e := range entries {
		if err := c.inspectEntry(fsys, e); err != nil {
			return c, err
		}
	}
	return c, nil
}

func (c *Contents) inspectEntry(fsys vfs.FS, e vfs.DirEntry) error {
	switch e.Name {
	case "__cluster_metadata-0", "bootstrap.checkpoint":
		c.Kafka = e.Name
	case RestoreMarker:
		return fmt.Errorf("%s is incomplete: run `jocko offline-backup restore` again", c.Path)
	case ImportMarker:
		return fmt.Errorf("%s is incomplete: run `jocko import kafka` again", c.Path)
	case metaPropertiesFile:
		return c.read(fsys, e.Name, c.parseMeta)
	case recoveryPointFile, highWatermarkFile, logStartFile, cleanerFile:
		return c.read(fsys, e.Name, checkCheckpointVersion)
	}
	tp, kind, ok := parsePartitionDir(e.Name)
	if !ok || !c.isDir(fsys, e) {
		return nil
	}
	switch kind {
	case dirLog, dirFuture:
		c.Partitions++
		c.Example = e.Name
	case dirStray:
		c.Quarantined = append(c.Quarantined, tp)
	}
	return nil
}

// read reads a file and passes its contents to parse.
func (c *Contents) read(fsys vfs.FS, name string, parse func([]byte) error) error {
	b, err := vfs.ReadFile(fsys, filepath.Join(c.Path, name))
	if err != nil {
		c.Err = err
		return nil
	}
	if err := parse(b); err != nil {
		return fmt.Errorf("%s: %w", filepath.Join(c.Path, name), err)
	}
	return nil
}

// isDir reports whether e is a directory or a symlink to one.
func (c *Contents) isDir(fsys vfs.FS, e vfs.DirEntry) bool {
	if e.IsDir {
		return true
	}
	info, err := fsys.Stat(filepath.Join(c.Path, e.Name))
	return err == nil && info.IsDir
}

func (c *Contents) parseMeta(b []byte) error {
	m, err := decodeMetaProperties(b)
	if err != nil {
		return err
	}
	c.Meta = true
	c.ClusterID = m.clusterID
	c.NodeID = m.nodeID
	if bytes.Contains(b, []byte("broker.id=")) || bytes.Contains(b, []byte("version=0")) {
		c.Kafka = metaPropertiesFile + " of version 0"
	}
	return nil
}

// checkCheckpointVersion rejects a checkpoint with a newer version. It accepts a corrupt one, which is later treated
// as missing.
func checkCheckpointVersion(b []byte) error {
	if _, err := verifyChecksumEntry(b); err != nil {
		return nil // the version may be what is corrupt
	}
	line, _, _ := bytes.Cut(b, []byte{'\n'})
	if v, err := strconv.ParseUint(string(line), 10, 31); err == nil && v != 0 {
		return fmt.Errorf("unsupported version %d (expected 0); written by a newer version of jocko", v)
	}
	return nil
}

// EnsureID returns the ID of a directory that is not a log directory, assigning one if necessary. random may be nil. It
// creates the directory if it is missing. It fails if meta.properties is invalid, which is then left unchanged, or with
// the error of a file operation. After an error the returned ID may not be durable and must not be used.
func EnsureID(fsys vfs.FS, path string, node int32, now time.Time,
	random *rand.Rand,
) (protocol.UUID, error) {
	if err := makeDir(fsys, path); err != nil {
		return protocol.UUID{}, err
	}
	m, _, err := readMetaProperties(fsys, path)
	if err != nil || m.directoryID != (protocol.UUID{}) {
		return m.directoryID, err
	}
	if random == nil {
		random = newRuntimeRand()
	}
	m.directoryID = protocol.RandomUUID(random)
	m.nodeID = node
	return m.directoryID, vfs.WriteAtomic(fsys, filepath.Join(path, metaPropertiesFile),
		m.encode(now))
}
