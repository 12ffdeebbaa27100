package coordinator

import (
	"context"
	"log/slog"
	"math"
	"runtime"
	"sync"
	"time"
	"unicode/utf16"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/security/tenant"
)

// Options configures a Runtime.
type Options struct {
	Topic string // the internal topic
	// RawRecords makes every key and value a Raw. StateMachine.RecordFor is then not called.
	RawRecords bool
	// CheckNotBeingCopied is set for a topic that a mirror may write to. A shard then replays what the mirror has appended, and
	// rejects its own writes while the function returns an error.
	CheckNotBeingCopied func() error
	Store               *metadata.Store
	// Log returns this broker's replica of a partition.
	Log        func(index int32) (Log, error)
	New        func(*Shard) StateMachine
	Now        func() time.Time  // wall clock
	ExpiryTime timing.ExpiryTime // the default is Now
	Logger     *slog.Logger
	// Tenants, which may be nil, is notified of writes that are too large for the log.
	Tenants *tenant.Ledger
	// CommitTimeout is how long a response waits for its records to be replicated.
	CommitTimeout func() time.Duration
	Codec         record.Codec  // compression of appended batches
	ReloadBackoff time.Duration // delay before a failed load is retried

	loads chan struct{} // semaphore for concurrent loads
}

// Runtime runs a shard for each partition of an internal topic that this broker leads.
type Runtime struct {
	options Options

	mu      sync.RWMutex
	running bool             // Run is active, so Apply starts shards
	shards  map[int32]*Shard // by partition led by this broker
	// stopping holds the canceled shards of partitions now led elsewhere. They may still be running, so a shard of a
	// later epoch waits for them.
	stopping map[int32]*Shard
	wg       sync.WaitGroup
}

// NewRuntime returns a runtime without shards; Run starts them.
func NewRuntime(o Options) *Runtime {
	o.loads = make(chan struct{}, max(2, runtime.GOMAXPROCS(0)))
	if o.ReloadBackoff == 0 {
		o.ReloadBackoff = time.Second
	}
	return &Runtime{
		options: o, shards: make(map[int32]*Shard), stopping: make(map[int32]*Shard),
	}
}

// Run serves the partitions this broker leads until ctx ends. It returns nil after all shards have stopped. A shard
// that fails to load is retried, and does not end Run.
func (r *Runtime) Run(ctx context.Context) error {
	r.mu.Lock()
	r.running = true
	r.reconcileLocked(r.options.Store.Image())
	r.mu.Unlock()
	<-ctx.Done()
	r.mu.Lock()
	r.running = false
	for i, s := range r.shards {
		s.cancel()
		delete(r.shards, i)
	}
	r.mu.Unlock()
	r.wg.Wait()
	return nil
}

// Apply handles a metadata change. It does not block.
func (r *Runtime) Apply(_, next *metadata.Image, delta *metadata.Delta) {
	if !r.affectsTopic(delta) {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.running {
		r.reconcileLocked(next)
	}
}

func (r *Runtime) affectsTopic(delta *metadata.Delta) bool {
	for _, topics := range [][]*metadata.Topic{delta.ChangedTopics, delta.DeletedTopics, delta.RenamedTopics} {
		for _, t := range topics {
			if t.Name == r.options.Topic {
				return true
			}
		}
	}
	return false
}

// reconcileLocked starts a shard for each partition that this broker leads in a new epoch and stops obsolete shards.
// The caller must hold r.mu.
func (r *Runtime) reconcileLocked(img *metadata.Image) {
	led := make(map[int32]record.LeaderEpoch)
	if t := img.Topic(r.options.Topic); t != nil {
		for _, p := range t.Partitions {
			if p.Leader == r.options.Store.Self() {
				led[p.ID] = p.LeaderEpoch
			}
		}
	}
	for i, s := range r.shards {
		if epoch, ok := led[i]; !ok || epoch != s.Epoch {
			s.cancel()
			if !ok {
				delete(r.shards, i)
				r.stopping[i] = s
			}
		}
	}
	for i, epoch := range led {
		if s := r.shards[i]; s == nil || s.Epoch != epoch {
			r.startLocked(i, epoch)
		}
	}
}

func (r *Runtime) startLocked(index int32, epoch record.LeaderEpoch) {
	log, err := r.options.Log(index)
	if err != nil {
		r.options.Logger.Error("cannot start coordinator shard: log unavailable", "topic", r.options.Topic, "partition",
			index, "error", err)
		return
	}
	s := newShard(&r.options, index, epoch, log)
	if s.previous = r.shards[index]; s.previous == nil {
		s.previous = r.stopping[index]
	}
	delete(r.stopping, index)
	r.shards[index] = s
	ctx, cancel := context.WithCancel(context.Background())
	s.cancel = cancel
	r.wg.Add(1)
	go func() {
		defer r.wg.Done()
		s.run(ctx)
		r.removeStopped(s)
	}()
}

// removeStopped drops the reference to a stopped shard.
func (r *Runtime) removeStopped(s *Shard) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.stopping[s.Index] == s {
		delete(r.stopping, s.Index)
	}
}

func newShard(o *Options, index int32, epoch record.LeaderEpoch, log Log) *Shard {
	s := &Shard{
		Index: index, Epoch: epoch, options: o, log: log,
		logger:         o.Logger.With("topic", o.Topic, "partition", index, "epoch", epoch),
		inbox:          make(chan *op, inboxSize),
		ended:          make(chan struct{}),
		unavailableErr: protocol.ErrCoordinatorLoadInProgress,
		builder:        record.NewBuilder(o.Codec, 0),
		encoder:        protocol.NewEncoder(),
		watcher:        replica.NewWatcher(),
		timers:         make(map[TimerKey]*timer),
		open:           make(map[*promise]struct{}),
	}
	s.watch = s.watcher.NewWatch(nil)
	s.recordOutage(nil)
	return s
}

// Shard returns the shard that owns key. It returns NOT_COORDINATOR if another broker leads the partition or, as in
// Kafka, if the topic does not exist.
func (r *Runtime) Shard(key string) (*Shard, error) { return r.ByHash(KeyHash(0).Add(key)) }

// ByHash is like Shard for the hash of a key.
func (r *Runtime) ByHash(h KeyHash) (*Shard, error) {
	t := r.options.Store.Image().Topic(r.options.Topic)
	if t == nil {
		return nil, protocol.ErrNotCoordinator
	}
	return r.ByPartition(h.Partition(len(t.Partitions)))
}

// ByPartition returns the shard of a partition, or NOT_COORDINATOR.
func (r *Runtime) ByPartition(index int32) (*Shard, error) {
	r.mu.RLock()
	s := r.shards[index]
	r.mu.RUnlock()
	if s == nil {
		return nil, protocol.ErrNotCoordinator
	}
	return s, nil
}

// Started returns nil while Run is active. Otherwise the set of shards is incomplete, and it returns
// COORDINATOR_LOAD_IN_PROGRESS.
func (r *Runtime) Started() error {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if !r.running {
		return protocol.ErrCoordinatorLoadInProgress
	}
	return nil
}

// Shards returns the shards running on this broker.
func (r *Runtime) Shards() []*Shard {
	r.mu.RLock()
	defer r.mu.RUnlock()
	out := make([]*Shard, 0, len(r.shards))
	for _, s := range r.shards {
		out = append(out, s)
	}
	return out
}

// Loads summarizes the shards' load progress.
type Loads struct {
	Loading int           // shards not yet loaded
	Bytes   int64         // total read by each shard's latest load
	Slowest time.Duration // longest completed load
}

// Loads returns the load progress of all shards.
func (r *Runtime) Loads() Loads {
	var l Loads
	for _, s := range r.Shards() {
		if s.loaded.outage.Load() != nil {
			l.Loading++
		}
		l.Bytes += s.loaded.bytes.Load()
		l.Slowest = max(l.Slowest, time.Duration(s.loaded.ns.Load()))
	}
	return l
}

// PartitionFor returns which of an internal topic's n partitions owns a group ID or transactional ID.
func PartitionFor(key string, n int) int32 { return KeyHash(0).Add(key).Partition(n) }

// A KeyHash is Java's String.hashCode of a key. The zero value is the hash of the empty key.
type KeyHash int32

// Add returns the hash of the key with s appended.
func (h KeyHash) Add(s string) KeyHash {
	var buf [2]uint16
	for _, r := range s {
		for _, unit := range utf16.AppendRune(buf[:0], r) {
			h = h*31 + KeyHash(unit)
		}
	}
	return h
}

// Partition returns which of n partitions owns the key. As in Kafka, it uses the absolute value of the hash, with
// MinInt32 mapped to 0.
func (h KeyHash) Partition(n int) int32 {
	switch {
	case h == math.MinInt32:
		h = 0
	case h < 0:
		h = -h
	}
	return int32(int(h) % n)
}
