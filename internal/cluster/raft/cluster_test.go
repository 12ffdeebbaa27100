package raft

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"testing"
	"time"

	hraft "github.com/hashicorp/raft"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// network connects servers in memory. Like a socket, a closed transport stays closed; the next one opened at its
// address replaces it.
type network struct {
	mu            sync.Mutex
	at            map[hraft.ServerAddress]*memTransport
	drop          func(from, to hraft.ServerAddress) bool // called for each request and response; nil drops nothing
	responseDelay time.Duration
	largest       int // most bytes of entries seen in one message
	opened        map[hraft.ServerAddress]int
}

func newNetwork() *network {
	return &network{
		at: make(map[hraft.ServerAddress]*memTransport), opened: make(map[hraft.ServerAddress]int),
	}
}

// open returns Options.Transport for the server at addr.
func (nw *network) open(addr hraft.ServerAddress) func() (Transport, error) {
	return func() (Transport, error) {
		w := &memTransport{
			nw: nw, addr: addr, rpcs: make(chan hraft.RPC), closed: make(chan struct{}),
		}
		nw.mu.Lock()
		defer nw.mu.Unlock()
		nw.at[addr] = w
		nw.opened[addr]++
		return w, nil
	}
}

// setDrop sets the predicate that selects messages to drop.
func (nw *network) setDrop(drop func(from, to hraft.ServerAddress) bool) {
	nw.mu.Lock()
	defer nw.mu.Unlock()
	nw.drop = drop
}

// setResponseDelay sets the latency of responses.
func (nw *network) setResponseDelay(d time.Duration) {
	nw.mu.Lock()
	defer nw.mu.Unlock()
	nw.responseDelay = d
}

// isolate drops all messages to and from a server.
func (nw *network) isolate(addr hraft.ServerAddress) {
	nw.setDrop(func(from, to hraft.ServerAddress) bool { return from == addr || to == addr })
}

func (nw *network) dropped(from, to hraft.ServerAddress) bool {
	nw.mu.Lock()
	defer nw.mu.Unlock()
	return nw.drop != nil && nw.drop(from, to)
}

// memTransport is one server's endpoint on the network.
type memTransport struct {
	nw     *network
	addr   hraft.ServerAddress
	rpcs   chan hraft.RPC
	closed chan struct{}
	once   sync.Once
}

const memTimeout = 500 * time.Millisecond

var errDropped = errors.New("no response")

// call sends a request and waits for the response.
func (w *memTransport) call(to hraft.ServerAddress, args any, data io.Reader) (any, error) {
	w.nw.mu.Lock()
	peer, responseDelay := w.nw.at[to], w.nw.responseDelay
	w.nw.mu.Unlock()
	timeout := time.NewTimer(memTimeout)
	defer timeout.Stop()
	if peer == nil || w.nw.dropped(w.addr, to) {
		peer = &memTransport{}
	}
	respCh := make(chan hraft.RPCResponse, 1)
	select {
	case peer.rpcs <- hraft.RPC{Command: args, Reader: data, RespChan: respCh}:
	case <-peer.closed:
		return nil, errDropped
	case <-w.closed:
		return nil, errDropped
	case <-timeout.C:
		return nil, errDropped
	}
	select {
	case a := <-respCh:
		time.Sleep(responseDelay)
		if w.nw.dropped(to, w.addr) {
			return nil, errDropped
		}
		return a.Response, a.Error
	case <-w.closed:
	case <-timeout.C:
	}
	return nil, errDropped
}

func copyResponse[R any](resp *R, a any, err error) error {
	if err == nil {
		*resp = *a.(*R)
	}
	return err
}

func (w *memTransport) Consumer() <-chan hraft.RPC              { return w.rpcs }
func (w *memTransport) LocalAddr() hraft.ServerAddress          { return w.addr }
func (w *memTransport) SetHeartbeatHandler(func(hraft.RPC))     {}
func (w *memTransport) DecodePeer(b []byte) hraft.ServerAddress { return hraft.ServerAddress(b) }

func (w *memTransport) EncodePeer(_ hraft.ServerID, a hraft.ServerAddress) []byte {
	return []byte(a)
}

func (w *memTransport) AppendEntriesPipeline(hraft.ServerID,
	hraft.ServerAddress,
) (hraft.AppendPipeline, error) {
	panic("BUG: the link has no pipeline")
}

func (w *memTransport) AppendEntries(_ hraft.ServerID, to hraft.ServerAddress,
	args *hraft.AppendEntriesRequest, resp *hraft.AppendEntriesResponse,
) error {
	size := 0
	for _, e := range args.Entries {
		size += len(e.Data)
	}
	w.nw.mu.Lock()
	w.nw.largest = max(w.nw.largest, size)
	w.nw.mu.Unlock()
	sent := *args // copy, because the sender may modify args
	a, err := w.call(to, &sent, nil)
	return copyResponse(resp, a, err)
}

func (w *memTransport) RequestVote(_ hraft.ServerID, to hraft.ServerAddress,
	args *hraft.RequestVoteRequest, resp *hraft.RequestVoteResponse,
) error {
	a, err := w.call(to, args, nil)
	return copyResponse(resp, a, err)
}

func (w *memTransport) RequestPreVote(_ hraft.ServerID, to hraft.ServerAddress,
	args *hraft.RequestPreVoteRequest, resp *hraft.RequestPreVoteResponse,
) error {
	a, err := w.call(to, args, nil)
	return copyResponse(resp, a, err)
}

func (w *memTransport) InstallSnapshot(_ hraft.ServerID, to hraft.ServerAddress,
	args *hraft.InstallSnapshotRequest, resp *hraft.InstallSnapshotResponse, data io.Reader,
) error {
	a, err := w.call(to, args, data)
	return copyResponse(resp, a, err)
}

func (w *memTransport) TimeoutNow(_ hraft.ServerID, to hraft.ServerAddress,
	args *hraft.TimeoutNowRequest, resp *hraft.TimeoutNowResponse,
) error {
	a, err := w.call(to, args, nil)
	return copyResponse(resp, a, err)
}

func (w *memTransport) Close() error {
	w.once.Do(func() { close(w.closed) })
	return nil
}

// member is one server of a quorum, which may be stopped and started.
type member struct {
	q    *quorum
	id   metadata.BrokerID
	dir  protocol.UUID
	addr hraft.ServerAddress
	disk *vfs.Mem
	opt  Options
	node *Node
}

// quorum is a cluster of servers, numbered from 1.
type quorum struct {
	t       *testing.T
	net     *network
	members []*member
	events  chan struct{} // leadership changed somewhere

	mu      sync.Mutex
	history map[metadata.BrokerID][]string // the values of "k" that each published
}

// newQuorum creates n voters without starting them. change may modify their options.
func newQuorum(t *testing.T, n int, change func(*member)) *quorum {
	q := &quorum{
		t: t, net: newNetwork(), events: make(chan struct{}, 1),
		history: make(map[metadata.BrokerID][]string),
	}
	var voters []Voter
	for i := 1; i <= n; i++ {
		m := q.newMember(metadata.BrokerID(i))
		voters = append(voters, m.voter())
	}
	for _, m := range q.members {
		m.opt.Voters = voters
		if change != nil {
			change(m)
		}
	}
	t.Cleanup(func() {
		for _, m := range q.members {
			m.stop()
		}
	})
	return q
}

func nodeOf(u protocol.UUID) metadata.BrokerID { return metadata.BrokerID(u[0]) }

func (q *quorum) newMember(id metadata.BrokerID) *member {
	m := &member{q: q, id: id, dir: protocol.UUID{byte(id)}, disk: memory(q.t)}
	m.addr = hraft.ServerAddress(fmt.Sprint("server-", id))
	m.opt = options(m.disk, testDir)
	m.opt.DirectoryID, m.opt.Transport = m.dir, q.net.open(m.addr)
	q.members = append(q.members, m)
	return m
}

func (m *member) voter() Voter { return Voter{ID: ServerID(m.dir), Address: string(m.addr)} }

// open opens the server without starting it.
func (m *member) open() *Node {
	m.q.t.Helper()
	n, err := Open(m.opt)
	ok(m.q.t, err)
	n.OnLeadership(func(bool, uint64) { m.q.signal() })
	n.Subscribe(func(prev, next *metadata.Image, _ *metadata.Delta) {
		if was, is := settings(prev)["k"], settings(next)["k"]; was != is {
			m.q.mu.Lock()
			defer m.q.mu.Unlock()
			m.q.history[m.id] = append(m.q.history[m.id], is)
		}
	})
	m.node = n
	return n
}

func (m *member) start() {
	m.q.t.Helper()
	ok(m.q.t, m.open().Start())
}

func (m *member) stop() {
	if m.node != nil {
		ok(m.q.t, m.node.Close())
		m.node = nil
	}
}

func (q *quorum) start() {
	for _, m := range q.members {
		m.start()
	}
}

func (q *quorum) signal() {
	select {
	case q.events <- struct{}{}:
	default:
	}
}

// leader waits until a server not in out is the leader.
func (q *quorum) leader(out ...*member) *member {
	q.t.Helper()
	ctx, cancel := context.WithTimeout(q.t.Context(), time.Minute)
	defer cancel()
	for {
		for _, m := range q.members {
			if m.node != nil && !slices.Contains(out, m) && m.node.IsLeader() &&
				m.node.Barrier(ctx) == nil {
				return m
			}
		}
		select {
		case <-q.events:
		case <-ctx.Done():
			q.t.Fatal("no leader was elected")
		}
	}
}

// catchUp waits until m has applied an entry that is proposed after the call.
func (q *quorum) catchUp(m *member) {
	q.t.Helper()
	index, err := q.leader().node.Propose(q.t.Context(), []metadata.Record{setting("catch-up", "")})
	ok(q.t, err)
	ok(q.t, m.node.opt.Store.WaitApplied(q.t.Context(), index))
}

// followers returns the running servers other than leader.
func (q *quorum) followers(leader *member) (out []*member) {
	for _, m := range q.members {
		if m != leader && m.node != nil {
			out = append(out, m)
		}
	}
	return out
}

// propose sets "k" on the leader and waits until the servers in waiting have applied it.
func (q *quorum) propose(leader *member, value string, waiting ...*member) {
	q.t.Helper()
	index, err := leader.node.Propose(q.t.Context(), []metadata.Record{setting("k", value)})
	ok(q.t, err)
	for _, m := range waiting {
		ok(q.t, m.node.opt.Store.WaitApplied(q.t.Context(), index))
		if got := settings(m.node.Image())["k"]; got != value {
			q.t.Fatalf("server %d: got %q after entry %d, want %q", m.id, got, index, value)
		}
	}
}
