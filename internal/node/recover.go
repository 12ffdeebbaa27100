package node

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/controller"
	"github.com/travisjeffery/jocko/internal/cluster/raft"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// QuarantineMetadata renames the metadata log in raftDir, so that the node fetches the metadata from its cluster at the
// next start, and returns the new path. If commit is false, it only runs the checks and returns "". It fails on an I/O
// error, if there is no log, if a running node has locked logDir, or if the log belongs to a standalone node. Unless
// force is set, it also fails if the log lists no other node.
func QuarantineMetadata(fsys vfs.FS, logDir, raftDir string, force, commit bool) (string, error) {
	if _, err := fsys.Stat(raftDir); err != nil {
		return "", fmt.Errorf("no metadata log in %s", raftDir)
	}
	lock, err := commitlog.LockDir(fsys, logDir)
	if errors.Is(err, vfs.ErrLocked) {
		return "", fmt.Errorf("%s is in use: stop the node first", raftDir)
	}
	if err != nil {
		return "", err
	}
	defer lock.Close()
	found, _ := raft.Inspect(fsys, raftDir) // an unreadable log lists no nodes
	if found.Initialized && found.Server == (protocol.UUID{}) && found.Directory != (protocol.UUID{}) {
		return "", fmt.Errorf("%s belongs to a standalone node and is the only copy of its metadata: restore a backup instead", raftDir)
	}
	if !force && (found.Directory != (protocol.UUID{}) || len(slices.Collect(found.Image.Nodes())) < 2) {
		return "", fmt.Errorf("%s lists no other node and may be the only copy of the metadata: restore a backup, "+
			"or add --force if other nodes of the cluster are running", raftDir)
	}
	if !commit {
		return "", nil
	}
	return commitlog.QuarantinePath(fsys, raftDir)
}

// Recover makes the node whose metadata log is in raftDir the only voter of a cluster that has lost its majority. If
// commit is false, it only reports what it found. The node must be stopped. It fails like raft.Recover, for example if
// the log is missing, locked or corrupt.
func Recover(fsys vfs.FS, raftDir string, commit bool) (raft.Survivor, error) {
	var decide raft.RecoveryFunc
	if commit {
		decide = controller.QuorumLossRecords
	}
	return raft.Recover(fsys, raftDir, slog.New(slog.DiscardHandler), decide)
}
