package raft

import (
	"errors"
	"io"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	hraft "github.com/hashicorp/raft"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// Transport connects the servers of a cluster. hraft.NetworkTransport and InmemTransport are such.
type Transport interface {
	hraft.Transport
	hraft.WithPreVote
	hraft.WithClose
}

// link is an instance's connection to the other servers: the transport that Options.Transport
// opened, watched.
//
//   - It sees what the leader says is committed, which Raft tells nobody.
//   - It keeps how far each follower is, for Status.
//   - It bounds the bytes of one append: Raft counts entries only.
//   - It keeps trying servers that don't answer.
//   - It can be muted. A leader whose disk hangs is stuck in the middle of a write, but its
//     heartbeats go on: muted, it is one that the others no longer hear, and replace.
//
// One append is in hand for each follower, so the memory is bounded; the controller waits for a
// decision to be committed before it proposes the next.
type link struct {
	Transport
	maxBytes   int
	last       func() (uint64, error) // index of the last entry of this server's log
	heard      func(term, commit uint64)
	leftBehind []protocol.UUID // voters that aren't heard: see isLost
	log        *slog.Logger

	raft  atomic.Pointer[hraft.Raft] // nil until it runs
	soon  time.Duration              // until a server that doesn't answer is tried again
	round time.Duration              // Timing.Election

	writing   *stopwatch // of this server's log and vote
	ballot    ballot
	announced atomic.Pointer[hraft.AppendEntriesRequest] // the last heartbeat that bypassed the fast path

	rpcs    chan hraft.RPC
	answers signal        // a server has answered, or asks for votes
	ending  chan struct{} // closed before Raft ends, so that it waits for no server
	closing chan struct{} // closed when Raft has ended
	once    sync.Once
	done    sync.WaitGroup
	err     error // of Close
	muted   atomic.Bool

	mu     sync.Mutex
	peers  map[hraft.ServerID]*peer
	commit uint64 // the last entry that tell was told of
	closed bool
}

// peer is what is known of another server since this one began to lead.
type peer struct {
	match   uint64    // index of the last entry known to be in its log; 0: not known
	contact time.Time // of the last answer
	lost    time.Time // when it didn't answer last

	// It took this server for the leader of a term when it was sent something at the time confirmed, or
	// later.
	term      uint64
	confirmed time.Time

	to       hraft.ServerAddress
	last     hraft.AppendEntriesRequest // an empty append after the entry match
	caughtUp time.Time                  // when its log was last seen to be as long as this one's; zero: never

	rival *hraft.RequestPreVoteRequest // how it last asked whether it would be elected; nil: it hasn't
}

var errMuted = errors.New("the metadata leader is stuck and keeps quiet")

// newLink watches a transport. heard is told what a leader says to be committed, in its term,
// before Raft sees the message.
func newLink(t Transport, o *Options, s *storage, heard func(term, commit uint64)) *link {
	l := &link{
		Transport: t, maxBytes: o.AppendBytes, last: s.logs.LastIndex, heard: heard, leftBehind: s.lostVoters(),
		log: o.Log, writing: &s.writing,
		soon: o.Timing.Beat / 2, round: o.Timing.Election, rpcs: make(chan hraft.RPC),
		ending: make(chan struct{}), closing: make(chan struct{}),
		peers: make(map[hraft.ServerID]*peer),
	}
	l.done.Go(l.receive)
	return l
}

func (l *link) receive() {
	told := false
	for {
		select {
		case rpc := <-l.Transport.Consumer():
			if l.isLost(rpc.Command) {
				if !told {
					told = true
					l.log.Warn("the cluster went on without a node, which is back with its old metadata: stop it, and move "+
						"the metadata log away", "server", string(rpc.Command.(hraft.WithRPCHeader).GetRPCHeader().ID))
				}
				rpc.Respond(nil, errLeftBehind)
				continue
			}
			if a, ok := rpc.Command.(*hraft.AppendEntriesRequest); ok && a.LeaderCommitIndex > 0 {
				l.heard(a.Term, a.LeaderCommitIndex)
				// Raft would commit all that is here up to that index, also what the leader hasn't compared yet
				a.LeaderCommitIndex = min(a.LeaderCommitIndex, a.PrevLogEntry+uint64(len(a.Entries)))
			}
			if m, ok := rpc.Command.(*hraft.RequestPreVoteRequest); ok {
				l.noteRival(m)
				if l.rejectsPreVote(m) {
					rpc.Respond(&hraft.RequestPreVoteResponse{Term: m.Term}, nil)
					continue
				}
			}
			if m, ok := rpc.Command.(*hraft.TimeoutNowRequest); ok && !l.mayHandOver(m) {
				rpc.Respond(&hraft.TimeoutNowResponse{}, errNotLed)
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

// Consumer gives Raft what the other servers send.
func (l *link) Consumer() <-chan hraft.RPC { return l.rpcs }

// AppendEntries sends the entries that fit, at least one. Raft goes by what it finds in args
// afterwards, and sends the rest next. A server that doesn't answer gets them once more when it has answered
// a heartbeat: Raft would wait for a second or two, and it may have started again at once.
func (l *link) AppendEntries(id hraft.ServerID, to hraft.ServerAddress,
	args *hraft.AppendEntriesRequest, resp *hraft.AppendEntriesResponse,
) error {
	if isHeartbeat(args) {
		return l.sendHeartbeat(id, to, args, resp)
	}
	args.Entries = args.Entries[:fitting(args.Entries, l.maxBytes)]
	for again := false; ; again = true {
		if err := l.awaitContact(id, args.Term); err != nil {
			return err
		}
		l.renewCommit(args)
		if err := l.send(id, to, args, resp); err == nil || again {
			return err
		}
	}
}

// renewCommit has an append that was held up say what is committed now. A server that starts takes this for
// all there is, see Node.WaitReady.
//
// The term is looked at last. If another leader's has begun, the commit index may be that leader's, and the
// entries of this append aren't what it has committed.
func (l *link) renewCommit(args *hraft.AppendEntriesRequest) {
	r := l.raft.Load()
	if r == nil {
		return
	}
	if committed := r.CommitIndex(); r.CurrentTerm() == args.Term {
		args.LeaderCommitIndex = committed
	}
}

// send sends an append, and notes what comes of it.
func (l *link) send(id hraft.ServerID, to hraft.ServerAddress, args *hraft.AppendEntriesRequest,
	resp *hraft.AppendEntriesResponse,
) error {
	sent := time.Now()
	if err := l.Transport.AppendEntries(id, to, args, resp); err != nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.peerLocked(id).lost = time.Now()
		return err
	}
	l.answered(id, to, args, resp, sent)
	return nil
}

// peerLocked is what is known of another server.
func (l *link) peerLocked(id hraft.ServerID) *peer {
	p := l.peers[id]
	if p == nil {
		p = new(peer)
		l.peers[id] = p
	}
	return p
}

// lost reports whether a server didn't answer at some time since then: it may have started again, and
// not know what it was told.
func (l *link) lost(id hraft.ServerID, since time.Time) bool {
	return !l.follower(id).lost.Before(since)
}

// fitting is how many of the entries have at most so many bytes, but at least 1 where there is one.
func fitting(entries []*hraft.Log, bytes int) int {
	for i, e := range entries {
		bytes -= len(e.Data) + len(e.Extensions)
		if bytes < 0 && i > 0 {
			return i
		}
	}
	return len(entries)
}

// answered notes how far a follower is. A heartbeat tells only that it is there, and still has what it
// had.
func (l *link) answered(id hraft.ServerID, to hraft.ServerAddress, args *hraft.AppendEntriesRequest,
	resp *hraft.AppendEntriesResponse, sent time.Time,
) {
	last, err := l.last()
	now := time.Now()
	defer l.answers.wake()
	l.mu.Lock()
	defer l.mu.Unlock()
	p := l.peerLocked(id)
	if p.lost.After(p.contact) {
		p.last.LeaderCommitIndex = 0 // it may have started again, and not know
	}
	p.contact = now
	if !resp.Success {
		return
	}
	if p.term = args.Term; sent.After(p.confirmed) {
		p.confirmed = sent
	}
	match := args.PrevLogEntry + uint64(len(args.Entries))
	if match == 0 {
		if p.match > 0 && err == nil && p.match >= last {
			p.caughtUp = now
		}
		l.tellLocked(id, p)
		return
	}
	p.to, p.last = to, *args
	p.last.Entries = nil
	if n := len(args.Entries); n > 0 {
		p.last.PrevLogEntry, p.last.PrevLogTerm = match, args.Entries[n-1].Term
	}
	if p.match = match; err == nil && match >= last {
		p.caughtUp = now
	}
	l.tellLocked(id, p)
}

// forget drops what was known of followers in an earlier term.
func (l *link) forget() {
	l.mu.Lock()
	defer l.mu.Unlock()
	clear(l.peers)
	l.commit = 0
}

// follower returns what is known of another server.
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

// onNewWire calls send again while it fails for a broken connection. If the other server has started again since it
// was asked last, all connections to it that were kept are broken. An election isn't to wait for that.
func onNewWire(send func() error) (err error) {
	for range keptWires + 1 {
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

// Close ends the transport for good, once: the next instance opens another.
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
