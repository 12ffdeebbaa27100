package raft

import (
	"time"

	hraft "github.com/hashicorp/raft"
)

// pipeline replicates to a follower that is caught up. It does not actually pipeline: each append completes before
// the next is sent. Implementing Raft's pipeline interface lets it drop redundant appends. Raft resends the commit
// index to each follower every few milliseconds, which would dominate an idle cluster's CPU time.
type pipeline struct {
	link      *link
	id        hraft.ServerID
	to        hraft.ServerAddress
	responses chan hraft.AppendFuture

	// Accessed only by the sending goroutine.
	commit   uint64    // commit index in the last append
	sent     time.Time // time of the last append
	rejected bool      // Raft stops reading responses after a rejection
}

// commitResendInterval is how often an unchanged commit index is resent. A follower that may have restarted gets it
// immediately (link.recordResponse). An idle follower should receive only heartbeats, which reach all followers at
// the same time (Node.tick).
const commitResendInterval = 5 * time.Second

// AppendEntriesPipeline opens a pipeline to a follower.
func (l *link) AppendEntriesPipeline(id hraft.ServerID, to hraft.ServerAddress) (
	hraft.AppendPipeline, error,
) {
	return &pipeline{link: l, id: id, to: to, responses: make(chan hraft.AppendFuture, 64)}, nil
}

// AppendEntries sends an append and queues the response, unless the append is redundant.
func (p *pipeline) AppendEntries(args *hraft.AppendEntriesRequest,
	resp *hraft.AppendEntriesResponse,
) (hraft.AppendFuture, error) {
	if p.rejected {
		return nil, hraft.ErrPipelineShutdown
	}
	f := &completedAppend{start: time.Now(), args: args, resp: resp}
	if len(args.Entries) == 0 && args.LeaderCommitIndex == p.commit &&
		f.start.Sub(p.sent) < commitResendInterval && !p.link.muted.Load() && !p.link.failedSince(p.id, p.sent) {
		return f, nil
	}
	p.commit, p.sent = args.LeaderCommitIndex, f.start
	if err := p.link.AppendEntries(p.id, p.to, args, resp); err != nil {
		return nil, err
	}
	p.rejected = !resp.Success || resp.Term > args.Term
	p.responses <- f
	// Raft pipelines one batch per new entry or commit tick, so on an idle cluster a follower with a backlog would
	// need minutes. Outside a pipeline, Raft sends until the follower has caught up.
	last, err := p.link.lastIndex()
	if !p.rejected && err == nil && last > args.PrevLogEntry+uint64(len(args.Entries))+maxAppendEntries {
		p.rejected = true
		p.responses <- newRejection()
	}
	return f, nil
}

// newRejection returns a response that makes Raft end the pipeline.
func newRejection() *completedAppend {
	return &completedAppend{start: time.Now(), args: new(hraft.AppendEntriesRequest), resp: new(hraft.AppendEntriesResponse)}
}

// Consumer returns the channel of responses.
func (p *pipeline) Consumer() <-chan hraft.AppendFuture { return p.responses }

// Close stops the response reader by queueing a rejection. Raft normally stops the reader itself, but not if its
// sender exited on an unreadable log (storage.exitRaftGoroutine), and would then wait for it forever.
func (p *pipeline) Close() error {
	end := newRejection()
	for {
		select {
		case p.responses <- end:
			return nil
		case <-p.responses: // discard a response that is no longer needed
		}
	}
}

// broadcastCommit sends a new commit index immediately to the followers that have the entry, and to the others as
// soon as they do. Raft would wait for the next Timing.Commit tick, which would delay requests forwarded by other
// nodes.
func (l *link) broadcastCommit(commit uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.commit = max(l.commit, commit)
	for id, p := range l.peers {
		l.sendCommitLocked(id, p)
	}
}

// sendCommitLocked sends the commit index to one follower, unless its last append already carried it.
func (l *link) sendCommitLocked(id hraft.ServerID, p *peer) {
	if l.closed || l.muted.Load() || p.match < l.commit || p.last.LeaderCommitIndex >= l.commit ||
		p.lastFailure.After(p.lastContact) {
		return
	}
	p.last.LeaderCommitIndex = l.commit
	args, to := p.last, p.to
	l.done.Go(func() {
		if l.Transport.AppendEntries(id, to, &args, new(hraft.AppendEntriesResponse)) != nil {
			l.mu.Lock()
			p.last.LeaderCommitIndex = 0 // resend after the next heartbeat response
			l.mu.Unlock()
		}
	})
}

// completedAppend is an hraft.AppendFuture that already has its response.
type completedAppend struct {
	start time.Time
	args  *hraft.AppendEntriesRequest
	resp  *hraft.AppendEntriesResponse
}

func (*completedAppend) Error() error                             { return nil }
func (a *completedAppend) Start() time.Time                       { return a.start }
func (a *completedAppend) Request() *hraft.AppendEntriesRequest   { return a.args }
func (a *completedAppend) Response() *hraft.AppendEntriesResponse { return a.resp }
