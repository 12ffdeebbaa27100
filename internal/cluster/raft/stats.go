package raft

import (
	"fmt"
	"path/filepath"
	"strings"
	"time"
)

// DiskStats is the disk usage of the metadata log.
type DiskStats struct {
	LogBytes      int64     // size of the preallocated segments
	SnapshotBytes int64     // size of the newest snapshot; 0 if there is none
	SnapshotIndex uint64    // of the last entry in it
	SnapshotTime  time.Time // when it was written
}

// DiskStats scans the metadata log directory. It blocks on file system I/O. It fails if the directory or its newest
// snapshot cannot be read, which includes a snapshot that is replaced during the scan.
func (n *Node) DiskStats() (DiskStats, error) {
	var s DiskStats
	newest := ""
	entries, err := n.opt.FS.ReadDir(n.opt.Dir)
	if err != nil {
		return s, err
	}
	for _, e := range entries {
		switch {
		case strings.HasSuffix(e.Name, ".wal"):
			info, err := n.opt.FS.Stat(filepath.Join(n.opt.Dir, e.Name))
			if err != nil {
				continue // deleted after a snapshot
			}
			s.LogBytes += info.Size
		case strings.HasSuffix(e.Name, snapshotSuffix):
			newest = max(newest, e.Name) // names start with the fixed-width term and index
		}
	}
	return s, n.snapshotStats(newest, &s)
}

func (n *Node) snapshotStats(name string, s *DiskStats) error {
	if name == "" {
		return nil
	}
	info, err := n.opt.FS.Stat(filepath.Join(n.opt.Dir, name))
	if err != nil {
		return err
	}
	s.SnapshotBytes, s.SnapshotTime = info.Size, info.ModTime
	var term uint64
	_, err = fmt.Sscanf(name, "%020d-%020d"+snapshotSuffix, &term, &s.SnapshotIndex)
	return err
}
