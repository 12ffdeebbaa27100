package raft

import (
	"context"
	"errors"

	hraft "github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
)

// commitNotice is the term and commit index of a message from the leader.
type commitNotice struct {
	term, commit uint64
	seq          uint64 // local count of received notices
}

// recordLeaderCommit is called by link for each commit index received from a leader.
func (n *Node) recordLeaderCommit(term, commit uint64) {
	n.mu.Lock()
	n.leaderCommit = commitNotice{term, commit, n.leaderCommit.seq + 1}
	n.mu.Unlock()
	n.changed.wake()
}

// WaitReady waits until the image includes everything committed before the call. The leader uses a barrier; a follower
// waits for the next commit index from the leader. It keeps waiting through elections, and fails only if ctx is done
// or, with ErrClosed, if the node stops.
func (n *Node) WaitReady(ctx context.Context) error {
	n.mu.Lock()
	startSeq := n.leaderCommit.seq
	n.mu.Unlock()
	for {
		changed := n.changed.wait()
		if ready, err := n.isReady(ctx, startSeq); ready || err != nil {
			return err
		}
		select {
		case <-changed:
		case <-n.stopped:
			return ErrClosed
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// isReady checks readiness once. Notices up to startSeq predate WaitReady and are ignored.
func (n *Node) isReady(ctx context.Context, startSeq uint64) (bool, error) {
	n.mu.Lock()
	leader, closed, notice, inst := n.leader, n.closed, n.leaderCommit, n.instance
	n.mu.Unlock()
	switch {
	case closed:
		return false, ErrClosed
	case leader:
		err := n.Barrier(ctx)
		return err == nil, ctx.Err()
	case inst == nil || notice.seq == startSeq || notice.term != inst.raft.CurrentTerm():
		return false, nil
	}
	index, ok := inst.storage.readyIndex(notice, n.Applied())
	if ok {
		return true, n.waitApplied(ctx, index)
	}
	return false, nil
}

// waitApplied waits until the entry at index is applied.
func (n *Node) waitApplied(ctx context.Context, index uint64) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		select {
		case <-n.stopped:
			cancel(ErrClosed)
		case <-ctx.Done():
		}
	}()
	return n.fsm.store.WaitApplied(ctx, index)
}

// readyIndex returns the index of the last command entry that notice covers, but at least floor. ok is false until
// the log has those entries, and until an entry of the leader's term is committed, because only then does the leader
// know all earlier commits.
func (s *storage) readyIndex(notice commitNotice, floor uint64) (index uint64, ok bool) {
	if term, err := s.termAt(notice.commit); err != nil || term != notice.term {
		return 0, false
	}
	index, err := s.lastCommand(notice.commit, floor)
	return index, err == nil
}

// termAt returns the term of an entry, or of the snapshot that covers it.
func (s *storage) termAt(index uint64) (uint64, error) {
	metas, err := s.snaps.List()
	if err != nil {
		return 0, err
	}
	if len(metas) > 0 && metas[0].Index >= index {
		return metas[0].Term, nil
	}
	var l hraft.Log
	err = s.logs.GetLog(index, &l)
	return l.Term, err
}

// lastCommand returns the index of the last command entry in (floor, index], or floor if there is none. Raft does
// not pass its internal entries to the state machine.
func (s *storage) lastCommand(index, floor uint64) (uint64, error) {
	for ; index > floor; index-- {
		var l hraft.Log
		err := s.logs.GetLog(index, &l)
		switch {
		case errors.Is(err, wal.ErrNotFound):
			return floor, nil // compacted into a snapshot, so already in the image
		case err != nil:
			return 0, err
		case l.Type == hraft.LogCommand:
			return index, nil
		}
	}
	return floor, nil
}
