// Package archiver backs a cluster up to a bucket, and restores topics from one (decision 0079).
//
// On every broker, the uploader and the restorer copy the partitions that it leads. On the active controller's node, the
// checkpointer commits their positions and writes checkpoints, the collector deletes what has expired, and the releaser completes
// restores. The leader of a tiered partition has its changes committed at once, through the committer (decision 0080).
//
// Invariants:
//
//   - No write, election or startup waits for the bucket.
//   - The chain of a tiered partition is never replaced.
//   - Every committed position is one history of its partition, all of whose objects were written.
//   - A restore only reads from the bucket, and only appends to a log that never had a record.
//   - A node opens only the buckets that its static configuration names, whatever a request or the metadata says.
package archiver

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/zeebo/xxh3"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/travisjeffery/jocko/internal/archive"
	"github.com/travisjeffery/jocko/internal/bucket"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/controller"
	"github.com/travisjeffery/jocko/internal/health"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/mirror"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/record"
	"github.com/travisjeffery/jocko/internal/remotelog"
	"github.com/travisjeffery/jocko/internal/replica"
	"github.com/travisjeffery/jocko/internal/rpc"
	"github.com/travisjeffery/jocko/internal/throttle"
	"github.com/travisjeffery/jocko/internal/timing"
)

// Options configures New. All fields but URL and RestoreURLs are required.
type Options struct {
	URL         string   // remote.storage.url
	RestoreURLs []string // remote.storage.restore.urls
	OpenBucket  func(url string, create bool) (bucket.Store, error)
	DataDirs    []string // log.dirs and metadata.log.dir

	Store    *metadata.Store
	Config   func(*metadata.Image) *config.Broker
	Replicas *replica.Replicas
	Remote   *remotelog.Reader // Run closes it
	Pacer    *throttle.Pacer
	Nodes    rpc.Caller
	// Controller is this node's.
	Controller       *controller.Controller
	ActiveController func() metadata.BrokerID
	// CreateOffsetsTopic creates __consumer_offsets and waits until it is in the local image.
	CreateOffsetsTopic func(context.Context) error

	NewID  func() protocol.UUID
	Now    func() time.Time // wall clock
	Logger *slog.Logger
	// Changes receives the ACLs that a restore creates, and its completion.
	Changes *slog.Logger
}

// Archiver is this node's part of the backup and of restores. It is safe for concurrent use.
type Archiver struct {
	Options
	uploader     *uploader
	committer    *committer
	checkpointer *checkpointer
	collector    *collector
	restorer     *restorer
	releaser     *releaser

	// planning is held from the choice of a checkpoint until its restore is in the metadata, and while checkpoints expire.
	planning    *semaphore.Weighted
	startedAt   atomic.Pointer[time.Time] // nil before Run
	completedAt atomic.Pointer[time.Time] // when this node last learned of a complete checkpoint, or nil
	ownBucket   atomic.Pointer[bucket.Store]
}

const (
	// maxTransfers bounds the partitions that a broker uploads or restores at once, and other concurrent requests.
	maxTransfers = 16
	// failoverTime is how long an election or the loading of a coordinator may take.
	failoverTime = 10 * time.Second
	// recordsPerUpdate bounds one entry of the metadata log.
	recordsPerUpdate = 2000
)

var retryPolicy = timing.Backoff{Min: 250 * time.Millisecond, Max: 30 * time.Second}

// New returns an Archiver. The caller must subscribe Apply to the metadata, and call Register and Run.
func New(o Options) *Archiver {
	a := &Archiver{Options: o, planning: semaphore.NewWeighted(1)}
	a.uploader = &uploader{archiver: a, pacer: newPacer(o.Pacer.HasProducers), queued: timing.NewSignal(), hasBackup: timing.NewSignal(), uploads: make(map[partitionID]*upload)}
	a.committer = &committer{archiver: a, queued: timing.NewSignal()}
	a.checkpointer = &checkpointer{archiver: a, lock: semaphore.NewWeighted(1)}
	a.collector = &collector{archiver: a, due: timing.NewSignal()}
	a.restorer = &restorer{archiver: a, pacer: newPacer(o.Pacer.HasProducers), changed: timing.NewSignal(), slots: semaphore.NewWeighted(maxTransfers)}
	a.releaser = &releaser{archiver: a, changed: timing.NewSignal(), cache: make(map[checkpointID]map[metadata.TopicID]*archive.Topic)}
	return a
}

// Register adds the handlers of other nodes' requests.
func (a *Archiver) Register(h rpc.Handlers) {
	h.Handle(protocol.UploadPartitions, a.uploader.handleUpload)
	h.Handle(protocol.CommitTiers, a.handleCommit)
	h.Handle(protocol.InspectRestore, a.restorer.handleInspect)
}

// Apply implements metadata.Publisher.
func (a *Archiver) Apply(prev, next *metadata.Image, delta *metadata.Delta) {
	if b := next.Backup(); b != nil && prev.Backup() != nil && b.TimeMs != prev.Backup().TimeMs && b.Problem == "" {
		a.completedAt.Store(new(time.Now()))
	}
	if next.Backup() != nil {
		a.uploader.hasBackup.Notify()
	}
	if len(delta.Restores) > 0 {
		a.restorer.changed.Notify()
		a.releaser.changed.Notify()
	}
}

// Run runs until ctx ends, and then returns nil. Without a URL, an earlier backup and a restore, it never wakes up.
func (a *Archiver) Run(ctx context.Context) error {
	a.startedAt.Store(new(time.Now()))
	var wg sync.WaitGroup
	wg.Go(func() { a.restorer.run(ctx) })
	wg.Go(func() { a.releaser.run(ctx) })
	wg.Go(func() { a.uploader.dispatch(ctx) })
	wg.Go(func() { a.uploader.watch(ctx) })
	wg.Go(func() { a.committer.run(ctx) })
	if a.URL != "" {
		wg.Go(func() { a.checkpointer.run(ctx) })
		wg.Go(func() { a.collector.run(ctx) })
	}
	<-ctx.Done()
	a.Remote.Close()

	// A call to a network file system that hangs cannot be canceled, and must not prevent a clean shutdown.
	ended := timing.NewSignal()
	go func() {
		wg.Wait()
		ended.Notify()
	}()
	ended.Wait(context.Background(), health.Patience)
	if store := a.ownBucket.Load(); store != nil {
		(*store).Close()
	}
	return nil
}

func (a *Archiver) isController() bool { return a.ActiveController() == a.Store.Self() }

func (a *Archiver) interval() time.Duration {
	return config.BackupIntervalMs.In(a.Config(a.Store.Image()))
}

// newNonce returns a random positive number.
func (a *Archiver) newNonce() int64 {
	id := a.NewID()
	return int64(xxh3.Hash(id[:])>>1 | 1)
}

// openBucket returns a new store for a URL or, if that is empty, for remote.storage.url. It is the only caller of OpenBucket.
//
// A URL comes from a client, directly or through a RestoreRecord. It only selects one of the configured URLs, because the client
// could otherwise make the node read a private directory, or send its credentials to any address.
func (a *Archiver) openBucket(url string, create bool) (bucket.Store, error) {
	if url != "" {
		configured, err := a.findConfiguredURL(url)
		if err != nil {
			return nil, err
		}
		return a.OpenBucket(configured, false)
	}
	if a.URL == "" {
		return nil, bucket.SettingsError{Err: fmt.Errorf("%s is not set, and every node needs it", config.RemoteStorageURL.Name)}
	}
	for _, dir := range a.DataDirs {
		if bucket.IsInDir(a.URL, dir) {
			return nil, bucket.SettingsError{Err: fmt.Errorf(
				"%s is in the data directory %s, and would be lost with it: choose a directory on another disk", config.RemoteStorageURL.Name, dir)}
		}
	}
	store, err := a.OpenBucket(a.URL, create)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", config.RemoteStorageURL.Name, err)
	}
	return store, nil
}

// findConfiguredURL returns the URL in this node's configuration that names the same location as requested. If there is none, it
// returns a bucket.SettingsError.
func (a *Archiver) findConfiguredURL(requested string) (string, error) {
	if err := bucket.CheckURL(requested); err != nil { // an invalid URL may hold a secret, so no error may quote it
		return "", err
	}
	for _, configured := range append([]string{a.URL}, a.RestoreURLs...) {
		if bucket.IsSameLocation(configured, requested) {
			return configured, nil
		}
	}

	key := config.RemoteStorageRestoreURLs.Name
	for i, configured := range a.RestoreURLs { // the operator may have meant to allow the request with this entry
		if err := bucket.CheckURL(configured); err != nil {
			return "", fmt.Errorf("entry %d of %s on node %d is invalid: %w", i+1, key, a.Store.Self(), err)
		}
	}
	entry := strings.ReplaceAll(requested, ",", "%2C") // a comma would end the entry
	return "", bucket.SettingsError{Err: fmt.Errorf("node %d reads only the backups that its configuration names: "+
		"add %s to %s on every node, and restart the nodes", a.Store.Self(), entry, key)}
}

// OwnBucket returns the shared store for remote.storage.url. It fails if that is not set or not usable.
func (a *Archiver) OwnBucket() (bucket.Store, error) {
	if a.ownBucket.Load() == nil {
		store, err := a.openBucket("", false)
		if err != nil {
			return nil, err
		}
		a.ownBucket.CompareAndSwap(nil, &store)
	}
	return *a.ownBucket.Load(), nil
}

// confirmController returns an error unless this node is the active controller. Its image is then current.
func (a *Archiver) confirmController(ctx context.Context) error {
	return a.Controller.UpdateBackup(ctx, func(*metadata.Image) ([]metadata.Record, error) { return nil, nil })
}

// commitEach commits the records that decide returns for each item, in bounded entries. decide runs on the controller's goroutine,
// and may do so even after commitEach has failed.
func commitEach[T any](ctx context.Context, a *Archiver, items []T, decide func(*metadata.Image, T) []metadata.Record) error {
	for chunk := range slices.Chunk(items, recordsPerUpdate) {
		err := a.Controller.UpdateBackup(ctx, func(img *metadata.Image) (records []metadata.Record, _ error) {
			for _, item := range chunk {
				records = append(records, decide(img, item)...)
			}
			return records, nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// forEach calls f concurrently, until one call fails.
func forEach[T any](ctx context.Context, items []T, f func(context.Context, T) error) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(maxTransfers)
	for _, item := range items {
		g.Go(func() error {
			if err := ctx.Err(); err != nil {
				return err
			}
			return f(ctx, item)
		})
	}
	return g.Wait()
}

type partitionID = protocol.UploadPartitionsRequestPartition

func listPartitions(t *metadata.Topic) (ids []partitionID) {
	for _, p := range t.Partitions {
		ids = append(ids, partitionID{TopicId: t.ID, Partition: p.ID})
	}
	return ids
}

// findPartition returns nil if the topic was deleted.
func findPartition(img *metadata.Image, id partitionID) *metadata.Partition {
	if t := img.TopicByID(id.TopicId); t != nil && id.Partition >= 0 && int(id.Partition) < len(t.Partitions) {
		return t.Partitions[id.Partition]
	}
	return nil
}

func isInEpoch(img *metadata.Image, id partitionID, epoch record.LeaderEpoch) bool {
	p := findPartition(img, id)
	return p != nil && p.LeaderEpoch == epoch
}

func partitionName(topic string, index int32) string { return fmt.Sprintf("%s-%d", topic, index) }

func topicResource(name string) metadata.Resource {
	return metadata.Resource{Type: metadata.TopicResource, Name: name}
}

// listTopicDefaults returns this node's defaults of the configs that decide which records a topic accepts and keeps.
func (a *Archiver) listTopicDefaults(img *metadata.Image) config.Map {
	defaults := make(config.Map)
	for _, e := range config.DescribeTopic(nil, a.Config(img), 1) {
		if e.Value != nil && slices.Contains(mirror.InheritedConfigs, e.Name) {
			defaults[e.Name] = *e.Value
		}
	}
	return defaults
}

// A failure is the last error of something that is retried. It is safe for concurrent use, and the zero value is none.
type failure struct {
	mu     sync.Mutex
	err    error
	since  time.Time
	lasted time.Duration // until the last attempt
}

// update records the outcome of an attempt, and reports whether that has made the failure persistent.
func (f *failure) update(err error) (hasBecomePersistent bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	wasPersistent := f.lasted > health.Patience
	if f.err == nil || err == nil {
		f.since = time.Now()
	}
	f.err = err
	f.lasted = time.Since(f.since)
	return !wasPersistent && f.lasted > health.Patience
}

// get returns the last error, if any, and whether attempts have failed for longer than a brief error explains.
func (f *failure) get() (isPersistent bool, _ error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.lasted > health.Patience, f.err
}

func needsOperator(err error) bool {
	_, ok := errors.AsType[bucket.SettingsError](err)
	return ok
}

func isCorrupt(err error) bool {
	_, ok := errors.AsType[*archive.CorruptError](err)
	return ok
}

func describeError(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}
