// Package replication keeps this broker's replicas and those of other brokers alike: it fetches for the
// partitions that others lead, answers the fetches of their followers, and proposes who is in sync.
//
// Its main type is Replication. What is true of one partition is decided in package replica; this one
// moves it between brokers. The invariant: whatever comes from another broker is taken in only in the
// leader epoch that it was asked in.
//
// A follower and its leader speak by turns, one partition at a time. A fetch says how far the follower
// is; the leader answers once there is something to say, and then not again before the follower has
// said how far it is now. So a fetch names only partitions that moved, and an idle one costs nothing:
//
//	follower                                                            leader
//	   │  Fetch, with a time to wait: partitions 1, 2 and 3 are at ...    │
//	   ├─────────────────────────────────────────────────────────────────▶│ notes it
//	   │                           records of 2 from there on             │ something comes
//	   │◀─────────────────────────────────────────────────────────────────┤
//	   │  Fetch, with a time to wait: 2 is at ...                         │
//	   ├─────────────────────────────────────────────────────────────────▶│ waits
//	   │  Fetch, without waiting: now 4 is at ...                         │
//	   ├─────────────────────────────────────────────────────────────────▶│ notes it
//	   │                           4 diverges, 1 has another start        │
//	   │◀─────────────────────────────────────────────────────────────────┤
//
// When an answer is lost the follower begins another session, and says all of it again.
package replication

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/commitlog"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/replica"
	"github.com/travisjeffery/jocko/internal/rpc"
	"github.com/travisjeffery/jocko/internal/timing"
)

// Options are what New needs.
type Options struct {
	Store *metadata.Store
	// Nodes asks leaders for records.
	Nodes rpc.Caller
	// Epoch is the epoch in which this broker is registered.
	Epoch func() int64
	// AlterPartition proposes ISRs to the active controller, once. After an error other than
	// rpc.ErrUnreachable nobody knows what became of them.
	AlterPartition func(context.Context, *protocol.AlterPartitionRequest) (
		*protocol.AlterPartitionResponse, error)
	Limits Limits
	Logger *slog.Logger
}

// Limits bound what a follower asks for at a time.
type Limits struct {
	Wait           time.Duration // replica.fetch.wait.max.ms: how long a leader waits for news
	Backoff        time.Duration // replica.fetch.backoff.ms: the longest rest after an error
	PartitionBytes int32         // replica.fetch.max.bytes
	Bytes          int32         // replica.fetch.response.max.bytes
}

// Replication moves records between brokers.
type Replication struct {
	Options

	turned   turned
	sessions sessions
	// proposers is set by Run before it accepts fetches, and not modified afterwards.
	proposers map[*commitlog.DirHealth]*proposer

	Counts
	Throttles
}

// Counts are for metrics.
type Counts struct {
	Shrinks, Expands atomic.Int64 // changes of ISRs that this broker proposed with success
}

// New returns a Replication that answers nobody before Run.
func New(o Options) *Replication {
	return &Replication{
		Options: o, turned: turned{soon: make(chan struct{}, 1)},
	}
}

// Register has this broker answer its followers, and the controller that looks for a leader.
func (r *Replication) Register(h rpc.Handlers) {
	h.Handle(protocol.Fetch, func(ctx context.Context, from metadata.BrokerID,
		m protocol.Message,
	) (protocol.Message, error) {
		return r.answer(ctx, from, m.(*protocol.FetchRequest))
	})
	h.Handle(protocol.GetReplicaLogInfo, r.logInfo)
}

// Run replicates until ctx ends.
func (r *Replication) Run(ctx context.Context, replicas *replica.Replicas) error {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	r.proposers = make(map[*commitlog.DirHealth]*proposer)
	for _, dir := range replicas.Dirs() {
		p := &proposer{dir: dir, soon: make(chan struct{}, 1)}
		r.proposers[dir] = p
		tasks.Go(func() { r.propose(ctx, replicas, p) })
	}
	r.sessions.open(replicas)
	defer r.sessions.close()
	tasks.Go(func() { r.probe(ctx, replicas) })
	r.follow(ctx, &tasks)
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
		case <-time.After(timing.In(probeInterval)):
			replicas.ProbeFollowers()
		}
	}
}

// turned are the partitions that have another role or another epoch since somebody looked.
type turned struct {
	soon chan struct{} // holds a token when there are some

	mu         sync.Mutex
	partitions []*replica.Partition
}

// Turned says that a partition has another role or epoch. It never waits.
func (r *Replication) Turned(p *replica.Partition) {
	t := &r.turned
	t.mu.Lock()
	t.partitions = append(t.partitions, p)
	t.mu.Unlock()
	signal(t.soon)
}

func (t *turned) take() []*replica.Partition {
	t.mu.Lock()
	defer t.mu.Unlock()
	out := t.partitions
	t.partitions = nil
	return out
}

// signal puts a token into a channel that holds one.
func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// follow gives the partitions that other brokers lead to the fetcher of their leader.
func (r *Replication) follow(ctx context.Context, tasks *sync.WaitGroup) {
	fetchers := make(map[metadata.BrokerID]*fetcher)
	by := make(map[*replica.Partition]*fetcher)
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.turned.soon:
		}
		for _, p := range r.turned.take() {
			leader, epoch := p.Leader()
			var next *fetcher
			if leader >= 0 && leader != r.Store.Self() && !p.Offline() && !p.Gone() {
				if next = fetchers[leader]; next == nil {
					next = newFetcher(r, leader, tasks)
					fetchers[leader] = next
					tasks.Go(func() { next.run(ctx) })
				}
			}
			if old := by[p]; old != nil && old != next {
				old.put(assignment{partition: p, epoch: -1})
				delete(by, p)
			}
			if next != nil {
				by[p] = next
				next.put(assignment{partition: p, epoch: epoch})
			}
		}
	}
}
