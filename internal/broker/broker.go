// Package broker serves the Kafka protocol. It has the table of supported APIs and one file per API. A handler
// translates between the wire format and the packages below, and checks the permissions that its table entry
// declares. request.go dispatches each request, apis.go is the table, and authentication.go has the states of a SASL
// login. Jocko's own operations are in package admin.
//
// Two invariants hold. A request sees a single metadata image: the latest when it started. It moves on to a
// later one only after a wait, for the ACLs or for a topic that it created. All state that outlives a request is in
// logins, fetchSessions, deletions, owned and telemetry, which have their own locks; handlers have none.
package broker

import (
	"cmp"
	"context"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/admin"
	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/cluster/controller"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/coordinator/group"
	"github.com/travisjeffery/jocko/internal/coordinator/share"
	"github.com/travisjeffery/jocko/internal/coordinator/sharepartition"
	"github.com/travisjeffery/jocko/internal/coordinator/txn"
	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/monitor/clients"
	"github.com/travisjeffery/jocko/internal/monitor/lag"
	"github.com/travisjeffery/jocko/internal/partition/repair"
	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/registry"
	"github.com/travisjeffery/jocko/internal/security/auth/acl"
	"github.com/travisjeffery/jocko/internal/security/auth/sasl"
	"github.com/travisjeffery/jocko/internal/security/quota"
	"github.com/travisjeffery/jocko/internal/security/tenant"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
	"github.com/travisjeffery/jocko/internal/testing/fault"
	"github.com/travisjeffery/jocko/internal/testing/presence"
)

// Options configures a Broker.
type Options struct {
	Release string // the version of the binary
	Store   *metadata.Store
	Config  func(*metadata.Image) *config.Broker // effective broker config under an image
	// CheckTLS, if set, validates a change of this broker's configs against the TLS listeners. It reads files.
	CheckTLS   func(before, after *config.Broker) error
	Quorum     func() metadata.Quorum // status of the metadata quorum
	Controller *controller.Client     // sends requests to the active controller
	// ProducerIDs allocates IDs for producers without a transactional ID.
	ProducerIDs *controller.ProducerIDs
	Replicas    *replica.Replicas
	Repairs     *repair.Repairer
	Groups      *group.Coordinator
	// Transactions is the local transaction coordinator.
	Transactions *txn.Coordinator
	TxnClient    *txn.Client // sends requests to any transaction coordinator
	// ShareCoordinator is the local share coordinator, and ShareState sends requests to any.
	ShareCoordinator *share.Coordinator
	ShareState       *share.Client
	Nodes            rpc.Caller              // sends requests to other brokers
	Shares           *sharepartition.Manager // share sessions and share partitions
	Dirs             *commitlog.Dirs
	Authorizer       *acl.Authorizer         // nil allows everything
	SASL             map[string]*sasl.Server // by name, for the listeners that require SASL
	Tokens           *sasl.Tokens            // nil disables delegation tokens
	Quotas           *quota.Manager
	Tenants          *tenant.Ledger // nil trusts every principal
	MaxRequestMemory int64          // request.memory.max.bytes; see requestMemory
	MaxSessionBytes  int            // fetch.session.memory.max.bytes
	Metrics          *metrics.Metrics
	Logger           *slog.Logger
	LogLevel         func() string       // Kafka's name for the root logger's level
	Now              func() time.Time    // wall clock
	Clock            *timing.ExpiryClock // learns the timestamps of produced records
	NewID            func() protocol.UUID
	Rand             *rand.Rand // generates fetch session IDs; must be safe for concurrent use
	Telemetry        *Forwarder // nil disables client telemetry
	// Audit receives logins and denials, and AuditChanges administrative changes. Both are nil if the audit log is
	// disabled, in which case Logger receives the changes to topics, configs and nodes.
	Audit, AuditChanges *slog.Logger
	// Derived returns the sizes derived from a topic's configs on this broker. It may be nil.
	Derived func(topic string) []config.Entry
	// DiskStatus returns the DescribeLogDirs field of that name for a log directory. It may be nil.
	DiskStatus func(dir string) []byte
	// AwaitCordon blocks until the metadata has this broker's cordoned log dirs. If nil, responses do not wait.
	AwaitCordon func(context.Context)
	// Outdated reports whether this broker's metadata is known to be out of date. It may be nil.
	Outdated   func() bool
	Lag        *lag.Meter
	Clients    *clients.Table
	Lockouts   *clients.Lockouts
	Registry   *registry.Registry
	FaultRules *fault.Rules       // nil except in a test's cluster
	Presence   *presence.Reporter // nil except in a test's cluster
	// Backup keeps the records that DeleteRecords deletes until the bucket has them. It is nil in a broker without remote.Storage.
	Backup TrimKeeper
	// Admin serves the operations inside the API Admin.
	Admin *admin.Service
}

// Broker handles Kafka requests.
type Broker struct {
	Options
	apis      []api  // of Kafka
	byKey     []*api // indexed by API key; nil for unsupported APIs
	logins    logins
	sessions  *fetchSessions
	deletions deletions
	telemetry *telemetry // nil without a receiver
	// failedCreations maps the name of an internal topic to its latest failedCreation.
	failedCreations sync.Map

	// audit records logins and denials; it is never nil. It does not block, and aggregates identical events. Identify
	// the client with the fields "principal" and "address" (host:port).
	audit *slog.Logger

	// rackAware redirects consumers to replicas in their rack (replica.selector.class).
	rackAware bool

	throttled [quota.Connection]throttleStats // by quota.Kind

	fetchMaxBytes     atomic.Int64 // effective fetch.max.bytes, read by every fetch
	remoteFetchWaitMs atomic.Int32 // effective remote.fetch.max.wait.ms
	waitingFetches    atomic.Int64 // fetches currently waiting for records
}

// New returns a Broker, which implements server.Handler.
func New(o Options) *Broker {
	cfg := o.Config(o.Store.Image())
	b := &Broker{
		Options: o,
		sessions: newFetchSessions(config.MaxIncrementalFetchSessionCacheSlots.In(cfg),
			o.MaxSessionBytes, fetchSessionEviction, o.Rand),
		rackAware: config.ReplicaSelectorClass.In(cfg) == config.RackAware,
	}
	b.audit = cmp.Or(o.Audit, slog.New(slog.DiscardHandler))
	b.configure(cfg)
	if o.Telemetry != nil {
		b.telemetry = &telemetry{
			forward: o.Telemetry.forward,
			clients: make(map[protocol.UUID]*telemetryClient),
		}
	}
	b.apis = slices.DeleteFunc(table(), func(a api) bool {
		return a.needsTelemetry && o.Telemetry == nil
	})
	served := slices.Concat(b.apis, adminTable())
	for i := range served {
		a := &served[i]
		a.metrics = o.Metrics.API(int16(a.key))
		for int(a.key) >= len(b.byKey) {
			b.byKey = append(b.byKey, nil)
		}
		b.byKey[a.key] = a
	}
	o.Metrics.Collect(b.collect)
	return b
}

// Apply applies a metadata change.
func (b *Broker) Apply(_, next *metadata.Image, delta *metadata.Delta) {
	if delta.Credentials || delta.Tokens {
		b.logins.revoke(next, delta)
	}
	if len(delta.ChangedConfigs) > 0 {
		b.configure(b.Config(next))
	}
	if vanished := delta.VanishedTopics(); len(vanished) > 0 {
		b.deletions.record(vanished)
	}
}

func (b *Broker) configure(cfg *config.Broker) {
	b.fetchMaxBytes.Store(config.FetchMaxBytes.In(cfg))
	b.remoteFetchWaitMs.Store(int32(config.RemoteFetchMaxWaitMs.In(cfg).Milliseconds()))
}

// fetchSessionEviction is how long an idle session is protected from eviction.
const fetchSessionEviction = 2 * time.Minute

// lookup returns an API's table entry, or nil if it is not served.
func (b *Broker) lookup(k protocol.Key) *api {
	if k < 0 || int(k) >= len(b.byKey) {
		return nil
	}
	return b.byKey[k]
}

func (b *Broker) image() *metadata.Image { return b.Store.Image() }

// config returns the broker's configuration under the request's image.
func (b *Broker) config(rq *Request) *config.Broker { return b.Config(rq.Image) }

// adminBrokerID returns the broker to which a client should send admin requests, or -1 if there is no controller. Every
// broker forwards them, and the client may be able to reach only this one.
func (b *Broker) adminBrokerID(rq *Request) metadata.BrokerID {
	self := rq.Image.Broker(b.Store.Self())
	if self == nil || self.Fenced || b.Controller.Active() == metadata.NoLeader {
		return b.controllerID(rq)
	}
	return self.ID
}

// controllerID returns the active controller, or -1 if there is none. Clients cannot reach a dedicated controller, so they
// get a broker that forwards to it, as in Kafka.
func (b *Broker) controllerID(rq *Request) metadata.BrokerID {
	active := b.Controller.Active()
	if !rq.Image.IsDedicatedController(active) {
		return active
	}
	id := metadata.NoLeader
	for br := range rq.Image.Brokers() {
		_, isReachable := br.Listener(rq.Conn.Listener())
		if isReachable && !br.Fenced && id != b.Store.Self() { // this broker is known to be alive
			id = br.ID
		}
	}
	return id
}

// lookupPartition finds a partition by topic ID or name.
func (b *Broker) lookupPartition(key topicKey, byID bool, index int32) (*replica.Partition, error) {
	if byID {
		return b.Replicas.VisibleByID(key.id, index)
	}
	return b.Replicas.ByName(key.name, index)
}
