package restore

import (
	"context"
	"sync"

	"golang.org/x/sync/semaphore"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/internal/remote/remotemeta"
	"github.com/travisjeffery/jocko/internal/remote/transfer"
)

// A Restorer is this node's part of all restores. It is safe for concurrent use.
type Restorer struct {
	opts       *Options
	inspector  inspector
	downloader *downloader
	releaser   *releaser
}

type partitionID = remotemeta.PartitionID

// New returns a Restorer. The caller must subscribe Apply to the metadata, and call Register and Run.
func New(o Options) *Restorer {
	inspector := inspector{nodes: o.Nodes, activeController: o.ActiveController}
	stores := &storeCache{buckets: o.Buckets}
	return &Restorer{
		opts: &o, inspector: inspector,
		downloader: &downloader{
			opts: &o, stores: stores, pacer: transfer.NewPacer(o.HasProducers),
			changed: timing.NewSignal(), slots: semaphore.NewWeighted(transfer.MaxConcurrent),
		},
		releaser: &releaser{
			opts: &o, stores: stores, inspector: inspector,
			changed: timing.NewSignal(), cache: make(map[checkpointID]map[metadata.TopicID]*archive.Topic),
		},
	}
}

// Register adds the handlers of other nodes' requests.
func (r *Restorer) Register(h rpc.Handlers) { h.Handle(protocol.InspectRestore, r.handleInspect) }

// Apply implements metadata.Publisher.
func (r *Restorer) Apply(_, _ *metadata.Image, delta *metadata.Delta) {
	if len(delta.Restores) > 0 {
		r.downloader.changed.Notify()
		r.releaser.changed.Notify()
	}
}

// Run continues the restores until ctx ends and the running requests have returned. It uses no timer unless the cluster has a restore.
func (r *Restorer) Run(ctx context.Context) {
	var wg sync.WaitGroup
	wg.Go(func() { r.downloader.run(ctx) })
	wg.Go(func() { r.releaser.run(ctx) })
	wg.Wait()
}
