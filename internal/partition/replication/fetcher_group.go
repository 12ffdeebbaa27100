package replication

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/partition/replica/isr"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

const (
	// maxFetchers bounds the fetchers that a follower runs for one leader. A leader rejects a higher fetcher index, so
	// this bound is part of the protocol.
	maxFetchers = 64
	// maxFetchConnections bounds the connections that all followers together open to one leader. A node accepts 1,000
	// connections from other nodes (rpc.Limits), and heartbeats, Raft and gossip must always find space among them.
	maxFetchConnections = 512
)

// chooseFetcherCount returns how many fetchers a follower runs for each leader in a cluster of that many brokers.
// configured is num.replica.fetchers, or 0 if it is not set. The result is less than configured if a limit applies.
func chooseFetcherCount(configured, brokers int, limits *Limits) int {
	count := cmp.Or(configured, config.DefaultReplicaFetchers(limits.CPUs, brokers))
	connections := maxFetchConnections
	if limits.Descriptors > 0 { // Half are for the other brokers' fetchers, which are assumed to have the same limit.
		connections = min(connections, limits.Descriptors/2)
	}
	return max(min(count, maxFetchers, connections/max(brokers-1, 1)), 1)
}

// SetFetcherCount applies num.replica.fetchers, for which 0 selects the default. It does not block. Replication from
// each leader pauses for about a round trip while the partitions move to the new fetchers.
func (r *Replication) SetFetcherCount(configured int) {
	r.configuredFetchers.Store(int64(configured))
	r.roleChanges.wake.Notify()
}

// assignFetchers assigns each followed partition to a fetcher for its leader, and keeps the number of fetchers
// current, until ctx is done.
func (r *Replication) assignFetchers(ctx context.Context, tasks *sync.WaitGroup) {
	groups := make(map[metadata.BrokerID]*fetcherGroup)
	assigned := make(map[*replica.Partition]*fetcherGroup)
	var sizer fetcherSizer
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.roleChanges.wake:
		}
		count := sizer.update(r)
		for _, g := range groups {
			g.resize(ctx, count)
		}
		for _, p := range r.roleChanges.drain() {
			leader, epoch := p.Leader()
			var next *fetcherGroup
			if leader >= 0 && leader != r.Store.Self() && !p.Offline() && !p.Removed() {
				if next = groups[leader]; next == nil {
					next = newFetcherGroup(r, leader, tasks)
					next.resize(ctx, count)
					groups[leader] = next
				}
			}
			if old := assigned[p]; old != nil && old != next {
				old.remove(p)
				delete(assigned, p)
			}
			if next != nil {
				assigned[p] = next
				next.add(p, epoch)
			}
		}
	}
}

// A fetcherSizer remembers the last result of chooseFetcherCount, so that each result is logged only once.
type fetcherSizer struct{ configured, count int }

// update returns the number of fetchers for each leader under the current config and metadata.
func (s *fetcherSizer) update(r *Replication) int {
	brokers := r.Store.Image().DataBrokerCount()
	previous := *s
	s.configured = int(r.configuredFetchers.Load())
	s.count = chooseFetcherCount(s.configured, brokers, &r.Limits)
	switch {
	case *s == previous:
	case s.count < s.configured:
		r.Logger.Warn("num.replica.fetchers exceeds the limit; using fewer fetchers",
			"configured", s.configured, "fetchers", s.count, "brokers", brokers)
	case s.count != max(previous.count, 1): // The usual single fetcher of a small broker is not worth a line.
		r.Logger.Info("number of replica fetchers for each leader chosen", "fetchers", s.count)
	}
	return s.count
}

// A fetcherGroup divides the local partitions that one broker leads among several fetchers, each of which has its own
// connection and fetch session (decision 0083).
//
// A partition must never be in two sessions. A request that a stalled connection delivers late could otherwise replace
// the partition's position with an older one. The group therefore works in generations. Within a generation, a
// partition always has the same fetcher. To change the number of fetchers, the group stops all of them and begins a new
// generation, at whose first request the leader ends all sessions of the old one.
type fetcherGroup struct {
	*Replication
	tasks  *sync.WaitGroup // goroutines that Run waits for
	leader metadata.BrokerID

	// disks is shared by all generations, so that a new fetcher cannot overtake an append that is still blocked.
	disks commitlog.Isolator
	// lastSession is the last fetch session ID that any of the fetchers has used. A leader of version 1.0 does not know
	// fetchers, and can tell their sessions apart only by these IDs.
	lastSession atomic.Int32
	// hasOneSession is set while the leader's responses show that it keeps only one session for each follower, as
	// version 1.0 does. Several fetchers would evict each other's sessions there.
	hasOneSession atomic.Bool

	// The remaining fields belong to the goroutine of assignFetchers.
	generation int32
	fetchers   []*fetcher
	placement  placement
	stop       context.CancelFunc // stops the fetchers
	running    sync.WaitGroup     // the fetchers' own goroutines
}

// newFetcherGroup returns a group without fetchers. The caller must resize it.
func newFetcherGroup(r *Replication, leader metadata.BrokerID, tasks *sync.WaitGroup) *fetcherGroup {
	return &fetcherGroup{Replication: r, tasks: tasks, leader: leader, disks: commitlog.Isolator{Timeout: diskTimeout}, stop: func() {}}
}

// add starts fetching a partition in a leader epoch. It does not block.
func (g *fetcherGroup) add(p *replica.Partition, epoch record.LeaderEpoch) {
	g.findFetcher(p).submit(assignment{partition: p, epoch: epoch})
}

// remove stops fetching a partition. It does not block. Every fetcher gets the assignment, because the placement may
// already have forgotten a deleted topic.
func (g *fetcherGroup) remove(p *replica.Partition) {
	for _, f := range g.fetchers {
		f.submit(assignment{partition: p, epoch: record.NoLeaderEpoch})
	}
}

func (g *fetcherGroup) findFetcher(p *replica.Partition) *fetcher {
	return g.fetchers[g.placement.place(g.Store.Image(), keyOf(p))]
}

// recordCapability records whether a response shows that the leader keeps a session for each fetcher. Every response
// is examined, because the leader may have been upgraded or rolled back since the previous one.
func (g *fetcherGroup) recordCapability(supportsFetchers bool) {
	if g.hasOneSession.CompareAndSwap(supportsFetchers, !supportsFetchers) {
		g.roleChanges.wake.Notify()
	}
}

// resize begins a generation with count fetchers, or with one if the leader supports no more. It does nothing if the
// group already has that many. Otherwise it waits until the old fetchers have applied their current responses.
func (g *fetcherGroup) resize(ctx context.Context, count int) {
	isLimitedByLeader := count > 1 && g.hasOneSession.Load()
	if isLimitedByLeader {
		count = 1
	}
	if count == len(g.fetchers) {
		return
	}
	if isLimitedByLeader {
		g.Logger.Info("leader runs an older version; using one replica fetcher until it is upgraded", "leader", g.leader)
	}
	g.stop()
	g.running.Wait()

	stopped := g.fetchers
	g.generation++
	g.placement = placement{self: g.Store.Self(), fetcherCount: count}
	g.fetchers = make([]*fetcher, count)
	for i := range g.fetchers {
		g.fetchers[i] = newFetcher(g, isr.FetcherID{Generation: g.generation, Index: int32(i)}, g.Limits.responseBytes(count))
	}
	for _, f := range stopped {
		for _, fs := range f.partitions {
			g.findFetcher(fs.partition).adopt(fs)
		}
	}

	ctx, g.stop = context.WithCancel(ctx)
	for _, f := range g.fetchers {
		g.running.Add(1)
		g.tasks.Go(func() {
			defer g.running.Done()
			f.run(ctx)
		})
	}
}
