package raft

import (
	"cmp"
	"errors"
	"slices"
	"strconv"
	"time"

	hraft "github.com/hashicorp/raft"
)

// isHeartbeat tells a heartbeat from other appends: it says nothing of the log.
func isHeartbeat(a *hraft.AppendEntriesRequest) bool {
	return len(a.Entries) == 0 && a.PrevLogEntry == 0 && a.PrevLogTerm == 0 && a.LeaderCommitIndex == 0
}

// sendHeartbeat sends a heartbeat. It tries a server that doesn't answer until that is back: Raft would
// try it less and less often.
func (l *link) sendHeartbeat(id hraft.ServerID, to hraft.ServerAddress,
	args *hraft.AppendEntriesRequest, resp *hraft.AppendEntriesResponse,
) error {
	for {
		if l.muted.Load() {
			return errMuted
		}
		err := l.send(id, to, args, resp)
		if err == nil || !l.follows(id, args.Term) {
			return err
		}
		select {
		case <-time.After(l.soon):
		case <-l.ending:
			return err
		}
	}
}

// elect has this server ask for votes now. Raft does so when a leader hands its place over. The others then vote
// though they may still have a leader.
func (l *link) elect() {
	rpc := hraft.RPC{
		Command: &hraft.TimeoutNowRequest{
			RPCHeader: hraft.RPCHeader{ProtocolVersion: hraft.ProtocolVersionMax},
		},
		RespChan: make(chan hraft.RPCResponse, 1),
	}
	select {
	case l.rpcs <- rpc:
	case <-time.After(l.soon): // Raft is busy, perhaps with another candidate
	case <-l.closing:
	}
}

// RequestPreVote asks whether a server would vote for this one. A server refuses while it believes in its leader. If it
// gives that up and has less of the log, it is asked again. Otherwise both would wait for the next round, a second or two.
func (l *link) RequestPreVote(id hraft.ServerID, to hraft.ServerAddress, args *hraft.RequestPreVoteRequest,
	resp *hraft.RequestPreVoteResponse,
) error {
	defer func() {
		if resp.Granted { // Raft may start the ballot now, and cannot be notified during its writes
			l.suspendElectionTimer(true)
			time.Sleep(notifyDelay)
		}
	}()
	ask := func() error { return l.Transport.RequestPreVote(id, to, args, resp) }
	before := l.follower(id).rival
	if err := onNewWire(ask); err != nil || resp.Granted || resp.Term > args.Term {
		return err
	}
	for over := time.After(l.round); ; {
		news := l.answers.wait()
		if rival := l.follower(id).rival; rival != nil && rival != before && hasLess(rival, args) {
			return onNewWire(ask)
		}
		select {
		case <-news:
		case <-over:
			return nil
		case <-l.ending:
			return nil
		}
	}
}

// hasLess reports whether one candidate's log is behind another one's.
func hasLess(one, other *hraft.RequestPreVoteRequest) bool {
	return cmp.Or(cmp.Compare(one.LastLogTerm, other.LastLogTerm), cmp.Compare(one.LastLogIndex, other.LastLogIndex)) < 0
}

// noteRival notes that another server wants to be elected.
func (l *link) noteRival(m *hraft.RequestPreVoteRequest) {
	defer l.answers.wake()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.peerLocked(hraft.ServerID(m.ID)).rival = m
}

// handOver has the voter that has the most of the log ask for votes, because this server leads no more. The others
// may hear it though it doesn't hear them, and would wait for its heartbeats first.
func (l *link) handOver(servers []hraft.Server, self hraft.ServerID, term uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var next hraft.Server
	most := uint64(0)
	for _, s := range servers {
		if p := l.peers[s.ID]; s.ID != self && s.Suffrage == hraft.Voter && p != nil && p.match > most {
			next, most = s, p.match
		}
	}
	if most == 0 || l.closed {
		return
	}
	l.done.Go(func() {
		_ = l.handOverTo(next, self, term) // it is lost if nobody can be reached
	})
}

// TimeoutNow is how Raft hands the leadership over by itself. It doesn't look at the answer.
func (l *link) TimeoutNow(id hraft.ServerID, to hraft.ServerAddress, args *hraft.TimeoutNowRequest,
	_ *hraft.TimeoutNowResponse,
) error {
	return l.handOverTo(hraft.Server{ID: id, Address: to}, hraft.ServerID(args.ID), l.raft.Load().CurrentTerm())
}

// handOverTo has a server ask for votes, unless a later term has begun. Raft's message has no field for a term, so
// the term takes the place of the sender's address, which nobody reads.
func (l *link) handOverTo(next hraft.Server, self hraft.ServerID, term uint64) error {
	m := &hraft.TimeoutNowRequest{RPCHeader: hraft.RPCHeader{
		ProtocolVersion: hraft.ProtocolVersionMax, ID: []byte(self), Addr: strconv.AppendUint(nil, term, 10),
	}}
	return onNewWire(func() error { return l.Transport.TimeoutNow(next.ID, next.Address, m, new(hraft.TimeoutNowResponse)) })
}

// mayHandOver reports whether the server that hands its leadership over to this one is its leader, and speaks of
// this term. TCP may deliver the message long after its sender has given up, and that may lead again by then.
func (l *link) mayHandOver(m *hraft.TimeoutNowRequest) bool {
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

// errNoFollower is returned for a server that this one leads no more.
var errNoFollower = errors.New("the server isn't led by this one any more")

// errNotLed is the answer to a server that hands over a leadership that it no longer has.
var errNotLed = errors.New("another server leads")

// awaitContact waits until a server that didn't answer last answers a heartbeat. Raft would pause before
// it sends the log again, for up to ten seconds if the server was down for a while.
func (l *link) awaitContact(id hraft.ServerID, term uint64) error {
	for {
		answered := l.answers.wait()
		switch p := l.follower(id); {
		case l.muted.Load():
			return errMuted
		case !p.lost.After(p.contact):
			return nil
		case !l.follows(id, term):
			return errNoFollower
		}
		select {
		case <-answered:
		case <-time.After(l.soon):
		case <-l.ending:
			return errNoFollower
		}
	}
}

// follows reports whether this server leads another one in a term.
func (l *link) follows(id hraft.ServerID, term uint64) bool {
	r := l.raft.Load()
	return r != nil && r.State() == hraft.Leader && r.CurrentTerm() == term &&
		slices.ContainsFunc(serversOf(r), func(s hraft.Server) bool { return s.ID == id })
}

// confirmed returns the latest time for which a majority of the voters has confirmed that this server
// led in a term; zero if there is none. The server itself confirms it for now.
func (l *link) confirmed(term uint64, servers []hraft.Server, self hraft.ServerID,
	now time.Time,
) time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	var times []time.Time
	for _, s := range servers {
		var at time.Time
		if p := l.peers[s.ID]; s.ID == self {
			at = now
		} else if p != nil && p.term == term {
			at = p.confirmed
		}
		if s.Suffrage == hraft.Voter {
			times = append(times, at)
		}
	}
	if len(times) == 0 {
		return time.Time{}
	}
	slices.SortFunc(times, func(a, b time.Time) int { return b.Compare(a) })
	return times[len(times)/2]
}
