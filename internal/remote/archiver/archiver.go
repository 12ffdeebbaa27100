// Package archiver backs a cluster up to a bucket, uploads tiered partitions, and restores topics. Read
// docs/internals/backup-and-tiering.md first: it defines the terms chain, position, round and checkpoint, and has the state diagrams.
//
// These parts run on every broker, for the partitions that the broker leads:
//
//   - The uploader schedules a chainWriter for each partition, which copies the log into objects.
//   - The committer has the controller commit the changes of tiered partitions.
//   - The repairer uploads records again that the bucket has lost. It also works for the partitions that the broker follows.
//   - The restorer runs a loader for each partition that is being restored, which appends the backup's records to the log.
//
// These parts run on the active controller's node:
//
//   - The checkpointer runs a round in each interval, which takes a cut, has the leaders upload up to it, and writes a checkpoint.
//   - The deletion of a topic runs a final round for that topic.
//   - The collector deletes expired checkpoints, and the objects that no remaining checkpoint needs.
//   - A plan checks an operator's request to restore, and begins the restore.
//   - The releaser completes a restore: it stores the group offsets, and shows the topic to clients.
//
// Invariants:
//
//   - No produce request, election or startup waits for the bucket.
//   - A checkpoint has nothing that happened after its time. Its topics are from one moment, except those that it marks as inexact.
//   - The chain of a tiered partition is never replaced.
//   - Every committed position is one history of its partition, and all of its objects were written before the commit.
//   - A restore never changes the objects that it reads, and only appends to a log that never had a record.
//   - A node opens only the buckets that its static configuration names, whatever a request or the metadata says.
package archiver

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/zeebo/xxh3"
	"golang.org/x/sync/errgroup"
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
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/internal/remote/bucket"
	"github.com/travisjeffery/jocko/internal/remote/remotelog"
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

// Archiver is this node's part of the backup and of restores. It is safe for concurrent use.
type Archiver struct {
	Options
	uploader     *uploader
	committer    *committer
	repairer     *repairer
	checkpointer *checkpointer
	collector    *collector
	restorer     *restorer
	releaser     *releaser

	// planning keeps the collector from expiring a checkpoint that a restore has just chosen. A request to restore holds this lock
	// until its restore is in the metadata, and the collector holds it while it deletes checkpoints.
	planning *semaphore.Weighted
	// holding is held by the round for which the commits wait.
	holding *semaphore.Weighted
	// lifetime ends when the context of Run does. It bounds the work that outlasts a request.
	lifetime    context.Context
	endLifetime context.CancelFunc
	// startedAt is when Run was called, or nil before that.
	startedAt atomic.Pointer[time.Time]
	// completedAt is when this node last learned of a complete checkpoint, or nil. Unlike the checkpoint's own time, it does not
	// depend on the controller's clock.
	completedAt atomic.Pointer[time.Time]
	// ownBucket caches the result of OwnBucket.
	ownBucket atomic.Pointer[bucket.Store]
}

const (
	// maxTransfers bounds the partitions that a broker uploads or restores at once, and other concurrent requests.
	maxTransfers = 16
	// failoverTime is how long an election or the loading of a coordinator may take.
	failoverTime = 10 * time.Second
	// recordsPerUpdate bounds one entry of the metadata log.
	recordsPerUpdate = 2000
	// forever is the timeout of a wait that only a signal or a context ends.
	forever = time.Duration(math.MaxInt64)
)

var retryPolicy = timing.Backoff{Min: 250 * time.Millisecond, Max: 30 * time.Second}

var (
	// errOtherLeaderEpoch is why the controller commits nothing from a deposed leader. The current leader continues from the position
	// that was committed before its election, so a later commit by the deposed leader would fork the chain.
	errOtherLeaderEpoch = errors.New("the partition's leader epoch has changed")
	errMetadataBehind   = protocol.Reject(protocol.ErrRequestTimedOut, "the node has not received the latest metadata in time; the request is repeated")
)

// New returns an Archiver. The caller must subscribe Apply to the metadata, and call Register and Run.
func New(o Options) *Archiver {
	a := &Archiver{Options: o, planning: semaphore.NewWeighted(1), holding: semaphore.NewWeighted(1)}
	a.lifetime, a.endLifetime = context.WithCancel(context.Background())
	a.uploader = &uploader{
		archiver: a, pacer: newPacer(o.Pacer.HasProducers), logLimiter: throttle.NewLogLimiter(1, time.Minute),
		queued: timing.NewSignal(), hasBackup: timing.NewSignal(), uploads: make(map[partitionID]*upload),
	}
	a.committer = &committer{archiver: a, queued: timing.NewSignal()}
	a.repairer = &repairer{archiver: a}
	a.checkpointer = &checkpointer{archiver: a, lock: semaphore.NewWeighted(1)}
	a.collector = &collector{archiver: a, due: timing.NewSignal()}
	a.restorer = &restorer{archiver: a, pacer: newPacer(o.Pacer.HasProducers), changed: timing.NewSignal(), slots: semaphore.NewWeighted(maxTransfers)}
	a.releaser = &releaser{archiver: a, changed: timing.NewSignal(), cache: make(map[checkpointID]map[metadata.TopicID]*archive.Topic)}
	return a
}

// Register adds the handlers of other nodes' requests.
func (a *Archiver) Register(h rpc.Handlers) {
	h.Handle(protocol.ReadPositions, a.uploader.handleReadPositions)
	h.Handle(protocol.UploadPartitions, a.uploader.handleUpload)
	h.Handle(protocol.CommitTiers, a.handleCommit)
	h.Handle(protocol.InspectTier, a.handleInspectTier)
	h.Handle(protocol.InspectRestore, a.restorer.handleInspect)
}

// Apply implements metadata.Publisher.
func (a *Archiver) Apply(prev, next *metadata.Image, delta *metadata.Delta) {
	before, after := prev.Backup(), next.Backup()
	hasNewCheckpoint := before != nil && after != nil && after.TimeMs != before.TimeMs
	if hasNewCheckpoint && after.Problem == "" {
		a.completedAt.Store(new(time.Now()))
	}
	if after != nil {
		a.uploader.hasBackup.Notify()
	}
	if len(delta.Restores) > 0 {
		a.restorer.changed.Notify()
		a.releaser.changed.Notify()
	}
}

// Run runs all parts until ctx ends, and then returns nil. On a node without a URL, they use no timer unless the cluster has
// a backup or a restore.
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
		wg.Go(func() { a.repairer.run(ctx) })
	}
	<-ctx.Done()
	a.endLifetime()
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

func (a *Archiver) retention() time.Duration {
	return config.BackupRetentionMs.In(a.Config(a.Store.Image()))
}

// newNonce returns a random positive number.
func (a *Archiver) newNonce() int64 {
	id := a.NewID()
	return int64(xxh3.Hash(id[:])>>1 | 1)
}

// openRestoreBucket returns a new store for the URL of a restore. An empty URL stands for remote.storage.url.
//
// The URL comes from a client, directly or through a RestoreRecord. It only selects one of the configured URLs, because the client
// could otherwise make the node read a private directory, or send its credentials to any address.
func (a *Archiver) openRestoreBucket(url string) (bucket.Store, error) {
	if url == "" {
		return a.openOwnBucket(requireExistingDir)
	}
	configured, err := a.findConfiguredURL(url)
	if err != nil {
		return nil, err
	}
	return a.OpenBucket(configured, requireExistingDir)
}

// Only a new backup creates the directory of a file URL. If the directory is missing later, a mount was probably lost.
const (
	createMissingDir   = true
	requireExistingDir = false
)

// openOwnBucket returns a new store for remote.storage.url.
func (a *Archiver) openOwnBucket(create bool) (bucket.Store, error) {
	if a.URL == "" {
		return nil, bucket.SettingsError{Err: fmt.Errorf("%s is not set, so this node cannot use the bucket: set it on every node", config.RemoteStorageURL.Name)}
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
	if err := bucket.CheckURL(requested); err != nil { // An invalid URL may hold a secret, so no error may quote it.
		return "", err
	}
	for _, configured := range append([]string{a.URL}, a.RestoreURLs...) {
		if bucket.IsSameLocation(configured, requested) {
			return configured, nil
		}
	}

	key := config.RemoteStorageRestoreURLs.Name
	for i, configured := range a.RestoreURLs { // The operator may have meant to allow the request with an invalid entry.
		if err := bucket.CheckURL(configured); err != nil {
			return "", fmt.Errorf("entry %d of %s on node %d is invalid: %w", i+1, key, a.Store.Self(), err)
		}
	}
	entry := strings.ReplaceAll(requested, ",", "%2C") // A comma would end the entry.
	return "", bucket.SettingsError{Err: fmt.Errorf("node %d reads only the backups that its configuration names: "+
		"add %s to %s on every node, and restart the nodes", a.Store.Self(), entry, key)}
}

// OwnBucket returns the shared store for remote.storage.url. It fails if that is not set or not usable.
func (a *Archiver) OwnBucket() (bucket.Store, error) {
	if a.ownBucket.Load() == nil {
		store, err := a.openOwnBucket(requireExistingDir)
		if err != nil {
			return nil, err
		}
		a.ownBucket.CompareAndSwap(nil, &store)
	}
	return *a.ownBucket.Load(), nil
}

// confirmController returns an error unless this node is the active controller. After a success, the node's image has every
// committed record.
func (a *Archiver) confirmController(ctx context.Context) error {
	return a.Controller.UpdateBackup(ctx, func(*metadata.Image) ([]metadata.Record, error) { return nil, nil })
}

// commitEach commits the records that decide returns for each item. It splits the items among several entries of the
// metadata log, so a failure can leave some of them committed. decide receives the latest image, on the controller's
// goroutine. After a timeout, decide may still run although commitEach has returned.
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

// forEach calls f for each item, up to maxTransfers at once. The first error cancels the other calls, and is returned.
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

// A partitionID is a topic ID and a partition index.
type partitionID = protocol.UploadPartitionsRequestPartition

func listPartitions(t *metadata.Topic) (ids []partitionID) {
	for _, p := range t.Partitions {
		ids = append(ids, partitionID{TopicId: t.ID, Partition: p.ID})
	}
	return ids
}

// findPartition returns a partition's metadata, or nil if its topic was deleted.
func findPartition(img *metadata.Image, id partitionID) *metadata.Partition {
	if t := img.TopicByID(id.TopicId); t != nil && id.Partition >= 0 && int(id.Partition) < len(t.Partitions) {
		return t.Partitions[id.Partition]
	}
	return nil
}

// findProgress returns what the controller has committed about a partition's objects.
func findProgress(img *metadata.Image, id partitionID) archive.Progress {
	return archive.ProgressOf(img.Archive(id.TopicId, id.Partition))
}

// findChainID returns the directory of a partition's chain in the image's backup.
func findChainID(img *metadata.Image, id partitionID, c archive.Chain) archive.ChainID {
	return archive.ChainID{Backup: img.Backup().Id, Topic: id.TopicId, Partition: id.Partition, Number: c.Number}
}

// recordProgress returns the records that commit a partition's next state.
func recordProgress(id partitionID, next archive.Progress) []metadata.Record {
	return []metadata.Record{next.Record(id.TopicId, id.Partition)}
}

// newCommitPoint describes a commit on top of an image, which must have a backup.
func newCommitPoint(img *metadata.Image) archive.CommitPoint {
	return archive.CommitPoint{MetadataIndex: int64(img.Index()), NextCheckpoint: img.Backup().ClaimedNumber + 1}
}

// isInEpoch reports whether a partition exists and has the given leader epoch.
func isInEpoch(img *metadata.Image, id partitionID, epoch record.LeaderEpoch) bool {
	p := findPartition(img, id)
	return p != nil && p.LeaderEpoch == epoch
}

func partitionName(topic string, index int32) string { return fmt.Sprintf("%s-%d", topic, index) }

func topicResource(name string) metadata.Resource {
	return metadata.Resource{Type: metadata.TopicResource, Name: name}
}

// A failure has the last error of an operation that is retried. The failure is persistent once all attempts have failed for longer
// than health.Patience, and only then worth an operator's attention. It is safe for concurrent use, and the zero value has no error.
type failure struct {
	mu  sync.Mutex
	err error
	// since is the time of the first failed attempt, and lasted is the time from there to the last one.
	since  time.Time
	lasted time.Duration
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

// get returns whether the failure is persistent, and the error of the last attempt, which is nil after a success.
func (f *failure) get() (isPersistent bool, _ error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.lasted > health.Patience, f.err
}

// needsOperator reports whether an error comes from a wrong setting, which retries alone do not end.
func needsOperator(err error) bool {
	_, ok := errors.AsType[bucket.SettingsError](err)
	return ok
}

// isCorrupt reports whether an error is about a missing or corrupt object.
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
