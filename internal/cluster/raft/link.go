package raft

import (
	"errors"
	"io"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	hraft "github.com/hashicorp/raft"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// Transport connects the servers of a cluster. hraft.NetworkTransport and hraft.InmemTransport implement it.
type Transport interface {
	hraft.Transport
	hraft.WithPreVote
	hraft.WithClose
}

// link wraps the transport that Options.Transport opened for an instance. It:
//
//   - observes the leader's commit index, which Raft does not expose;
//   - tracks each follower's progress, for Status;
//   - limits the bytes of an append, where Raft only limits the entries;
//   - keeps retrying unresponsive servers;
//   - can be muted. A leader with a hung disk keeps sending heartbeats, so muting it lets the others elect a
//     replacement.
//
// At most one append per follower is in flight, which bounds memory. The controller waits for each proposal to
// commit before making the next.
type link struct {
	Transport
	maxBytes  int
	lastIndex func() (uint64, error)                 // index of the last entry of this server's log
	lastEntry func() (index, term uint64, err error) // like lastIndex, but it may read the disk
	evicted   []protocol.UUID                        // voters evicted by Recover; see isFromEvictedVoter
	log       *slog.Logger

	raft            atomic.Pointer[hraft.Raft] // nil until Raft has started
	retryInterval   time.Duration              // between attempts to reach an unresponsive server
	electionTimeout time.Duration              // Timing.Election

	writing   *stopwatch // times writes of this server's log and vote
	ballot    ballot
	announced atomic.Pointer[hraft.AppendEntriesRequest] // the last heartbeat that bypassed the fast path

	rpcs     chan hraft.RPC
	activity signal        // fires on a response or a pre-vote request
	stopping chan struct{} // closed before Raft shuts down, so that it waits for no server
	closing  chan struct{} // closed after Raft has shut down
	once     sync.Once
	done     sync.WaitGroup
	err      error // of Close
	muted    atomic.Bool

	mu     sync.Mutex
	peers  map[hraft.ServerID]*peer
	commit uint64 // highest index passed to broadcastCommit
	closed bool
}

// peer is the state of another server, tracked since this one became the leader.
type peer struct {
	match       uint64    // last index known to be in its log; 0 if unknown
	lastContact time.Time // time of the last response
	lastFailure time.Time // time of the last failed RPC

	// The peer accepted this server as the leader of term in response to a request sent at confirmed.
	term      uint64
	confirmed time.Time

	to       hraft.ServerAddress
	last     hraft.AppendEntriesRequest // template for an empty append after index match
	caughtUp time.Time                  // the latest time at which the leader had no entry that it lacks; zero if never

	// The leader's log ended at target at the time targetAt.
	target   uint64
	targetAt time.Time

	rival *hraft.RequestPreVoteRequest // its latest pre-vote request, or nil
}

var errMuted = errors.New("metadata leader is stalled and has stopped sending heartbeats")

func newLink(t Transport, o *Options, s *storage) *link {
	l := &link{
		Transport: t, maxBytes: o.AppendBytes, lastIndex: s.logs.LastIndex, lastEntry: s.lastEntry,
		evicted: s.evictedVoters(), log: o.Log, writing: &s.writing,
		retryInterval: o.Timing.HeartbeatInterval / 2, electionTimeout: o.Timing.Election, rpcs: make(chan hraft.RPC),
		stopping: make(chan struct{}), closing: make(chan struct{}),
		peers: make(map[hraft.ServerID]*peer),
	}
	l.done.Go(l.receive)
	return l
}

func (l *link) receive() {
	logged := false
	for {
		select {
		case rpc := <-l.Transport.Consumer():
			if l.isFromEvictedVoter(rpc.Command) {
				if !logged {
					logged = true
					l.log.Warn("rejecting node evicted by cluster recovery: stop it and run jocko quarantine metadata", "server", string(rpc.Command.(hraft.WithRPCHeader).GetRPCHeader().ID))
				}
				rpc.Respond(nil, errEvicted)
				continue
			}
			if a, ok := rpc.Command.(*hraft.AppendEntriesRequest); ok && a.LeaderCommitIndex > 0 {
				// Raft would commit local entries up to that index even if the leader has not matched them yet.
				a.LeaderCommitIndex = min(a.LeaderCommitIndex, a.PrevLogEntry+uint64(len(a.Entries)))
			}
			if m, ok := rpc.Command.(*hraft.RequestPreVoteRequest); ok {
				l.recordRival(m)
				if l.rejectsPreVote(m) {
					rpc.Respond(&hraft.RequestPreVoteResponse{Term: m.Term}, nil)
					continue
				}
			}
			rpc.Command = l.admitUnknownCandidate(rpc.Command)
			if m, ok := rpc.Command.(*hraft.TimeoutNowRequest); ok && !l.acceptsTimeoutNow(m) {
				rpc.Respond(&hraft.TimeoutNowResponse{}, errStaleTransfer)
				continue
			}
			select {
			case l.rpcs <- rpc:
			case <-l.closing:
				return
			}
		case <-l.closing:
			return
		}
	}
}

// Consumer returns the incoming RPCs for Raft.
func (l *link) Consumer() <-chan hraft.RPC { return l.rpcs }

// AppendEntries sends as many entries as fit, and at least one. It trims args, from which Raft then learns what to
// send next. After a failure it retries once, as soon as the server responds to a heartbeat: Raft would wait a
// second or two even if the server restarted immediately.
func (l *link) AppendEntries(id hraft.ServerID, to hraft.ServerAddress,
	args *hraft.AppendEntriesRequest, resp *hraft.AppendEntriesResponse,
) error {
	if isHeartbeat(args) {
		return l.sendHeartbeat(id, to, args, resp)
	}
	// A copy, so that the other entries are not kept in memory for as long as the server is unreachable.
	if n := countFitting(args.Entries, l.maxBytes); n < len(args.Entries) {
		args.Entries = slices.Clone(args.Entries[:n])
	}
	for retried := false; ; retried = true {
		if err := l.awaitContact(id, args.Term); err != nil {
			return err
		}
		if err := l.send(id, to, args, resp); err == nil || retried {
			return err
		}
	}
}

// send sends an append and records the outcome.
func (l *link) send(id hraft.ServerID, to hraft.ServerAddress, args *hraft.AppendEntriesRequest,
	resp *hraft.AppendEntriesResponse,
) error {
	sent := time.Now()
	if err := l.Transport.AppendEntries(id, to, args, resp); err != nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.peerLocked(id).lastFailure = time.Now()
		return err
	}
	l.recordResponse(id, to, args, resp, sent)
	return nil
}

// peerLocked returns a server's state, creating it if necessary.
func (l *link) peerLocked(id hraft.ServerID) *peer {
	p := l.peers[id]
	if p == nil {
		p = new(peer)
		l.peers[id] = p
	}
	return p
}

// failedSince reports whether an RPC to a server failed at or after since. The server may then have restarted and
// lost the commit index.
func (l *link) failedSince(id hraft.ServerID, since time.Time) bool {
	return !l.follower(id).lastFailure.Before(since)
}

// countFitting returns how many leading entries fit in bytes, but at least one if there are any.
func countFitting(entries []*hraft.Log, bytes int) int {
	for i, e := range entries {
		bytes -= len(e.Data) + len(e.Extensions)
		if bytes < 0 && i > 0 {
			return i
		}
	}
	return len(entries)
}

// recordResponse updates a follower's progress. A heartbeat response shows only that it is alive and that its log
// has not shrunk.
func (l *link) recordResponse(id hraft.ServerID, to hraft.ServerAddress, args *hraft.AppendEntriesRequest,
	resp *hraft.AppendEntriesResponse, sent time.Time,
) {
	last, err := l.lastIndex()
	now := time.Now()
	defer l.activity.wake()
	l.mu.Lock()
	defer l.mu.Unlock()
	p := l.peerLocked(id)
	if p.lastFailure.After(p.lastContact) {
		p.last.LeaderCommitIndex = 0 // it may have restarted and lost the commit index
	}
	p.lastContact = now
	if !resp.Success {
		return
	}
	p.term = args.Term
	if sent.After(p.confirmed) {
		p.confirmed = sent
	}
	match := args.PrevLogEntry + uint64(len(args.Entries))
	if match == 0 {
		if p.match > 0 && err == nil {
			p.updateCaughtUp(last, now)
		}
		l.sendCommitLocked(id, p)
		return
	}
	p.to = to
	p.last = *args
	p.last.Entries = nil
	if n := len(args.Entries); n > 0 {
		p.last.PrevLogEntry, p.last.PrevLogTerm = match, args.Entries[n-1].Term
	}
	p.match = match
	if err == nil {
		p.updateCaughtUp(last, now)
	}
	l.sendCommitLocked(id, p)
}

// updateCaughtUp follows a response, when the leader's log ends at last. While entries keep arriving, a distant peer
// is always a round trip behind that, so an earlier end counts too.
func (p *peer) updateCaughtUp(last uint64, now time.Time) {
	switch {
	case p.match >= last:
		p.caughtUp = now
	case p.match >= p.target:
		p.caughtUp = p.targetAt
	default:
		return
	}
	p.target, p.targetAt = last, now
}

// resetPeers discards the follower state of an earlier term.
func (l *link) resetPeers() {
	l.mu.Lock()
	defer l.mu.Unlock()
	clear(l.peers)
	l.commit = 0
}

// follower returns a copy of a server's state.
func (l *link) follower(id hraft.ServerID) peer {
	l.mu.Lock()
	defer l.mu.Unlock()
	if p := l.peers[id]; p != nil {
		return *p
	}
	return peer{}
}

// InstallSnapshot sends a snapshot.
func (l *link) InstallSnapshot(id hraft.ServerID, to hraft.ServerAddress,
	args *hraft.InstallSnapshotRequest, resp *hraft.InstallSnapshotResponse, data io.Reader,
) error {
	if err := l.awaitContact(id, args.Term); err != nil {
		return err
	}
	return l.Transport.InstallSnapshot(id, to, args, resp, data)
}

// retryOnBrokenConn retries send while it fails with a broken connection. After a peer restarts, all pooled
// connections to it are broken, and that must not delay an election.
func retryOnBrokenConn(send func() error) (err error) {
	for range connPoolSize + 1 {
		if err = send(); !isBrokenConnection(err) {
			break
		}
	}
	return err
}

// isBrokenConnection reports whether err means that the peer closed or reset the connection.
func isBrokenConnection(err error) bool {
	err = unwrapCodec(err)
	return errors.Is(err, syscall.EPIPE) || errors.Is(err, syscall.ECONNRESET) ||
		errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
}

// isTimeout reports whether err means that a connection or a response took too long.
func isTimeout(err error) bool {
	e, ok := errors.AsType[net.Error](unwrapCodec(err))
	return ok && e.Timeout()
}

// unwrapCodec returns the I/O error behind an error of Raft's msgpack codec, which has Cause but no Unwrap.
func unwrapCodec(err error) error {
	var codec interface{ Cause() error }
	if errors.As(err, &codec) {
		return codec.Cause()
	}
	return err
}

// Close closes the transport permanently; the next instance opens a new one. It is idempotent.
func (l *link) Close() error {
	l.once.Do(func() {
		l.mu.Lock()
		l.closed = true
		l.mu.Unlock()
		close(l.closing)
		l.done.Wait()
		l.err = l.Transport.Close()
		if c, ok := l.Transport.(interface{ CloseStreams() }); ok {
			c.CloseStreams() // which NetworkTransport leaves open
		}
	})
	return l.err
}
