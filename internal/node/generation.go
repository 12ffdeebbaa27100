package node

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/raft"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// generation is the cluster generation of this node's metadata log (decision 0050). It is stored beside the log,
// because a log that is still being replicated passes through earlier generations. It implements
// membership.Generation.
type generation struct {
	fs      vfs.FS
	dir     string
	current atomic.Pointer[namedGeneration]
}

type namedGeneration struct {
	commitlog.ClusterGeneration
	name string
}

// load reads the generation of the metadata log in dir, which belongs to the given cluster.
func (g *generation) load(fsys vfs.FS, dir, clusterID string) error {
	g.fs = fsys
	g.dir = dir
	stored, err := commitlog.ReadGeneration(fsys, dir)
	g.set(stored, clusterID)
	return err
}

func (g *generation) set(to commitlog.ClusterGeneration, clusterID string) {
	next := &namedGeneration{ClusterGeneration: to}
	switch {
	case to.Restored:
		next.name = fmt.Sprintf("%s (restored from generation %s)", clusterID, to.ID)
	case to.ID != protocol.UUID{}:
		next.name = "generation " + to.ID.String()
	}
	g.current.Store(next)
}

// Name returns the text that nodes must share to communicate, or "" if the cluster was never restored.
func (g *generation) Name() string { return g.current.Load().name }

func (g *generation) Current() (id protocol.UUID, restored bool) {
	current := g.current.Load()
	return current.ID, current.Restored
}

func (g *generation) Adopt(id protocol.UUID) error {
	next := commitlog.ClusterGeneration{ID: id}
	if g.current.Load().ClusterGeneration == next {
		return nil
	}
	if err := commitlog.WriteGeneration(vfs.Private(g.fs), g.dir, next); err != nil {
		return fmt.Errorf("recording the cluster generation: %w", err)
	}
	g.set(next, "")
	return nil
}

// startStandaloneGeneration starts a new generation if this standalone node was restored. Nodes may have joined it
// after the backup.
func (n *Node) startStandaloneGeneration(ctx context.Context) error {
	parent, restored := n.generation.Current()
	if !restored {
		return nil
	}
	err := rpc.Retry(ctx, func() (retry bool, err error) {
		err = n.controller.StartGeneration(ctx, parent)
		return rpc.IsRetriable(err), err
	})
	if err != nil {
		return fmt.Errorf("starting a new cluster generation: %w", err)
	}
	return n.generation.Adopt(n.store.Image().Generation().ID)
}

// adoptLogDirs records the cluster's generation in the log dirs. It rejects one with partitions of another generation:
// they have other records at the same offsets and leader epochs, which neither replication nor a repair can detect.
func (n *Node) adoptLogDirs() error {
	cluster := n.store.Image().Generation()
	want := commitlog.ClusterGeneration{ID: cluster.ID}
	for _, dir := range n.dirs.Statuses() {
		if dir.Err != nil {
			continue
		}
		stored, err := commitlog.ReadGeneration(n.env.FS, dir.Path)
		if err != nil {
			return err
		}
		if stored == want {
			continue
		}
		contents, err := commitlog.InspectDir(n.env.FS, dir.Path)
		if err != nil {
			return err
		}
		inherited := stored.ID == cluster.ID || stored.Restored && cluster.Follows(stored.ID)
		if !inherited && mayHoldRecords(contents) {
			return fmt.Errorf("%s belongs to another generation of the cluster: the cluster was restored from a backup, "+
				"and this directory is not part of that restore. Replace it with an empty directory, and keep the old "+
				"one while you may need records that only it has. Do not copy its partitions, even quarantined ones, "+
				"into a log directory. See docs/reference/backup.md#nodes-that-are-not-restored", dir.Path)
		}
		if err := commitlog.WriteGeneration(n.env.FS, dir.Path, want); err != nil {
			return fmt.Errorf("recording the cluster generation: %w", err)
		}
	}
	return nil
}

// mayHoldRecords reports whether a log dir may have records that a replica or a repair would read. Neither reads a
// quarantined metadata log.
func mayHoldRecords(c commitlog.Contents) bool {
	isPartition := func(tp commitlog.TP) bool { return tp.Topic != raft.DirName }
	return c.Partitions > 0 || c.Err != nil || slices.ContainsFunc(c.Quarantined, isPartition)
}

// afterRegistration adds handlers that return BROKER_NOT_AVAILABLE until registered is closed. Before that, the log
// dirs may belong to another generation.
type afterRegistration struct {
	handlers   rpc.Handlers
	registered <-chan struct{}
}

func (a afterRegistration) Handle(key protocol.Key, handle rpc.Handler) {
	a.handlers.Handle(key, func(ctx context.Context, from metadata.BrokerID, m protocol.Message) (protocol.Message, error) {
		select {
		case <-a.registered:
			return handle(ctx, from, m)
		default:
			return nil, protocol.ErrBrokerNotAvailable
		}
	})
}
