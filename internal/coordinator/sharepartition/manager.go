package sharepartition

import (
	"context"
	"log/slog"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"
	"weak"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/coordinator/share"
	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/tenant"
)

// Options configures a Manager.
type Options struct {
	Store    *metadata.Store
	Config   func() *config.Broker // current broker config
	Replicas *replica.Replicas
	State    *share.Client
	Nodes    rpc.Caller // sends Produce requests to the leaders of dead-letter queues
	// CreateTopics creates dead-letter queues.
	CreateTopics func(context.Context, *protocol.CreateTopicsRequest) *protocol.CreateTopicsResponse
	// MaxSessionBytes is fetch.session.memory.max.bytes.
	MaxSessionBytes int
	Now             func() time.Time // wall clock
	Logger          *slog.Logger
}

// Manager holds this broker's share sessions and share partitions. A share partition is loaded when a session first
// fetches from it, and unloaded when no session uses it and its changes are written.
//
// Lock order: Session.mu, partition.mu, Manager.mu.
type Manager struct {
	options Options
	ctx     context.Context // of the background goroutines; ends with Run
	cancel  context.CancelFunc
	running sync.WaitGroup
	stats   stats

	// mu guards the maps. It also orders the start of each task before cancel, so that Run waits for all of them.
	mu           sync.Mutex
	sessions     map[sessionKey]*Session
	sessionSlots tenant.Slots
	sessionBytes tenant.Slots
	partitions   map[share.Key]*partition
}

// stats counts records, except where noted.
type stats struct {
	acquired, expired, lost          atomic.Int64
	acknowledged                     [Renew + 1]atomic.Int64
	deadLettered, deadLettersDropped atomic.Int64
	lockLimitWaits, waitingFetches   atomic.Int64 // fetches
}

// NewManager returns a Manager without sessions.
func NewManager(o Options) *Manager {
	m := &Manager{options: o, sessions: make(map[sessionKey]*Session), partitions: make(map[share.Key]*partition)}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	return m
}

// Run returns nil after ctx has ended and all background work has stopped. It discards the share partitions, so changes
// that are not yet being written are lost, and those records are delivered again.
func (m *Manager) Run(ctx context.Context) error {
	<-ctx.Done()
	m.mu.Lock()
	m.cancel()
	partitions := slices.Collect(maps.Values(m.partitions))
	m.mu.Unlock()
	for _, p := range partitions {
		p.mu.Lock()
		p.closeLocked(protocol.ErrNotLeaderOrFollower)
		p.mu.Unlock()
	}
	m.running.Wait()
	return nil
}

// Collect emits the metrics.
func (m *Manager) Collect(emit metrics.Emit) {
	m.mu.Lock()
	sessions, partitions := len(m.sessions), len(m.partitions)
	m.mu.Unlock()
	s := &m.stats
	emit(metrics.ShareSessions, float64(sessions))
	emit(metrics.SharePartitions, float64(partitions))
	emit(metrics.ShareAcquired, float64(s.acquired.Load()))
	for t, name := range [...]string{Gap: "gap", Accept: "accept", Release: "release", Reject: "reject", Renew: "renew"} {
		emit(metrics.ShareAcknowledged, float64(s.acknowledged[t].Load()), name)
	}
	emit(metrics.ShareLocksExpired, float64(s.expired.Load()))
	emit(metrics.ShareLockLimitWaits, float64(s.lockLimitWaits.Load()))
	emit(metrics.ShareDeletedUndelivered, float64(s.lost.Load()))
	emit(metrics.ShareDeadLetters, float64(s.deadLettered.Load()), "written")
	emit(metrics.ShareDeadLetters, float64(s.deadLettersDropped.Load()), "dropped")
	emit(metrics.PurgatoryRequests, float64(s.waitingFetches.Load()), "ShareFetch")
}

// groupConfig is a share group's effective configuration.
type groupConfig struct {
	// image is the source of the values, with broker. An idle partition must not keep it alive.
	image  weak.Pointer[metadata.Image]
	broker *config.Broker

	lockDuration    time.Duration
	deliveryLimit   int16
	maxLocks        int64
	readCommitted   bool
	renewEnabled    bool
	deadLetterTopic string // empty if there is none
}

func groupLookup(img *metadata.Image, broker *config.Broker, group string) config.Lookup {
	return config.Group{Overrides: img.Config(metadata.Resource{Type: metadata.GroupResource, Name: group}), Broker: broker}
}

// lookupOf returns a group's current configuration, for the rarely used keys that groupConfig lacks.
func (m *Manager) lookupOf(group string) config.Lookup {
	return groupLookup(m.options.Store.Image(), m.options.Config(), group)
}

// configOf returns a group's current configuration, which is cached if that is not nil and still current.
func (m *Manager) configOf(group string, cached *groupConfig) *groupConfig {
	img := m.options.Store.Image()
	broker := m.options.Config()
	if cached != nil && cached.image.Value() == img && cached.broker == broker {
		return cached
	}
	l := groupLookup(img, broker, group)
	cfg := &groupConfig{
		image: weak.Make(img), broker: broker,
		lockDuration:  config.GroupShareRecordLockDurationMs.In(l),
		deliveryLimit: int16(min(config.GroupShareDeliveryCountLimit.In(l), math.MaxInt16)),
		maxLocks:      int64(config.GroupSharePartitionMaxRecordLocks.In(l)),
		readCommitted: config.GroupShareIsolationLevel.In(l) == "read_committed",
		renewEnabled:  config.GroupShareRenewAcknowledgeEnable.In(l),
	}
	if img.Feature(share.Feature) >= 2 {
		cfg.deadLetterTopic = config.GroupErrorsDeadletterqueueTopicName.In(l)
	}
	return cfg
}

// openPartition returns the share partition for key, with a reference that the caller must release. It fails unless
// this broker leads the partition. If the share partition is not loaded, it starts loading it, or, unless load is set,
// fails with UNKNOWN_TOPIC_OR_PARTITION, as in Kafka.
func (m *Manager) openPartition(key share.Key, load bool) (*partition, error) {
	log, err := m.options.Replicas.VisibleByID(key.TopicID, key.Partition)
	if err != nil {
		return nil, err
	}
	for {
		leader, epoch := log.Leader()
		m.mu.Lock()
		p := m.partitions[key]
		switch {
		case leader != m.options.Store.Self() || m.ctx.Err() != nil:
			m.mu.Unlock()
			return nil, protocol.ErrNotLeaderOrFollower
		case p == nil && !load:
			m.mu.Unlock()
			return nil, protocol.ErrUnknownTopicOrPartition
		case p == nil:
			p = &partition{manager: m, key: key, log: log, epoch: epoch, references: 1, tasks: 1}
			m.partitions[key] = p
			m.running.Go(func() { p.runTask(p.loadState) })
			m.mu.Unlock()
			return p, nil
		}
		m.mu.Unlock()
		// partition.mu must not be acquired under Manager.mu, so p may have closed meanwhile. It has then left the map,
		// and the next iteration replaces it.
		if p.addReference() {
			return p, nil
		}
	}
}
