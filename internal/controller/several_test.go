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

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/rpc"
)

// several are nodes of one cluster, in a bubble: whole controllers, clients and sessions, behind a
// plane and over a metadata log that are made up. What the log takes is applied by every node that
// it reaches.
//
// After each entry it checks the invariant of sessions: no broker that lives is fenced while it
// serves.
type several struct {
	t     *testing.T
	nodes map[metadata.BrokerID]*one

	mu      sync.Mutex
	leader  metadata.BrokerID
	term    uint64
	entries [][]metadata.Record
	delay   time.Duration // of a commit
	latency time.Duration // at most, of a message
	lose    bool          // the next answer of the log, which commits all the same
	ids     byte

	barrierDelay time.Duration
}

// one is a node. A node that is cut off reaches nobody, and hears nothing of it.
type one struct {
	*several
	id      metadata.BrokerID
	store   *metadata.Store
	active  *Controller
	client  *Client
	session *Session
	handler map[protocol.Key]rpc.Handler
	offline []protocol.UUID

	dead    bool          // by several.mu, as the following
	cut     chan struct{} // nil: it isn't; closed when it is reached again
	applied int
	probes  int
	stop    context.CancelFunc
	done    sync.WaitGroup
}

const (
	testInterval = 500 * time.Millisecond
	testSession  = 3 * time.Second
)

// inCluster runs a test with n nodes of which the first is the active controller. None has
// registered yet.
func inCluster(t *testing.T, n int, test func(*testing.T, *several)) {
	synctest.Test(t, func(t *testing.T) {
		s := &several{t: t, nodes: make(map[metadata.BrokerID]*one), leader: metadata.NoLeader}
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

// start starts a node that knows nothing.
func (s *several) start(id metadata.BrokerID) *one {
	n := &one{
		several: s, id: id, store: metadata.NewStore(),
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
	s.spread()
	return n
}

// join registers a broker and begins its session.
func (n *one) join(previous int64) *one {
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

func (n *one) register(ctx context.Context, previous int64) error {
	_, err := n.client.RegisterBroker(ctx, "c", metadata.Broker{
		ID: n.id, Incarnation: n.newID(), Dirs: []protocol.UUID{{0: byte(n.id)}},
	}, Before{Epoch: previous, LastProducerID: -1})
	return err
}

func (n *one) end() {
	n.stop()
	n.done.Wait()
}

// kill ends a node's process: its port refuses from now on.
func (s *several) kill(id metadata.BrokerID) *one {
	s.mu.Lock()
	n := s.nodes[id]
	n.dead = true
	s.mu.Unlock()
	n.end()
	return n
}

// isolate cuts a node off from the others, or pauses it, which is the same to all.
func (s *several) isolate(id metadata.BrokerID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.nodes[id].cut = make(chan struct{})
}

func (s *several) heal(id metadata.BrokerID) {
	s.mu.Lock()
	close(s.nodes[id].cut)
	s.nodes[id].cut = nil
	s.mu.Unlock()
	s.spread()
}

// elect makes a node the active controller. The last one hears of it if it isn't cut off.
func (s *several) elect(id metadata.BrokerID) {
	s.mu.Lock()
	last := s.nodes[s.leader]
	s.leader, s.term = id, s.term+1
	term, tell := s.term, last != nil && last.cut == nil && !last.dead
	s.mu.Unlock()
	if tell {
		last.active.Lead(false, term)
	}
	s.spread()
	s.nodes[id].active.Lead(true, term)
}

func (s *several) newID() protocol.UUID {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ids++
	return protocol.UUID{8: 1, 15: s.ids}
}

// spread has every node apply what it lacks, if it is reached.
func (s *several) spread() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, n := range s.nodes {
		for n.cut == nil && !n.dead && n.applied < len(s.entries) {
			next, delta, err := n.store.Image().Apply(s.entries[n.applied])
			if err != nil {
				s.t.Errorf("node %d, entry %d: %v", n.id, n.applied, err)
				return
			}
			n.applied++
			n.store.Publish(next, delta, uint64(n.applied))
		}
	}
}

// leaderID is the active controller, as a node knows.
func (n *one) leaderID() metadata.BrokerID {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.cut != nil && n.leader != n.id {
		return 1 // it hasn't heard of another
	}
	return n.leader
}

// Handle implements rpc.Handlers.
func (n *one) Handle(key protocol.Key, h rpc.Handler) { n.handler[key] = h }

// Call implements rpc.Caller.
func (n *one) Call(ctx context.Context, to metadata.BrokerID, m protocol.Message) (rpc.Answer,
	error,
) {
	n.mu.Lock()
	other, cut := n.nodes[to], n.cut
	if other != n && cut == nil && other != nil {
		cut = other.cut
	}
	gone := other == nil || other.dead
	n.mu.Unlock()
	if to != n.id && cut != nil { // it may arrive late, when who asked has given up
		select {
		case <-ctx.Done():
			return rpc.Answer{}, protocol.ErrRequestTimedOut
		case <-cut:
		}
	}
	n.lag(ctx)
	defer n.lag(ctx)
	if gone {
		return rpc.Answer{}, rpc.ErrUnreachable
	}
	resp, err := other.handler[m.Key()](ctx, n.id, m)
	return rpc.Answer{Message: resp, Applied: other.store.Applied()}, err
}

// lag is what a message takes.
func (s *several) lag(ctx context.Context) {
	s.mu.Lock()
	lag := s.latency
	s.mu.Unlock()
	if lag > 0 {
		select {
		case <-time.After(rand.N(lag)):
		case <-ctx.Done():
		}
	}
}

func (n *one) probe(ctx context.Context, id metadata.BrokerID) error {
	n.mu.Lock()
	n.probes++
	other := n.nodes[id]
	dead, cut := other.dead, other.cut != nil
	n.mu.Unlock()
	switch {
	case dead:
		return rpc.ErrDead
	case cut:
		<-ctx.Done()
		return ctx.Err()
	}
	return nil
}

// Image, ProposeIn, Barrier and Verify implement Proposer.
func (n *one) Image() *metadata.Image { return n.store.Image() }

func (n *one) leads(term uint64) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.leader != n.id || n.cut != nil || term != 0 && term != n.term {
		return errDeposed
	}
	return nil
}

func (n *one) ProposeIn(_ context.Context, term uint64, records []metadata.Record) (uint64, error) {
	n.mu.Lock()
	delay := n.delay
	n.mu.Unlock()
	time.Sleep(delay)
	if err := n.leads(term); err != nil {
		return 0, err
	}
	n.mu.Lock()
	n.entries = append(n.entries, records)
	index := len(n.entries)
	n.checkFenced(records)
	lost := n.lose
	n.lose = false
	n.mu.Unlock()
	n.spread()
	if lost {
		return 0, errDeposed
	}
	return uint64(index), nil
}

// checkFenced is the invariant that several tells of.
func (s *several) checkFenced(records []metadata.Record) {
	for _, r := range records {
		c, ok := r.(*protocol.BrokerRegistrationChangeRecord)
		if !ok || c.Fenced != 1 {
			continue
		}
		if n := s.nodes[metadata.BrokerID(c.BrokerId)]; !n.dead && n.session.Serving() {
			s.t.Errorf("broker %d is fenced while it serves", c.BrokerId)
		}
	}
}

func (n *one) Barrier(context.Context) error {
	if err := n.leads(0); err != nil {
		return err
	}
	n.mu.Lock()
	delay := n.barrierDelay
	n.mu.Unlock()
	time.Sleep(delay)
	return n.leads(0)
}

func (n *one) Verify(context.Context, time.Time) (uint64, error) {
	if err := n.leads(0); err != nil {
		return 0, err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.term, nil
}

// written is how many entries the log has.
func (s *several) written() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.entries)
}

// serving are the nodes whose brokers serve.
func (s *several) serving() (ids []metadata.BrokerID) {
	for id, n := range s.nodes {
		if !n.dead && n.session.Serving() {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// topic creates a topic with a partition for each list of replicas.
func (s *several) topic(name string, replicas ...[]int32) {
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

// leaders are those of all partitions, with their epochs and ISRs, as the active controller knows.
func (s *several) leaders() string {
	var out []string
	for t := range s.nodes[s.leader].store.Image().Topics() {
		for _, p := range t.Partitions {
			out = append(out, fmt.Sprintf("%d@%d%v", p.Leader, p.LeaderEpoch, p.ISR))
		}
	}
	return strings.Join(out, " ")
}

// within is how long it takes until a condition holds, at most a minute.
func (s *several) within(holds func() bool) time.Duration {
	s.t.Helper()
	start := time.Now()
	for !holds() {
		if time.Since(start) > time.Minute {
			s.t.Fatal("it takes more than a minute")
		}
		time.Sleep(time.Millisecond)
	}
	return time.Since(start)
}
