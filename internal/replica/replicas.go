package replica

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/commitlog"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/record"
	"github.com/travisjeffery/jocko/internal/replica/isr"
)

// Replicas is the set of partitions this broker has a replica of. It follows the metadata: Apply is
// one of the publishers of the image.
type Replicas struct {
	// Rebuilds counts the stale replicas that were quarantined to be rebuilt.
	Rebuilds atomic.Int64

	store   *metadata.Store
	dirs    *commitlog.Dirs
	broker  func(*metadata.Image) *config.Broker
	metrics *metrics.Metrics
	logger  *slog.Logger
	ring    *tailRing
	lease   func() time.Duration
	session time.Duration
	maxLag  time.Duration
	turned  func(*Partition)

	mu     sync.RWMutex
	byName map[string]*topic
	byID   map[metadata.TopicID]*topic

	// queue turns partitions, which waits for disks.
	queue *queue
	// the metadata is still that of earlier runs: partitions may have logs already
	starting atomic.Bool
	deleted  map[metadata.TopicID]bool // see Deleted
}

// topic is the partitions of one topic, by index. It is replaced as a whole, never changed.
type topic struct {
	name       string
	id         metadata.TopicID
	traffic    *metrics.Topic
	config     *topicConfig
	partitions []*Partition // nil where this broker has no replica
	// wanted is what the metadata says of each partition.
	wanted []*metadata.Partition
}

// Options are what New needs.
type Options struct {
	Store    *metadata.Store
	Dirs     *commitlog.Dirs
	Broker   func(*metadata.Image) *config.Broker // the broker configs in force under an image
	Metrics  *metrics.Metrics
	Logger   *slog.Logger
	TailRing int64 // bytes of recent batches kept in memory for all partitions
	// Lease returns the time left on the controller's lease, during which this broker cannot be fenced for
	// missed heartbeats; 0 or less if it has none. It is called for each request. Nil: the broker is standalone.
	Lease func() time.Duration
	// Session is broker.session.timeout.ms, the length of a lease.
	Session time.Duration
	// MaxLag is replica.lag.time.max.ms: a replica that was without something that the leader has for
	// longer isn't in sync.
	MaxLag time.Duration
	// Turned is told that a partition has another role or another epoch. It is called with the
	// partition locked, so it must neither wait nor ask the partition. Nil: nobody asks.
	Turned func(*Partition)
}

// New returns a set without partitions; the first Apply fills it.
func New(o Options) *Replicas {
	r := &Replicas{
		store: o.Store, dirs: o.Dirs, broker: o.Broker, metrics: o.Metrics, logger: o.Logger,
		ring: newTailRing(o.TailRing), lease: o.Lease, session: o.Session,
		turned: o.Turned, maxLag: o.MaxLag,
		byName: make(map[string]*topic), byID: make(map[metadata.TopicID]*topic),
	}
	if r.turned == nil {
		r.turned = func(*Partition) {}
	}
	r.queue = newQueue(r.carry)
	return r
}

// Deleted says which topics were deleted while this broker was down, or started: ids of which the metadata log has
// the deletion. An id is never given again, so that holds also if the log was restored from an older copy. It is
// called before the first Apply.
func (r *Replicas) Deleted(ids map[metadata.TopicID]bool) { r.deleted = ids }

// Settle blocks until every partition is where the metadata applied so far wants it, or ctx ends.
func (r *Replicas) Settle(ctx context.Context) error { return r.queue.wait(ctx) }

// Started ends what began with an Apply without a previous image: the metadata of earlier runs was
// applied, and partitions that come from now on are new and have no log anywhere. It blocks until
// all partitions of earlier runs are open, or can't be opened.
//
// Folders of topics whose deletion the metadata log tells of are deleted, see Deleted. Others that no topic owns
// are left alone and named: the metadata may have lost the topic or the partition.
func (r *Replicas) Started(ctx context.Context) error {
	if err := r.Settle(ctx); err != nil {
		return err
	}
	r.starting.Store(false)
	for _, log := range r.dirs.Logs() {
		tp := log.TP()
		p, err := r.ByName(tp.Topic, tp.Partition)
		if err == nil && p.Log() == log {
			continue
		}
		text := "a folder belongs to no topic: it is left alone"
		switch {
		case r.deleted[log.TopicID()]:
			r.disown(log)
			continue
		case r.store.Image().TopicByID(log.TopicID()) != nil:
			text = "unknown partition; ignoring its directory"
		}
		r.logger.Warn(text, "partition", tp, "dir", log.Dir(), "id", log.TopicID())
	}
	return nil
}

// Close ends all roles and blocks until they have ended: nothing is appended after that. The logs
// stay. Later changes of the metadata are passed over.
func (r *Replicas) Close() error {
	r.queue.close()
	r.All(func(p *Partition) bool {
		r.queue.push(p, &target{end: stop})
		return true
	})
	return r.Settle(context.Background())
}

// ByName finds a partition by its topic's name.
func (r *Replicas) ByName(name string, index int32) (*Partition, error) {
	r.mu.RLock()
	t := r.byName[name]
	r.mu.RUnlock()
	return t.partition(index, protocol.ErrUnknownTopicOrPartition)
}

// ByID finds a partition by its topic's id.
func (r *Replicas) ByID(id metadata.TopicID, index int32) (*Partition, error) {
	r.mu.RLock()
	t := r.byID[id]
	r.mu.RUnlock()
	return t.partition(index, protocol.ErrUnknownTopicId)
}

// partition returns a partition of the topic. One that is led and kept elsewhere is known here, so
// whoever asks for it looks for its leader again.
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
	for _, room := range r.dirs.Rooms() {
		dirs = append(dirs, room.Health)
	}
	return dirs
}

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

// Apply follows a change of the metadata. It runs on the goroutine that applies the metadata log
// and waits for no disk: ByName and ByID know of a topic when it returns, and the partitions
// follow.
func (r *Replicas) Apply(prev, next *metadata.Image, delta *metadata.Delta) {
	if prev == nil {
		r.starting.Store(true)
		r.quarantineUnassigned(next)
	}
	missing := r.starting.Load() && r.dirMissing(next)
	for _, t := range delta.DeletedTopics {
		r.remove(t, delta.Unconnected)
	}
	for _, t := range delta.ChangedTopics {
		r.update(next, t, missing)
	}
	r.configure(next, delta, missing)
}

// remove ends the partitions of a deleted topic, or of one that a snapshot lacks. What the latter
// held is set aside: if the snapshot is older than the topic, or damaged, it is all there is of it.
func (r *Replicas) remove(mt *metadata.Topic, lacking bool) {
	r.mu.Lock()
	t := r.byID[mt.ID]
	delete(r.byID, mt.ID)
	if t != nil && r.byName[t.name] == t {
		delete(r.byName, t.name)
	}
	r.mu.Unlock()
	if t == nil {
		return
	}
	how := discard
	if lacking {
		how = keep
		r.logger.Warn("a topic isn't in the metadata any more, and nobody was heard to delete it: its "+
			"folders are set aside", "topic", t.name, "id", t.id)
	}
	for _, p := range t.partitions {
		if p != nil {
			r.queue.push(p, &target{end: how})
		}
	}
	r.metrics.ReleaseTopic(t.traffic)
}

// update makes the partitions that are new, ends those that this broker has no replica of any more,
// and tells the others what changed.
func (r *Replicas) update(img *metadata.Image, mt *metadata.Topic, missing bool) {
	t := r.next(img, mt)
	for i, mp := range mt.Partitions {
		p, here := t.partitions[i], mp.HasReplica(r.store.Self())
		to := &target{partition: mp, config: t.config, missing: missing}
		switch {
		case p == nil && here:
			t.partitions[i] = r.add(t, to)
		case p != nil && !here:
			t.partitions[i] = nil
			r.queue.push(p, &target{end: discard})
		case p != nil && t.wanted[i] != mp:
			r.queue.push(p, to)
		}
		if p != nil && t.wanted[i] != mp {
			p.wakeIfStalled()
		}
		t.wanted[i] = mp
	}
	r.put(t)
}

// next is a topic as it was, with room for its partitions as they are now.
func (r *Replicas) next(img *metadata.Image, mt *metadata.Topic) *topic {
	r.mu.RLock()
	old := r.byID[mt.ID]
	r.mu.RUnlock()
	t := &topic{
		name: mt.Name, id: mt.ID, partitions: make([]*Partition, len(mt.Partitions)),
		wanted: make([]*metadata.Partition, len(mt.Partitions)),
	}
	if old == nil {
		t.traffic = r.metrics.Topic(mt.Name)
		t.config = newTopicConfig(r.topicLookup(img, mt.Name))
		return t
	}
	t.traffic, t.config = old.traffic, old.config
	copy(t.partitions, old.partitions)
	copy(t.wanted, old.wanted)
	return t
}

func (r *Replicas) put(t *topic) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.byName[t.name], r.byID[t.id] = t, t
}

// add makes a partition and has it opened.
func (r *Replicas) add(t *topic, to *target) *Partition {
	p := &Partition{
		Topic: t.name, TopicID: t.id, Index: to.partition.ID, Traffic: t.traffic, replicas: r,
		state: isr.State{Leader: metadata.NoLeader, Epoch: record.NoLeaderEpoch},
		role:  &offline{why: opening},
	}
	p.had = r.starting.Load() && r.vanished(p, to.partition)
	p.config.Store(t.config)
	dir, placed := r.place(p.tp(), to.partition)
	r.queue.begin(p, to, dir, placed)
	return p
}

// topicLookup is a topic's configs in force: its own over the broker's.
func (r *Replicas) topicLookup(img *metadata.Image, name string) config.Lookup {
	return config.Inherited{Own: img.Config(metadata.Resource{
		Type: metadata.TopicResource,
		Name: name,
	}), Broker: r.broker(img)}
}

// Whole reports whether each partition of this broker has its log.
func (r *Replicas) Whole() bool {
	whole := true
	r.All(func(p *Partition) bool {
		whole = p.Log() != nil
		return whole
	})
	return whole
}

// configure gives partitions whose configs changed their new ones. What concerns clients holds at
// once, what concerns the log soon after.
func (r *Replicas) configure(img *metadata.Image, delta *metadata.Delta, missing bool) {
	for _, old := range r.affected(delta) {
		t := *old
		t.config = newTopicConfig(r.topicLookup(img, t.name))
		r.put(&t)
		for i, p := range t.partitions {
			if p != nil {
				p.config.Store(t.config)
				r.queue.push(p, &target{
					partition: t.wanted[i], config: t.config, missing: missing,
				})
			}
		}
	}
}

// affected lists the topics whose effective configs a change touches: broker configs are the
// defaults of all.
func (r *Replicas) affected(delta *metadata.Delta) []*topic {
	r.mu.RLock()
	defer r.mu.RUnlock()
	var out []*topic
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

// DirFailed takes the partitions of a failed log dir offline. It returns before they are.
func (r *Replicas) DirFailed(path string, cause error) {
	r.All(func(p *Partition) bool {
		r.queue.again(p)
		return true
	})
	r.logger.Error("log dir is offline: its partitions answer KAFKA_STORAGE_ERROR", "dir", path,
		"error", cause)
}

// DirHasSpace creates the logs for which there was no space. It returns before they are there.
func (r *Replicas) DirHasSpace(string) {
	r.All(func(p *Partition) bool {
		if p.Log() != nil { // its lock may be held by a stalled write
			return true
		}
		p.mu.Lock()
		wants := p.offlineLocked(uncreated)
		p.mu.Unlock()
		if wants {
			r.queue.again(p)
		}
		return true
	})
}

// Wait blocks until this broker's partitions of a topic are open: no longer than patience from when
// each began to be opened, and not beyond ctx. Whoever created a topic, or tells a client of it,
// waits here; a partition that isn't open yet answers NOT_LEADER_OR_FOLLOWER.
func (r *Replicas) Wait(ctx context.Context, id metadata.TopicID, patience time.Duration) {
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
		if p != nil && !r.queue.awaitOpen(ctx, p, patience) {
			return
		}
	}
}
