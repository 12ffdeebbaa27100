// Package replication moves records between brokers. It fetches the partitions that other brokers lead, serves the
// fetches of this broker's followers, and sends ISR changes to the controller.
//
// The main type is Replication. Per-partition decisions are made in package replica. The invariant is that data from
// another broker is applied only in the leader epoch in which it was requested.
//
// Follower and leader take turns on each partition. The follower reports its fetch position; the leader responds
// once it has something to send, and then not again until the follower reports a new position. A Fetch therefore
// lists only the partitions that changed, and idle partitions cost nothing:
//
//	follower -> leader  Fetch (long poll): positions of partitions 1, 2 and 3
//	follower <- leader  records of partition 2, once they are appended
//	follower -> leader  Fetch (long poll): new position of partition 2
//	follower -> leader  Fetch (MaxWaitMs=0): position of partition 4
//	follower <- leader  partition 4 diverges; partition 1 has a new log start offset
//
// If a response is lost, the follower starts a new session and reports all positions again.
//
// A follower may run several fetchers for one leader. Each has its own connection, session and partitions, and follows
// this protocol independently of the others; see fetcherGroup.
package replication

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/base/throttle"
	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// Options configures New.
type Options struct {
	Store *metadata.Store
	// Transport sends Fetch requests to leaders.
	Transport rpc.Fetcher
	// Epoch returns this broker's current broker epoch.
	Epoch func() int64
	// AlterPartition sends one request to the active controller, without retries. After an error other than
	// rpc.ErrUnreachable the outcome is unknown.
	AlterPartition func(context.Context, *protocol.AlterPartitionRequest) (
		*protocol.AlterPartitionResponse, error)
	Limits Limits
	// Pacer paces catch-up, and is told of the appends of replicas that have caught up.
	Pacer  *throttle.Pacer
	Logger *slog.Logger
}

// Limits holds the settings of replica fetching.
type Limits struct {
	Wait           time.Duration // replica.fetch.wait.max.ms
	Backoff        time.Duration // replica.fetch.backoff.ms: the maximum backoff after an error
	PartitionBytes int32         // replica.fetch.max.bytes
	Bytes          int32         // replica.fetch.response.max.bytes
	// BytesPerLeader bounds the responses to all fetchers of one leader together, so that more fetchers do not exhaust
	// the memory of a small broker. 0 means that only Bytes applies.
	BytesPerLeader int64
	// CPUs is the number of CPUs that the process may use. The default of num.replica.fetchers follows it.
	CPUs int
	// Descriptors bounds the connections of this broker's fetchers and of its followers' fetchers together. 0 means unlimited.
	Descriptors int
	// FollowerReads reports that consumers are directed to followers (replica.selector.class), which then need the
	// high watermark promptly.
	FollowerReads bool
}

// responseBytes returns the MaxBytes of a fetch while that many fetchers share a leader.
func (l *Limits) responseBytes(fetcherCount int) int32 {
	bytes := int64(l.Bytes)
	if l.BytesPerLeader > 0 {
		bytes = min(bytes, l.BytesPerLeader/int64(fetcherCount))
	}
	return clampResponseBytes(int32(bytes))
}

// Replication moves records between brokers.
type Replication struct {
	Options

	configuredFetchers atomic.Int64 // see SetFetcherCount

	roleChanges roleChanges
	sessions    sessions
	catchUpJob  *throttle.Job // shared by all local replicas that are catching up
	// proposers is set by Run before it accepts fetches, and not modified afterwards.
	proposers map[*commitlog.DirHealth]*proposer

	Counters
	Throttles
}

// Counters holds the replication metrics.
type Counters struct {
	Shrinks, Expands atomic.Int64 // accepted ISR changes proposed by this broker
}

// New returns a Replication. It rejects fetches until Run is called.
func New(o Options) *Replication {
	return &Replication{
		Options: o, roleChanges: roleChanges{wake: timing.NewSignal()}, catchUpJob: o.Pacer.NewJob(),
	}
}

// Handlers is a registry that also accepts a handler for Fetch requests.
type Handlers interface {
	rpc.Handlers
	HandleFetch(rpc.FetchHandler)
}

// Register adds the handlers for follower Fetch and GetReplicaLogInfo requests.
func (r *Replication) Register(h Handlers) {
	h.HandleFetch(r.handleFetch)
	h.Handle(protocol.GetReplicaLogInfo, r.handleGetReplicaLogInfo)
}

// Run replicates until ctx ends, and then waits for its goroutines. It always returns nil: failed fetches and ISR
// proposals are retried.
func (r *Replication) Run(ctx context.Context, replicas *replica.Replicas) error {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	r.proposers = make(map[*commitlog.DirHealth]*proposer)
	for _, dir := range replicas.Dirs() {
		p := &proposer{dir: dir, wake: timing.NewSignal()}
		r.proposers[dir] = p
		tasks.Go(func() { r.runProposer(ctx, replicas, p) })
	}
	r.sessions.open(replicas)
	defer r.sessions.close()
	tasks.Go(func() { r.probe(ctx, replicas) })
	r.assignFetchers(ctx, &tasks)
	return nil
}

// probeInterval is half of the shortest broker session.
const probeInterval = 500 * time.Millisecond

// probe calls ProbeFollowers periodically until ctx ends.
func (r *Replication) probe(ctx context.Context, replicas *replica.Replicas) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(timing.UntilNextTick(probeInterval)):
			replicas.ProbeFollowers()
		}
	}
}

// roleChanges queues the partitions whose role or epoch has changed.
type roleChanges struct {
	wake timing.Signal // signaled when partitions is not empty, or the number of fetchers may have to change

	mu         sync.Mutex
	partitions []*replica.Partition
}

// OnRoleChange records that a partition's role or epoch has changed. It does not block.
func (r *Replication) OnRoleChange(p *replica.Partition) {
	t := &r.roleChanges
	t.mu.Lock()
	t.partitions = append(t.partitions, p)
	t.mu.Unlock()
	t.wake.Notify()
}

func (t *roleChanges) drain() []*replica.Partition {
	t.mu.Lock()
	defer t.mu.Unlock()
	out := t.partitions
	t.partitions = nil
	return out
}
