package raft

import (
	"cmp"
	"errors"
	"slices"
	"strconv"
	"time"

	hraft "github.com/hashicorp/raft"
)

// isHeartbeat reports whether an AppendEntries request is a heartbeat, which carries no log state.
func isHeartbeat(a *hraft.AppendEntriesRequest) bool {
	return len(a.Entries) == 0 && a.PrevLogEntry == 0 && a.PrevLogTerm == 0 && a.LeaderCommitIndex == 0
}

// sendHeartbeat sends a heartbeat. It retries an unresponsive server at a fixed interval until it is back, because
// Raft would back off exponentially.
func (l *link) sendHeartbeat(id hraft.ServerID, to hraft.ServerAddress,
	args *hraft.AppendEntriesRequest, resp *hraft.AppendEntriesResponse,
) error {
	for {
		if l.muted.Load() {
			return errMuted
		}
		err := l.send(id, to, args, resp)
		if err == nil || !l.isLeaderOf(id, args.Term) {
			return err
		}
		select {
		case <-time.After(l.retryInterval):
		case <-l.stopping:
			return err
		}
	}
}

// campaign starts an election immediately by injecting TimeoutNow, as in a leadership transfer. The other servers
// then vote even if they still have a leader.
func (l *link) campaign() {
	rpc := hraft.RPC{
		Command: &hraft.TimeoutNowRequest{
			RPCHeader: hraft.RPCHeader{ProtocolVersion: hraft.ProtocolVersionMax},
		},
		RespChan: make(chan hraft.RPCResponse, 1),
	}
	select {
	case l.rpcs <- rpc:
	case <-time.After(l.retryInterval): // Raft is busy, possibly with another candidate
	case <-l.closing:
	}
}

// RequestPreVote requests a server's pre-vote. A server rejects it while it still has a leader. If that server then
// starts its own pre-vote with a shorter log, the request is repeated; otherwise both would wait a second or two for
// the next round.
func (l *link) RequestPreVote(id hraft.ServerID, to hraft.ServerAddress, args *hraft.RequestPreVoteRequest,
	resp *hraft.RequestPreVoteResponse,
) error {
	defer func() {
		if resp.Granted { // Raft may start the ballot now, and cannot be notified during its writes
			l.suspendElectionTimer(true)
			time.Sleep(notifyDelay)
		}
	}()
	send := func() error { return l.Transport.RequestPreVote(id, to, args, resp) }
	before := l.follower(id).rival
	if err := retryOnBrokenConn(send); err != nil || resp.Granted || resp.Term > args.Term {
		return err
	}
	for timeout := time.After(l.electionTimeout); ; {
		wakeup := l.activity.wait()
		if rival := l.follower(id).rival; rival != nil && rival != before && isLogBehind(rival, args) {
			return retryOnBrokenConn(send)
		}
		select {
		case <-wakeup:
		case <-timeout:
			return nil
		case <-l.stopping:
			return nil
		}
	}
}

// isLogBehind reports whether candidate a's log is behind candidate b's.
func isLogBehind(a, b *hraft.RequestPreVoteRequest) bool {
	return cmp.Or(cmp.Compare(a.LastLogTerm, b.LastLogTerm), cmp.Compare(a.LastLogIndex, b.LastLogIndex)) < 0
}

// recordRival records another server's pre-vote request.
func (l *link) recordRival(m *hraft.RequestPreVoteRequest) {
	defer l.activity.wake()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.peerLocked(hraft.ServerID(m.ID)).rival = m
}

// transferLeadership sends TimeoutNow to the voter with the longest log after this server has stepped down. In an
// asymmetric partition the others still received its heartbeats, and would first wait for them to time out.
func (l *link) transferLeadership(servers []hraft.Server, self hraft.ServerID, term uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var next hraft.Server
	maxMatch := uint64(0)
	for _, s := range servers {
		if p := l.peers[s.ID]; s.ID != self && s.Suffrage == hraft.Voter && p != nil && p.match > maxMatch {
			next, maxMatch = s, p.match
		}
	}
	if maxMatch == 0 || l.closed {
		return
	}
	l.done.Go(func() {
		_ = l.sendTimeoutNow(next, self, term) // best effort: the server may be unreachable
	})
}

// TimeoutNow is called by Raft to transfer leadership. Raft ignores the response.
func (l *link) TimeoutNow(id hraft.ServerID, to hraft.ServerAddress, args *hraft.TimeoutNowRequest,
	_ *hraft.TimeoutNowResponse,
) error {
	return l.sendTimeoutNow(hraft.Server{ID: id, Address: to}, hraft.ServerID(args.ID), l.raft.Load().CurrentTerm())
}

// sendTimeoutNow makes a server start an election unless a later term has begun. The message has no term field, so
// the term is sent in the otherwise unused sender address.
func (l *link) sendTimeoutNow(next hraft.Server, self hraft.ServerID, term uint64) error {
	m := &hraft.TimeoutNowRequest{RPCHeader: hraft.RPCHeader{
		ProtocolVersion: hraft.ProtocolVersionMax, ID: []byte(self), Addr: strconv.AppendUint(nil, term, 10),
	}}
	return retryOnBrokenConn(func() error { return l.Transport.TimeoutNow(next.ID, next.Address, m, new(hraft.TimeoutNowResponse)) })
}

// acceptsTimeoutNow reports whether a TimeoutNow request comes from the current leader and term. TCP may deliver it
// long after the sender gave up, and the sender may be the leader again by then.
func (l *link) acceptsTimeoutNow(m *hraft.TimeoutNowRequest) bool {
	r := l.raft.Load()
	if r == nil {
		return false
	}
	if term, err := strconv.ParseUint(string(m.Addr), 10, 64); err == nil && term < r.CurrentTerm() {
		return false
	}
	_, leader := r.LeaderWithID()
	return leader == "" || string(leader) == string(m.ID)
}

// errNotFollower is returned for a server that is no longer this server's follower.
var errNotFollower = errors.New("server is no longer a follower of this server")

// errStaleTransfer rejects a leadership transfer from a server that is no longer the leader.
var errStaleTransfer = errors.New("leadership transfer from a stale leader")

// awaitContact waits until a server whose last RPC failed responds to a heartbeat. Raft would otherwise back off
// before resending the log, for up to ten seconds after a long outage.
func (l *link) awaitContact(id hraft.ServerID, term uint64) error {
	for {
		responded := l.activity.wait()
		switch p := l.follower(id); {
		case l.muted.Load():
			return errMuted
		case !p.lastFailure.After(p.lastContact):
			return nil
		case !l.isLeaderOf(id, term):
			return errNotFollower
		}
		select {
		case <-responded:
		case <-time.After(l.retryInterval):
		case <-l.stopping:
			return errNotFollower
		}
	}
}

// isLeaderOf reports whether this server is the leader of server id in term.
func (l *link) isLeaderOf(id hraft.ServerID, term uint64) bool {
	r := l.raft.Load()
	return r != nil && r.State() == hraft.Leader && r.CurrentTerm() == term &&
		slices.ContainsFunc(serversOf(r), func(s hraft.Server) bool { return s.ID == id })
}

// quorumConfirmedAt returns the latest time at which a majority of voters has confirmed this server's leadership in
// term, or zero. This server counts as confirming at now.
func (l *link) quorumConfirmedAt(term uint64, servers []hraft.Server, self hraft.ServerID,
	now time.Time,
) time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	var times []time.Time
	for _, s := range servers {
		if s.Suffrage != hraft.Voter {
			continue
		}
		var at time.Time
		if s.ID == self {
			at = now
		} else if p := l.peers[s.ID]; p != nil && p.term == term {
			at = p.confirmed
		}
		times = append(times, at)
	}
	if len(times) == 0 {
		return time.Time{}
	}
	slices.SortFunc(times, func(a, b time.Time) int { return b.Compare(a) })
	return times[len(times)/2]
}
