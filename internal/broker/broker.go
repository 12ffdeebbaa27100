// Package broker answers the requests of Kafka's protocol. It has the table of the APIs served, and
// one file for each API. Its main type is Broker. A handler translates between the wire and the
// packages below, and asks the authorizer what its row of the table says.
//
// Two invariants hold. A request sees one metadata image: the newest when it came, or one with the
// topic that it has created itself. All state that outlives a request is in three types with locks
// of their own: fetchSessions, deletions and telemetry. Handlers have no locks.
package broker

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/auth"
	"github.com/travisjeffery/jocko/internal/commitlog"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/controller"
	"github.com/travisjeffery/jocko/internal/coordinator/group"
	"github.com/travisjeffery/jocko/internal/coordinator/txn"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/replica"
)

// Options are what New needs.
type Options struct {
	Store      *metadata.Store
	Config     func(*metadata.Image) *config.Broker // the broker configs in force under an image
	Quorum     func() metadata.Quorum               // of the metadata log
	Controller *controller.Client                   // the active controller, wherever it is
	// ProducerIDs are those of producers without a transactional id.
	ProducerIDs *controller.ProducerIDs
	Replicas    *replica.Replicas
	Groups      *group.Coordinator
	// Transactions coordinates transactional ids.
	Transactions *txn.Coordinator
	TxnClient    *txn.Client // asks their coordinators, wherever they are
	Dirs         *commitlog.Dirs
	Authorizer   auth.Authorizer // nil: everything is allowed
	Metrics      *metrics.Metrics
	Logger       *slog.Logger
	LogLevel     func() string    // of the root logger, in Kafka's words
	Now          func() time.Time // wall clock
	NewID        func() protocol.UUID
	Rand         *rand.Rand // ids of fetch sessions; for any number of goroutines
	Telemetry    *Forwarder // nil: clients aren't asked for metrics
	// Derived are the sizes that follow from a topic's configs on this broker; nil: there are none.
	Derived func(topic string) []config.Entry
	// DiskStatus returns the DescribeLogDirs field of that name for a log directory. It may be nil.
	DiskStatus func(dir string) []byte
	// AwaitCordon blocks until the metadata has this broker's cordoned log dirs; nil: answers don't wait.
	AwaitCordon func(context.Context)
}

// Broker answers requests.
type Broker struct {
	Options
	apis      []api
	byKey     []*api // by key, nil where nothing is served
	sessions  *fetchSessions
	deletions deletions
	telemetry *telemetry // nil without a receiver

	// byRack: consumers are sent to replicas in their rack (replica.selector.class).
	byRack bool

	fetchMaxBytes  atomic.Int64 // fetch.max.bytes in force: read for every fetch
	waitingFetches atomic.Int64 // fetches that wait for records now
}

// New returns a Broker; it is a server.Handler.
func New(o Options) *Broker {
	cfg := o.Config(o.Store.Image())
	b := &Broker{
		Options: o,
		sessions: newFetchSessions(config.MaxIncrementalFetchSessionCacheSlots.In(cfg),
			fetchSessionEviction, o.Rand),
		byRack: config.ReplicaSelectorClass.In(cfg) == config.RackAware,
	}
	b.configure(cfg)
	if o.Telemetry != nil {
		b.telemetry = &telemetry{
			forward: o.Telemetry.forward,
			clients: make(map[protocol.UUID]*telemetryClient),
		}
	}
	b.apis = slices.DeleteFunc(table(), func(a api) bool {
		return a.telemetry && o.Telemetry == nil
	})
	for i := range b.apis {
		a := &b.apis[i]
		a.metrics = o.Metrics.API(int16(a.key))
		for int(a.key) >= len(b.byKey) {
			b.byKey = append(b.byKey, nil)
		}
		b.byKey[a.key] = a
	}
	o.Metrics.Collect(b.collect)
	return b
}

// Apply follows a change of the metadata.
func (b *Broker) Apply(_, next *metadata.Image, delta *metadata.Delta) {
	if len(delta.ChangedConfigs) > 0 {
		b.configure(b.Config(next))
	}
	if len(delta.DeletedTopics) > 0 {
		b.deletions.note(delta.DeletedTopics)
	}
}

func (b *Broker) configure(cfg *config.Broker) {
	b.fetchMaxBytes.Store(config.FetchMaxBytes.In(cfg))
}

// fetchSessionEviction is how long a session that nobody uses keeps its place from others.
const fetchSessionEviction = 2 * time.Minute

// lookup returns the row of an API, nil where it isn't served.
func (b *Broker) lookup(k protocol.Key) *api {
	if k < 0 || int(k) >= len(b.byKey) {
		return nil
	}
	return b.byKey[k]
}

func (b *Broker) image() *metadata.Image { return b.Store.Image() }

// config is the broker's configuration as the request sees it.
func (b *Broker) config(rq *Request) *config.Broker { return b.Config(rq.Image) }

// controllerID is the active controller.
func (b *Broker) controllerID() metadata.BrokerID { return b.Controller.Active() }

// lookupPartition finds a partition by what a client calls its topic.
func (b *Broker) lookupPartition(key topicKey, byID bool, index int32) (*replica.Partition, error) {
	if byID {
		return b.Replicas.ByID(key.id, index)
	}
	return b.Replicas.ByName(key.name, index)
}
