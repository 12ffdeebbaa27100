package replica

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/partition/replica/isr"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/remote/remotelog"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// Replicas is the set of partitions that have a replica on this broker. Its Apply method is a metadata publisher.
type Replicas struct {
	lastFetch sync.Map // from a fetcherKey to the time.Time of its last Fetch; see RecordFetch

	// Rebuilds counts the stale replicas that were quarantined to be rebuilt.
	Rebuilds atomic.Int64

	store        *metadata.Store
	dirs         *commitlog.Dirs
	broker       func(*metadata.Image) *config.Broker
	metrics      *metrics.Metrics
	logger       *slog.Logger
	ring         *tailRing
	remote       *remotelog.Reader
	lease        func() time.Duration
	session      time.Duration
	maxLag       time.Duration
	onRoleChange func(*Partition)
	onRetire     func(*commitlog.Log)

	mu     sync.RWMutex
	byName map[string]*topic
	byID   map[metadata.TopicID]*topic

	// queue runs role changes, which block on disk I/O.
	queue *queue
	// starting is true while metadata from earlier runs is replayed, when partitions may already have logs.
	starting atomic.Bool
	deleted  map[metadata.TopicID]bool // see SetDeletedTopics

	// headStartEnd is deletionHeadStart after the latest deletion. A time in each target would enlarge every partition.
	headStartEnd atomic.Pointer[time.Time]
}

// topic holds a topic's partitions by index. It is immutable and replaced on change.
type topic struct {
	name       string
	isHidden   bool
	id         metadata.TopicID
	traffic    *metrics.Topic
	config     *topicConfig
	partitions []*Partition // nil where this broker has no replica
	// metadataPartitions holds the latest metadata of each partition.
	metadataPartitions []*metadata.Partition
}

// Options configures New.
type Options struct {
	Store    *metadata.Store
	Dirs     *commitlog.Dirs
	Broker   func(*metadata.Image) *config.Broker // returns the effective broker config for an image
	Metrics  *metrics.Metrics
	Logger   *slog.Logger
	TailRing int64             // bytes of recent batches kept in memory for all partitions
	Remote   *remotelog.Reader // needed once a partition is tiered
	// Lease returns the time left on the controller's lease, during which this broker cannot be fenced for
	// missed heartbeats; 0 or less if it has none. It is called for each request. Nil: the broker is standalone.
	Lease func() time.Duration
	// Session is broker.session.timeout.ms, the length of a lease.
	Session time.Duration
	// MaxLag is replica.lag.time.max.ms. A follower that lags for longer is removed from the ISR.
	MaxLag time.Duration
	// OnRoleChange, if not nil, is called when a partition's role or epoch changes. The partition is locked, so it
	// must neither block nor call the partition.
	OnRoleChange func(*Partition)
	// OnRetire, if not nil, receives the quarantined log of a replica that was rebuilt or removed, and must delete it
	// once it is redundant. It must not block. If it is nil, such a log is deleted immediately.
	OnRetire func(*commitlog.Log)
}

// New returns an empty set. The first Apply populates it.
func New(o Options) *Replicas {
	r := &Replicas{
		store: o.Store, dirs: o.Dirs, broker: o.Broker, metrics: o.Metrics, logger: o.Logger, remote: o.Remote,
		ring: &tailRing{budget: o.TailRing, expiryInterval: tailExpiryInterval}, lease: o.Lease, session: o.Session,
		onRoleChange: o.OnRoleChange, onRetire: o.OnRetire, maxLag: o.MaxLag,
		byName: make(map[string]*topic), byID: make(map[metadata.TopicID]*topic),
	}
	if r.onRoleChange == nil {
		r.onRoleChange = func(*Partition) {}
	}
	r.queue = newQueue(r.reconcile)
	return r
}

// SetDeletedTopics sets the IDs of topics whose deletion is in the metadata log and happened while this broker was
// down or starting. Topic IDs are never reused, so this is safe even if the log was restored from an older copy. It
// must be called before the first Apply.
func (r *Replicas) SetDeletedTopics(ids map[metadata.TopicID]bool) { r.deleted = ids }

// AwaitReconciled blocks until every partition reflects the metadata applied so far. It returns ctx.Err() if ctx is
// done first, and reconciliation continues. A partition that fails to open is not an error.
func (r *Replicas) AwaitReconciled(ctx context.Context) error { return r.queue.wait(ctx) }

// FinishStartup ends the startup phase that the first Apply began. Partitions added afterwards are new and have no
// existing log. It blocks until all partitions from earlier runs have been opened or have failed.
//
// It deletes the directories of deleted topics (see SetDeletedTopics). Other orphaned directories are only logged,
// because the metadata may have lost the topic or partition.
//
// It returns ctx.Err() if ctx is done first. The startup phase has then not ended, and nothing was deleted.
func (r *Replicas) FinishStartup(ctx context.Context) error {
	if err := r.AwaitReconciled(ctx); err != nil {
		return err
	}
	r.starting.Store(false)
	r.retainMissingLogs()
	for _, log := range r.dirs.Logs() {
		tp := log.TP()
		p, err := r.ByName(tp.Topic, tp.Partition)
		if err == nil && p.Log() == log {
			continue
		}
		msg := "unknown topic; ignoring its partition directory"
		switch {
		case r.deleted[log.TopicID()]:
			r.removeOrphanLog(log)
			continue
		case r.store.Image().TopicByID(log.TopicID()) != nil:
			msg = "unknown partition; ignoring its directory"
		}
		r.logger.Warn(msg, "topic", tp.Topic, "partition", tp.Partition, "dir", log.Dir(), "id", log.TopicID())
	}
	return nil
}

// Close stops all partitions and waits for them, so nothing is appended after it returns. The logs are kept, and
// later metadata changes are ignored. It always returns nil.
func (r *Replicas) Close() error {
	r.queue.close()
	r.All(func(p *Partition) bool {
		r.end(p, &target{end: endStop})
		return true
	})
	return r.AwaitReconciled(context.Background())
}

// ByName finds a partition by its topic's name. It returns UNKNOWN_TOPIC_OR_PARTITION if the partition does not exist,
// and NOT_LEADER_OR_FOLLOWER if this broker has no replica of it.
func (r *Replicas) ByName(name string, index int32) (*Partition, error) {
	r.mu.RLock()
	t := r.byName[name]
	r.mu.RUnlock()
	return t.partition(index, protocol.ErrUnknownTopicOrPartition)
}

// ByID finds a partition by its topic's ID. It fails like ByName, but returns UNKNOWN_TOPIC_ID if the topic does not
// exist.
func (r *Replicas) ByID(id metadata.TopicID, index int32) (*Partition, error) {
	r.mu.RLock()
	t := r.byID[id]
	r.mu.RUnlock()
	return t.partition(index, protocol.ErrUnknownTopicId)
}

// partition returns a partition of the topic. If it exists but has no local replica, the error is
// NOT_LEADER_OR_FOLLOWER, so that the client refreshes its metadata.
func (t *topic) partition(index int32, unknown protocol.Error) (*Partition, error) {
	switch {
	case t == nil:
		return nil, unknown
	case index < 0 || int(index) >= len(t.partitions):
		return nil, protocol.ErrUnknownTopicOrPartition
	case t.partitions[index] == nil:
		return nil, protocol.ErrNotLeaderOrFollower
	}
	return t.partitions[index], nil
}

// Dirs returns the health of each log directory.
func (r *Replicas) Dirs() (dirs []*commitlog.DirHealth) {
	for _, dir := range r.dirs.Statuses() {
		dirs = append(dirs, dir.Health)
	}
	return dirs
}

// MaxLag returns replica.lag.time.max.ms.
func (r *Replicas) MaxLag() time.Duration { return r.maxLag }

// All calls f for every partition until it returns false.
func (r *Replicas) All(f func(*Partition) bool) {
	r.mu.RLock()
	topics := make([]*topic, 0, len(r.byName))
	for _, t := range r.byName {
		topics = append(topics, t)
	}
	r.mu.RUnlock()
	for _, t := range topics {
		for _, p := range t.partitions {
			if p != nil && !f(p) {
				return
			}
		}
	}
}

// Apply applies a metadata change. It runs on the goroutine that applies the metadata log and does no disk I/O.
// ByName and ByID reflect the change when it returns; roles change asynchronously.
func (r *Replicas) Apply(prev, next *metadata.Image, delta *metadata.Delta) {
	if prev == nil {
		r.starting.Store(true)
		r.quarantineUnassigned(next)
	}
	dirMissing := r.starting.Load() && r.hasOfflineDir()
	for _, t := range delta.DeletedTopics {
		r.remove(t, delta.FromSnapshot)
	}
	renamed := make(map[metadata.TopicID][]*Partition)
	for _, t := range delta.RenamedTopics {
		renamed[t.ID] = r.endRenamed(next, t)
	}
	for _, t := range delta.ChangedTopics {
		r.update(next, t, dirMissing, renamed[t.ID])
	}
	r.configure(next, delta, dirMissing)
	r.applyTrims(delta.Trims)
}

// remove ends the partitions of a topic that was deleted or is absent from a snapshot. In the latter case the logs
// are quarantined: if the snapshot is outdated or corrupt, they are the only copy.
func (r *Replicas) remove(mt *metadata.Topic, absentFromSnapshot bool) {
	t := r.forget(mt.ID)
	if t == nil {
		return
	}
	action := endDelete
	if absentFromSnapshot {
		action = endQuarantine
		r.logger.Warn("topic is missing from metadata snapshot without a deletion record; quarantining its directories", "topic", t.name, "id", t.id)
	}
	for _, p := range t.partitions {
		if p != nil {
			r.end(p, &target{end: action})
		}
	}
	r.metrics.ReleaseTopic(t.traffic)
}

// forget removes a topic from the lookups, and returns it, or nil.
func (r *Replicas) forget(id metadata.TopicID) *topic {
	r.mu.Lock()
	defer r.mu.Unlock()
	t := r.byID[id]
	delete(r.byID, id)
	if t != nil && r.byName[t.name] == t {
		delete(r.byName, t.name)
	}
	return t
}

// end permanently stops a partition. The log is closed asynchronously, but fetch sessions, which cache the partition,
// are notified now, so that they agree with ByName and ByID.
func (r *Replicas) end(p *Partition, t *target) {
	p.removed.Store(true)
	p.markWatches()
	r.queue.push(p, t)
}

// update creates new partitions, ends those no longer assigned to this broker, and queues the changes to the others. If the
// topic has a new name, predecessors has the partitions with the old one.
func (r *Replicas) update(img *metadata.Image, mt *metadata.Topic, dirMissing bool, predecessors []*Partition) {
	t := r.cloneTopic(img, mt)
	loads := r.dirLoads() // read once, before workers start on this topic's logs
	for i, mp := range mt.Partitions {
		p := t.partitions[i]
		assigned := mp.HasReplica(r.store.Self())
		desired := &target{partition: mp, config: t.config, dirMissing: dirMissing, followsRename: predecessors != nil}
		switch {
		case p == nil && assigned:
			inheritsRecords := i < len(predecessors) && predecessors[i] != nil && predecessors[i].mayHaveRecords()
			t.partitions[i] = r.add(t, desired, loads, inheritsRecords)
		case p != nil && !assigned:
			t.partitions[i] = nil
			r.end(p, &target{end: r.chooseRemoval()})
		case p != nil && t.metadataPartitions[i] != mp:
			r.queue.push(p, desired)
		}
		if p != nil && t.metadataPartitions[i] != mp {
			p.wakeIfStalled()
		}
		t.metadataPartitions[i] = mp
	}
	r.put(t)
}

// chooseRemoval returns what to do with the log of a replica that a reassignment has removed. It may have the only intact
// copy of a record even if another replica replaces it, because that one has copied the leader's salvaged losses too.
func (r *Replicas) chooseRemoval() removalAction {
	if r.onRetire == nil {
		return endDelete
	}
	return endRetire
}

// cloneTopic returns a copy of the topic's current entry, sized for its new partition count.
func (r *Replicas) cloneTopic(img *metadata.Image, mt *metadata.Topic) *topic {
	r.mu.RLock()
	old := r.byID[mt.ID]
	r.mu.RUnlock()
	t := &topic{
		name: mt.Name, isHidden: mt.IsHidden(), id: mt.ID, partitions: make([]*Partition, len(mt.Partitions)),
		metadataPartitions: make([]*metadata.Partition, len(mt.Partitions)),
	}
	if old == nil {
		t.traffic = r.metrics.Topic(mt.Name)
		t.config = r.newTopicConfig(img, mt.Name)
		return t
	}
	t.traffic = old.traffic
	t.config = old.config
	copy(t.partitions, old.partitions)
	copy(t.metadataPartitions, old.metadataPartitions)
	return t
}

func (r *Replicas) put(t *topic) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.byName[t.name] = t
	r.byID[t.id] = t
}

// add creates a partition and queues it to be opened. It counts a new log in loads.
func (r *Replicas) add(t *topic, desired *target, loads []commitlog.DirStatus, inheritsRecords bool) *Partition {
	p := &Partition{
		Topic: t.name, TopicID: t.id, Index: desired.partition.ID, Traffic: t.traffic, replicas: r,
		state: isr.State{Leader: metadata.NoLeader, Epoch: record.NoLeaderEpoch},
		role:  newOffline(opening), isAddedAtStart: r.starting.Load(),
	}
	p.hadLog = inheritsRecords || p.isAddedAtStart && r.logVanished(p, desired.partition)
	p.config.Store(t.config)
	dir, placed := r.chooseLogDir(p.tp(), desired.partition, loads)
	for i := range loads {
		if placed && loads[i].ID == dir {
			loads[i].Logs++
		}
	}
	r.queue.add(p, desired, dir, placed)
	return p
}

// topicLookup returns a topic's effective config: its overrides on top of the broker defaults.
func (r *Replicas) topicLookup(img *metadata.Image, name string) config.Inherited {
	return config.Inherited{Overrides: img.Config(metadata.Resource{
		Type: metadata.TopicResource,
		Name: name,
	}), Broker: r.broker(img)}
}

// AllLogsOpen reports whether every local partition has a log.
func (r *Replicas) AllLogsOpen() bool {
	allOpen := true
	r.All(func(p *Partition) bool {
		allOpen = p.Log() != nil
		return allOpen
	})
	return allOpen
}

// configure applies config changes to the affected partitions. Settings for client requests take effect immediately,
// log settings asynchronously.
func (r *Replicas) configure(img *metadata.Image, delta *metadata.Delta, dirMissing bool) {
	for _, old := range r.affectedTopics(delta) {
		t := *old
		t.config = r.newTopicConfig(img, t.name)
		r.put(&t)
		for i, p := range t.partitions {
			if p != nil {
				p.config.Store(t.config)
				r.queue.push(p, &target{
					partition: t.metadataPartitions[i], config: t.config, dirMissing: dirMissing,
				})
			}
		}
	}
}

// affectedTopics returns the topics whose effective config may have changed. A broker config change affects all
// topics.
func (r *Replicas) affectedTopics(delta *metadata.Delta) []*topic {
	r.mu.RLock()
	defer r.mu.RUnlock()
	var out []*topic
	for _, id := range slices.Concat(delta.MirroredTopics, delta.Restores) {
		if t := r.byID[id]; t != nil {
			out = append(out, t)
		}
	}
	for _, res := range delta.ChangedConfigs {
		if res.Type == metadata.BrokerResource {
			out = out[:0]
			for _, t := range r.byName {
				out = append(out, t)
			}
			return out
		}
		if t := r.byName[res.Name]; res.Type == metadata.TopicResource && t != nil {
			out = append(out, t)
		}
	}
	return out
}

// DirFailed asynchronously takes the partitions of a failed log directory offline.
func (r *Replicas) DirFailed(path string, cause error) {
	r.All(func(p *Partition) bool {
		r.queue.requeue(p)
		return true
	})
	r.logger.Error("log directory is offline; its partitions return KAFKA_STORAGE_ERROR", "dir", path,
		"error", cause)
}

// DirHasSpace asynchronously retries creating the logs that failed for lack of space.
func (r *Replicas) DirHasSpace(string) {
	r.All(func(p *Partition) bool {
		if p.Log() != nil { // its lock may be held by a stalled write
			return true
		}
		p.mu.Lock()
		needsLog := p.offlineLocked(uncreated)
		p.mu.Unlock()
		if needsLog {
			r.queue.requeue(p)
		}
		return true
	})
}

// Wait blocks until the local partitions of a topic are open, ctx is done, or timeout has passed since each
// partition was queued. Callers use it before reporting a new topic to a client, because a partition returns
// NOT_LEADER_OR_FOLLOWER until it is open.
func (r *Replicas) Wait(ctx context.Context, id metadata.TopicID, timeout time.Duration) {
	r.awaitAdded(ctx, id, timeout)
	if r.queue.unopened.Load() == 0 {
		return
	}
	r.mu.RLock()
	t := r.byID[id]
	r.mu.RUnlock()
	if t == nil {
		return
	}
	for _, p := range t.partitions {
		if p != nil && !r.queue.awaitOpen(ctx, p, timeout) {
			return
		}
	}
}

// awaitAdded waits for at most timeout until Apply has added a topic's new partitions. The store's image has them earlier.
func (r *Replicas) awaitAdded(ctx context.Context, id metadata.TopicID, timeout time.Duration) {
	img := r.store.Image()
	if r.store.Applied() >= img.Index() {
		return
	}
	r.mu.RLock()
	t := r.byID[id]
	r.mu.RUnlock()
	mt := img.TopicByID(id)
	if mt == nil || t != nil && len(t.partitions) >= len(mt.Partitions) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	_ = r.store.WaitApplied(ctx, img.Index()) // after a timeout, clients get a retriable error
}
