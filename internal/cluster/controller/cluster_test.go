package controller

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// testCluster runs real controllers, clients and sessions in a synctest bubble, over a fake transport and metadata
// log. Every reachable node applies each committed entry.
//
// After each entry it checks the lease invariant: no live broker is fenced while it serves.
type testCluster struct {
	t     *testing.T
	nodes map[metadata.BrokerID]*testNode

	mu             sync.Mutex
	leader         metadata.BrokerID
	term           uint64
	entries        [][]metadata.Record
	receipts       [][]metadata.Receipt // of each entry
	delay          time.Duration        // of a commit
	latency        time.Duration        // maximum message latency
	loseNextResult bool                 // fail the next proposal, which still commits
	ids            byte

	barrierDelay time.Duration
}

// testNode is one node of a testCluster. A partitioned node reaches no other node and is not notified of that.
type testNode struct {
	*testCluster
	id      metadata.BrokerID
	store   *metadata.Store
	active  *Controller
	client  *Client
	session *Session
	handler map[protocol.Key]rpc.Handler
	offline []protocol.UUID

	dead        bool          // this and the following fields are guarded by testCluster.mu
	partitioned chan struct{} // nil unless partitioned; closed when healed
	applied     int
	probes      int
	stop        context.CancelFunc
	done        sync.WaitGroup
}

const (
	testInterval = 500 * time.Millisecond
	testSession  = 3 * time.Second
)

// inCluster runs a test with n nodes of which the first is the active controller. None has
// registered yet.
func inCluster(t *testing.T, n int, test func(*testing.T, *testCluster)) {
	synctest.Test(t, func(t *testing.T) {
		s := &testCluster{t: t, nodes: make(map[metadata.BrokerID]*testNode), leader: metadata.NoLeader}
		for id := metadata.BrokerID(1); id <= metadata.BrokerID(n); id++ {
			s.start(id)
		}
		s.elect(1)
		test(t, s)
		for _, n := range s.nodes {
			n.end()
		}
	})
}

// start starts a node with empty state.
func (s *testCluster) start(id metadata.BrokerID) *testNode {
	n := &testNode{
		testCluster: s, id: id, store: metadata.NewStore(),
		handler: make(map[protocol.Key]rpc.Handler),
	}
	n.store.SetSelf(id)
	broker := config.NewBroker(nil)
	n.active = New(Options{
		Log: n, Session: testSession, Probe: n.probe, NewID: s.newID,
		Broker: func(*metadata.Image) *config.Broker { return broker },
		Logger: slog.New(slog.DiscardHandler), Rand: rand.New(rand.NewPCG(1, uint64(id))),
	})
	n.active.Register(n)
	n.client = NewClient(n, n.store, n.leaderID, s.newID)
	n.session = NewSession(SessionOptions{
		Client: n.client, Interval: testInterval, Timeout: testSession,
		Register:    func(ctx context.Context) error { return n.register(ctx, -1) },
		OfflineDirs: func() []protocol.UUID { return n.offline },
		Cordoned:    func() []protocol.UUID { return []protocol.UUID{} },
		Space:       func() Space { return Space{LogBytes: -1} },
		Logger:      slog.New(slog.DiscardHandler),
	})
	ctx, cancel := context.WithCancel(s.t.Context())
	n.stop = cancel
	n.done.Go(func() { _ = n.active.Run(ctx) })
	s.mu.Lock()
	s.nodes[id] = n
	s.mu.Unlock()
	s.replicate()
	return n
}

// join registers a broker and begins its session.
func (n *testNode) join(previous int64) *testNode {
	n.t.Helper()
	if err := n.register(n.t.Context(), previous); err != nil {
		n.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(n.t.Context())
	stop := n.stop
	n.stop = func() { cancel(); stop() }
	n.done.Go(func() { _ = n.session.Run(ctx) })
	return n
}

func (n *testNode) register(ctx context.Context, previous int64) error {
	_, err := n.client.RegisterBroker(ctx, "c", metadata.Broker{
		ID: n.id, Incarnation: n.newID(), Dirs: []protocol.UUID{{0: byte(n.id)}},
	}, PreviousRun{Epoch: previous, LastProducerID: -1})
	return err
}

func (n *testNode) end() {
	n.stop()
	n.done.Wait()
}

// kill ends a node's process, so that connections to it are refused.
func (s *testCluster) kill(id metadata.BrokerID) *testNode {
	s.mu.Lock()
	n := s.nodes[id]
	n.dead = true
	s.mu.Unlock()
	n.end()
	return n
}

// isolate partitions a node from the others. To them this is the same as a pause.
func (s *testCluster) isolate(id metadata.BrokerID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.nodes[id].partitioned = make(chan struct{})
}

func (s *testCluster) heal(id metadata.BrokerID) {
	s.mu.Lock()
	close(s.nodes[id].partitioned)
	s.nodes[id].partitioned = nil
	s.mu.Unlock()
	s.replicate()
}

// elect makes a node the active controller. The previous one is notified unless it is partitioned.
func (s *testCluster) elect(id metadata.BrokerID) {
	s.mu.Lock()
	last := s.nodes[s.leader]
	s.leader, s.term = id, s.term+1
	term, notify := s.term, last != nil && last.partitioned == nil && !last.dead
	s.mu.Unlock()
	if notify {
		last.active.SetLeadership(false, term)
	}
	s.replicate()
	s.nodes[id].active.SetLeadership(true, term)
}

func (s *testCluster) newID() protocol.UUID {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ids++
	return protocol.UUID{8: 1, 15: s.ids}
}

// replicate applies the missing entries on every reachable node.
func (s *testCluster) replicate() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, n := range s.nodes {
		for n.partitioned == nil && !n.dead && n.applied < len(s.entries) {
			next, delta, err := n.store.Image().Apply(s.entries[n.applied])
			if err != nil {
				s.t.Errorf("node %d, entry %d: %v", n.id, n.applied, err)
				return
			}
			n.store.AddReceipts(uint64(n.applied+1), s.receipts[n.applied])
			n.applied++
			n.store.Publish(next, delta, uint64(n.applied))
		}
	}
}

// leaderID returns the active controller as known to n.
func (n *testNode) leaderID() metadata.BrokerID {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.partitioned != nil && n.leader != n.id {
		return 1 // it has not learned of a new one
	}
	return n.leader
}

// Handle implements rpc.Handlers.
func (n *testNode) Handle(key protocol.Key, h rpc.Handler) { n.handler[key] = h }

// Call implements rpc.Caller.
func (n *testNode) Call(ctx context.Context, to metadata.BrokerID, m protocol.Message) (rpc.Response,
	error,
) {
	n.mu.Lock()
	other, partitioned := n.nodes[to], n.partitioned
	if other != n && partitioned == nil && other != nil {
		partitioned = other.partitioned
	}
	down := other == nil || other.dead
	n.mu.Unlock()
	if to != n.id && partitioned != nil { // the request may arrive after the caller has given up
		select {
		case <-ctx.Done():
			return rpc.Response{}, protocol.ErrRequestTimedOut
		case <-partitioned:
		}
	}
	n.sleepLatency(ctx)
	defer n.sleepLatency(ctx)
	if down {
		return rpc.Response{}, rpc.ErrUnreachable
	}
	resp, err := other.handler[m.Key()](ctx, n.id, m)
	return rpc.Response{Message: resp, Applied: other.store.Applied()}, err
}

// sleepLatency simulates the latency of one message.
func (s *testCluster) sleepLatency(ctx context.Context) {
	s.mu.Lock()
	latency := s.latency
	s.mu.Unlock()
	if latency > 0 {
		select {
		case <-time.After(rand.N(latency)):
		case <-ctx.Done():
		}
	}
}

func (n *testNode) probe(ctx context.Context, id metadata.BrokerID) error {
	n.mu.Lock()
	n.probes++
	other := n.nodes[id]
	dead, partitioned := other.dead, other.partitioned != nil
	n.mu.Unlock()
	switch {
	case dead:
		return rpc.ErrDead
	case partitioned:
		<-ctx.Done()
		return ctx.Err()
	}
	return nil
}

// Image, ProposeIn, Barrier and Verify implement Proposer.
func (n *testNode) Image() *metadata.Image { return n.store.Image() }

func (n *testNode) checkLeader(term uint64) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.leader != n.id || n.partitioned != nil || term != 0 && term != n.term {
		return errDeposed
	}
	return nil
}

func (n *testNode) HasReceipt(requestID protocol.UUID) bool {
	_, found := n.store.Receipt(requestID)
	return found
}

func (n *testNode) ProposeIn(_ context.Context, term uint64, records []metadata.Record, receipts ...metadata.Receipt) (uint64, error) {
	n.mu.Lock()
	delay := n.delay
	n.mu.Unlock()
	time.Sleep(delay)
	if err := n.checkLeader(term); err != nil {
		return 0, err
	}
	n.mu.Lock()
	n.entries = append(n.entries, records)
	n.receipts = append(n.receipts, receipts)
	index := len(n.entries)
	n.checkFenced(records)
	lost := n.loseNextResult
	n.loseNextResult = false
	n.mu.Unlock()
	n.replicate()
	if lost {
		return 0, errDeposed
	}
	return uint64(index), nil
}

// checkFenced checks the lease invariant described at testCluster.
func (s *testCluster) checkFenced(records []metadata.Record) {
	for _, r := range records {
		c, ok := r.(*protocol.BrokerRegistrationChangeRecord)
		if !ok || c.Fenced != 1 {
			continue
		}
		if n := s.nodes[metadata.BrokerID(c.BrokerId)]; !n.dead && n.session.Serving() {
			s.t.Errorf("broker %d was fenced while still serving", c.BrokerId)
		}
	}
}

func (n *testNode) Barrier(context.Context) error {
	if err := n.checkLeader(0); err != nil {
		return err
	}
	n.mu.Lock()
	delay := n.barrierDelay
	n.mu.Unlock()
	time.Sleep(delay)
	return n.checkLeader(0)
}

func (n *testNode) Verify(context.Context, time.Time) (uint64, error) {
	if err := n.checkLeader(0); err != nil {
		return 0, err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.term, nil
}

// entryCount returns the number of entries in the log.
func (s *testCluster) entryCount() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.entries)
}

// serving returns the brokers that hold a lease.
func (s *testCluster) serving() (ids []metadata.BrokerID) {
	for id, n := range s.nodes {
		if !n.dead && n.session.Serving() {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// topic creates a topic with a partition for each list of replicas.
func (s *testCluster) topic(name string, replicas ...[]int32) {
	s.t.Helper()
	m := &protocol.CreateTopicsRequest{TimeoutMs: 60_000}
	m.Topics = []protocol.CreateTopicsRequestCreatableTopic{{
		Name: name, NumPartitions: -1, ReplicationFactor: -1,
	}}
	for i, ids := range replicas {
		m.Topics[0].Assignments = append(m.Topics[0].Assignments,
			protocol.CreateTopicsRequestCreatableReplicaAssignment{
				PartitionIndex: int32(i), BrokerIds: ids,
			})
	}
	if c := code(s.nodes[s.leader].client.CreateTopics(s.t.Context(), m)); c != 0 {
		s.t.Fatal(c)
	}
}

// leaders formats the leader, leader epoch and ISR of every partition, as known to the active controller.
func (s *testCluster) leaders() string {
	var out []string
	for t := range s.nodes[s.leader].store.Image().Topics() {
		for _, p := range t.Partitions {
			out = append(out, fmt.Sprintf("%d@%d%v", p.Leader, p.LeaderEpoch, p.ISR))
		}
	}
	return strings.Join(out, " ")
}

// waitFor waits up to a minute for cond and returns the elapsed time.
func (s *testCluster) waitFor(cond func() bool) time.Duration {
	s.t.Helper()
	start := time.Now()
	for !cond() {
		if time.Since(start) > time.Minute {
			s.t.Fatal("condition not met within a minute")
		}
		time.Sleep(time.Millisecond)
	}
	return time.Since(start)
}
