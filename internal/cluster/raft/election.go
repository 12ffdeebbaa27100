package raft

import (
	"cmp"
	"slices"
	"sync"
	"time"

	hraft "github.com/hashicorp/raft"
)

// An election takes up to four sequential fsyncs: term and vote, on the candidate and then on a voter. On slow
// disks a fixed election timeout would abandon every round before its votes arrive. The timer is therefore
// suspended during a ballot (one round of RequestVote calls), and the candidate rejects other candidates' pre-votes
// until the ballot ends. See decision 0028.

// maxBackoff bounds every timeout that backs off.
const maxBackoff = 30 * time.Second

// notifyDelay lets Raft's main loop handle a configuration change before the response that follows it. The loop
// picks at random among ready events. If it picks the response first, one more election round may be needed.
const notifyDelay = time.Millisecond

// ballot tracks the RequestVote calls of this server's latest candidacy.
type ballot struct {
	mu       sync.Mutex
	term     uint64
	began    time.Time     // when the first request of term was sent; zero once a leader is known
	inFlight int           // requests of term without a response
	backoff  time.Duration // 0 for the first ballot after a leader was lost, then doubling from 2*base
}

// begin records a request. Each call must be paired with a call to end.
func (b *ballot) begin(term uint64, base time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if term > b.term {
		if !b.began.IsZero() {
			b.backoff = min(2*max(b.backoff, base), maxBackoff)
		}
		b.term, b.began, b.inFlight = term, time.Now(), 0
	}
	if term == b.term {
		b.inFlight++
	}
}

func (b *ballot) end(term uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if term == b.term {
		b.inFlight--
	}
}

// reset clears the backoff. It is called while a leader is known.
func (b *ballot) reset() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.began, b.backoff = time.Time{}, 0
}

// awaitsVotes reports whether responses are outstanding and may still arrive. A voter needs two writes. The
// limit is twice that, estimated from this server's write latency, plus the backoff in case its disk is slower.
func (b *ballot) awaitsVotes(writeLatency time.Duration) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.inFlight > 0 && time.Since(b.began) < min(4*writeLatency+b.backoff, maxBackoff)
}

// inBallot reports whether this server is a candidate that is persisting its term or vote, or waiting for votes.
func (l *link) inBallot() bool {
	r := l.raft.Load()
	return r != nil && r.State() == hraft.Candidate &&
		(l.writing.running() || l.ballot.awaitsVotes(l.writing.latency()))
}

// suspendElectionTimer stops or restarts a candidate's election timer. Raft restarts the timer when it is
// notified of a changed election timeout.
func (l *link) suspendElectionTimer(suspend bool) {
	r := l.raft.Load()
	if r == nil || r.State() != hraft.Candidate {
		return
	}
	c := r.ReloadableConfig()
	timeout := max(l.electionTimeout, c.HeartbeatTimeout)
	if suspend {
		timeout += 2 * maxBackoff
	}
	if c.ElectionTimeout != timeout {
		c.ElectionTimeout = timeout
		reload(r, c)
		forceHeartbeatTick(r)
	}
}

// RequestVote requests a server's vote. A voter with a slow disk may need longer than the transport's timeout, so
// the request, which is idempotent, is retried while the ballot is in progress.
func (l *link) RequestVote(id hraft.ServerID, to hraft.ServerAddress, args *hraft.RequestVoteRequest,
	resp *hraft.RequestVoteResponse,
) error {
	l.ballot.begin(args.Term, l.electionTimeout)
	defer l.ballot.end(args.Term)
	for {
		err := retryOnBrokenConn(func() error { return l.Transport.RequestVote(id, to, args, resp) })
		if !isTimeout(err) || !l.inBallot() || l.raft.Load().CurrentTerm() != args.Term {
			return err
		}
	}
}

// rejectsPreVote reports whether a pre-vote request would interrupt this server's own ballot. A rival with a
// longer log is never rejected, because it would not vote for this server.
func (l *link) rejectsPreVote(m *hraft.RequestPreVoteRequest) bool {
	last, err := l.lastIndex()
	return err == nil && m.LastLogIndex <= last && l.inBallot()
}

// admitUnknownCandidate returns the message to pass to Raft in place of one that was received. It changes only the vote
// and pre-vote requests of a candidate whose promotion this server has missed.
//
// A configuration takes effect on each server when the server appends it, so a candidate can be a voter before this
// server knows that. The Raft algorithm therefore grants votes without consulting the configuration (section 4.1 of
// Ongaro's dissertation). The library instead rejects a candidate that is not a voter in the local configuration. If the
// leader fails just after a promotion, no server might then win an election until that leader returns.
//
// The library uses the server ID in a request only for that check, and records a vote by the candidate's address. So
// the request passes with the ID of any voter, and all other conditions for a vote still apply.
func (l *link) admitUnknownCandidate(message any) any {
	switch m := message.(type) {
	case *hraft.RequestPreVoteRequest:
		admitted := *m
		admitted.ID = l.candidateID(m.ID, m.LastLogIndex, m.LastLogTerm)
		return &admitted
	case *hraft.RequestVoteRequest:
		admitted := *m
		admitted.ID = l.candidateID(m.ID, m.LastLogIndex, m.LastLogTerm)
		return &admitted
	}
	return message
}

// candidateID returns the server ID under which Raft is to see a candidate, whose log ends at the given index and term.
// It is that of a voter if the candidate is not a voter here but has a newer log, which may hold its promotion. A
// candidate with an older log keeps its own ID, so that a removed server still cannot disturb the quorum.
func (l *link) candidateID(id []byte, lastIndex, lastTerm uint64) []byte {
	r := l.raft.Load()
	if r == nil {
		return id
	}
	servers := serversOf(r)
	if isVoter(servers, hraft.ServerID(id)) {
		return id
	}
	ownIndex, ownTerm, err := l.lastEntry()
	if err != nil {
		return id // without the comparison, the library's stricter rule applies
	}
	hasNewerLog := cmp.Or(cmp.Compare(lastTerm, ownTerm), cmp.Compare(lastIndex, ownIndex)) > 0
	voter := slices.IndexFunc(servers, func(s hraft.Server) bool { return s.Suffrage == hraft.Voter })
	if !hasNewerLog || voter < 0 {
		return id
	}
	return []byte(servers[voter].ID)
}

// SetHeartbeatHandler installs Raft's fast path for heartbeats, which runs concurrently with its main loop.
//
// A heartbeat that changes the term or the role goes through the main loop instead. On the fast path its write
// could queue behind that of a later term and overwrite it, and this server would follow a leader that it has
// voted to replace.
func (l *link) SetHeartbeatHandler(handle func(hraft.RPC)) {
	l.Transport.SetHeartbeatHandler(func(rpc hraft.RPC) {
		r := l.raft.Load()
		a, ok := rpc.Command.(*hraft.AppendEntriesRequest)
		if r != nil && ok {
			if term := r.CurrentTerm(); a.Term < term || a.Term == term && r.State() == hraft.Follower {
				handle(rpc)
				return
			}
			l.announced.Store(a)
		}
		select {
		case l.rpcs <- rpc:
		case <-l.closing:
			rpc.Respond(nil, hraft.ErrTransportShutdown)
		}
	})
}

// leader returns the current leader, or "" if none is known. Raft reports a new leader only after persisting its
// term. The broker must not wait for that, or its session could expire on a slow disk.
func (l *link) leader(r *hraft.Raft) hraft.ServerID {
	_, leader := r.LeaderWithID()
	a, term := l.announced.Load(), r.CurrentTerm()
	if a != nil && l.writing.running() && (a.Term > term || a.Term == term && leader == "" && r.State() == hraft.Follower) {
		return hraft.ServerID(a.ID)
	}
	return leader
}
