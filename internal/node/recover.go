package node

import (
	"log/slog"

	"github.com/travisjeffery/jocko/internal/controller"
	"github.com/travisjeffery/jocko/internal/raft"
	"github.com/travisjeffery/jocko/internal/vfs"
)

// Recover makes the node whose metadata log is in raftDir the only voter of a cluster that has lost its majority. If
// commit is false, it only reports what it found. The node must be stopped.
func Recover(fsys vfs.FS, raftDir string, commit bool) (raft.Survivor, error) {
	var decide raft.RecoveryFunc
	if commit {
		decide = controller.QuorumLossRecords
	}
	return raft.Recover(fsys, raftDir, slog.New(slog.DiscardHandler), decide)
}
