package remote

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/zeebo/xxh3"
	"golang.org/x/sync/semaphore"

	"github.com/travisjeffery/jocko/internal/base/throttle"
	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/cluster/controller"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/remote/access"
	"github.com/travisjeffery/jocko/internal/remote/bucket"
	"github.com/travisjeffery/jocko/internal/remote/checkpoint"
	"github.com/travisjeffery/jocko/internal/remote/remotelog"
	"github.com/travisjeffery/jocko/internal/remote/restore"
	"github.com/travisjeffery/jocko/internal/remote/upload"
)

// Options configures New. All fields but URL and RestoreURLs are required.
type Options struct {
	// URL is remote.storage.url, and RestoreURLs is remote.storage.restore.urls.
	URL         string
	RestoreURLs []string
	// OpenBucket is bucket.Open with the node's file system and network. create is bucket.Options.Create.
	OpenBucket func(url string, create bool) (bucket.Store, error)
	// DataDirs has log.dirs and metadata.log.dir, in which the bucket must not be.
	DataDirs []string

	Store    *metadata.Store
	Config   func(*metadata.Image) *config.Broker
	Replicas *replica.Replicas
	// Remote reads tiered partitions. Run closes it before returning.
	Remote *remotelog.Reader
	Pacer  *throttle.Pacer
	Nodes  rpc.Caller
	// Controller is this node's controller, which commits records only while it is the active one.
	Controller *controller.Controller
	// ActiveController returns the ID of the active controller's node, or a negative ID if there is none.
	ActiveController func() metadata.BrokerID
	// CreateOffsetsTopic creates __consumer_offsets and waits until it is in the local image.
	CreateOffsetsTopic func(context.Context) error

	NewID func() protocol.UUID
	// Now reads the wall clock.
	Now func() time.Time
	// ExpiryTime is the time by which the records of tiered topics expire.
	ExpiryTime timing.ExpiryTime
	Logger     *slog.Logger
	// Changes is the log of administrative changes. It receives each ACL and each topic that a restore brings back.
	Changes *slog.Logger
}

// Storage is this node's part of the backup, of tiered storage and of restores. It is safe for concurrent use.
type Storage struct {
	opts         Options
	buckets      *access.Buckets
	uploader     *upload.Uploader
	checkpointer *checkpoint.Checkpointer
	restorer     *restore.Restorer
	// startedAt is when Run was called, or nil before that.
	startedAt atomic.Pointer[time.Time]
}

// New returns a Storage. The caller must subscribe Apply to the metadata, and call Register and Run.
func New(o Options) *Storage {
	s := &Storage{opts: o}
	planning := semaphore.NewWeighted(1)
	newNonce := func() int64 {
		id := o.NewID()
		return int64(xxh3.Hash(id[:])>>1 | 1)
	}
	s.buckets = access.NewBuckets(access.Options{
		URL: o.URL, RestoreURLs: o.RestoreURLs, Open: o.OpenBucket, DataDirs: o.DataDirs, Self: o.Store.Self,
	})
	s.uploader = upload.New(upload.Options{
		Buckets: s.buckets, Store: o.Store, Config: o.Config, Replicas: o.Replicas, Remote: o.Remote, HasProducers: o.Pacer.HasProducers,
		Nodes: o.Nodes, Controller: o.Controller, ActiveController: o.ActiveController,
		NewNonce: newNonce, Now: o.Now, ExpiryTime: o.ExpiryTime, Logger: o.Logger,
	})
	s.checkpointer = checkpoint.New(checkpoint.Options{
		Buckets: s.buckets, Store: o.Store, Config: o.Config,
		Nodes: o.Nodes, Controller: o.Controller, ActiveController: o.ActiveController,
		Planning: planning, IsBrokerMisconfigured: s.uploader.IsMisconfigured,
		NewNonce: newNonce, Now: o.Now, Uptime: s.uptime, Logger: o.Logger,
	})
	s.restorer = restore.New(restore.Options{
		Buckets: s.buckets, Store: o.Store, Config: o.Config, Replicas: o.Replicas, HasProducers: o.Pacer.HasProducers,
		Nodes: o.Nodes, Controller: o.Controller, ActiveController: o.ActiveController, CreateOffsetsTopic: o.CreateOffsetsTopic,
		Backup: s.checkpointer, Planning: planning,
		NewID: o.NewID, Now: o.Now, Logger: o.Logger, Changes: o.Changes,
	})
	return s
}

// Register adds the handlers of other nodes' requests.
func (s *Storage) Register(h rpc.Handlers) {
	s.uploader.Register(h)
	s.checkpointer.Register(h)
	s.restorer.Register(h)
}

// Apply implements metadata.Publisher.
func (s *Storage) Apply(prev, next *metadata.Image, delta *metadata.Delta) {
	s.checkpointer.Apply(prev, next, delta)
	s.uploader.Apply(prev, next, delta)
	s.restorer.Apply(prev, next, delta)
}

// Run runs all parts until ctx ends, and then returns nil. On a node without a URL, they use no timer unless the cluster has
// a backup or a restore.
func (s *Storage) Run(ctx context.Context) error {
	s.startedAt.Store(new(time.Now()))
	var wg sync.WaitGroup
	wg.Go(func() { s.restorer.Run(ctx) })
	wg.Go(func() { s.uploader.Run(ctx) })
	wg.Go(func() { s.checkpointer.Run(ctx) })
	<-ctx.Done()
	s.opts.Remote.Close()

	// A call to a network file system that hangs cannot be canceled, and must not prevent a clean shutdown.
	ended := timing.NewSignal()
	go func() {
		wg.Wait()
		ended.Notify()
	}()
	ended.Wait(context.Background(), health.Patience)
	s.buckets.Close()
	return nil
}

// uptime returns the time since Run was called, or 0 before that.
func (s *Storage) uptime() time.Duration {
	if at := s.startedAt.Load(); at != nil {
		return time.Since(*at)
	}
	return 0
}

// OwnBucket is access.Buckets.Own.
func (s *Storage) OwnBucket() (bucket.Store, error) { return s.buckets.Own() }

// AwaitUploads is upload.Uploader.AwaitUploads.
func (s *Storage) AwaitUploads(ctx context.Context, partitions []*replica.Partition) {
	s.uploader.AwaitUploads(ctx, partitions)
}

// KeepsTrimmed is checkpoint.Checkpointer.KeepsTrimmed.
func (s *Storage) KeepsTrimmed(p *replica.Partition) bool { return s.checkpointer.KeepsTrimmed(p) }

// HideRecords is checkpoint.Checkpointer.HideRecords.
func (s *Storage) HideRecords(ctx context.Context, trims []protocol.HideRecordsRequestTrim) error {
	return s.checkpointer.HideRecords(ctx, trims)
}

// ReportCrowding is checkpoint.Checkpointer.ReportCrowding.
func (s *Storage) ReportCrowding(ctx context.Context, topics []metadata.TopicID) error {
	return s.checkpointer.ReportCrowding(ctx, topics)
}

// Deletions returns what the controller needs in order to delete backed-up topics.
func (s *Storage) Deletions() controller.Backup { return s.checkpointer }
