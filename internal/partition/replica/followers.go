package replica

import (
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/partition/replica/isr"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// This file is the leader's side of replication: follower fetches and ISR changes. An isolated leader still serves
// followers, because fetched records are tied to one leader epoch, regardless of which broker leads the next.

// UpdateFollowerState records a follower's fetch offset and reports whether the ISR should change. If the logs
// diverge, it records nothing and returns the diverging epoch (KIP-595).
//
// It returns UNKNOWN_LEADER_EPOCH if the follower's epoch has not begun on this broker yet, in which case the fetch
// may wait, and OFFSET_OUT_OF_RANGE if the fetch offset is not in this log.
func (p *Partition) UpdateFollowerState(r isr.FollowerFetch) (isrChangeNeeded bool, diverging *isr.EpochEnd, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	l, err := p.leaderForFollowerLocked(r)
	if err != nil {
		return false, nil, err
	}
	if p.state.MustTruncateFully(p.log, r) {
		return false, nil, protocol.ErrOffsetOutOfRange
	}
	if lacksCompactedRange(p.log, r) && !p.state.ISRState.InMaximalISR(r.Follower) {
		return false, &isr.EpochEnd{Epoch: r.Position.LastEpoch, End: r.Position.Offset}, nil
	}
	if r.Rejected {
		p.log.Reverify(r.Position.Offset)
	}
	start := l.LogStart(r.Follower)
	progress, diverging, err := l.UpdateFollowerState(p.log, r, time.Now())
	if progress == nil {
		return false, diverging, err
	}
	if progress.LogStart != start {
		p.markWatchesLocked() // AwaitDeleted may be waiting for the follower's log start offset
	}
	p.advanceHighWatermarkLocked(l)
	return l.CanJoinISR(&p.state, p.log, progress) || r.Paused && p.state.ISRState.InMaximalISR(r.Follower), nil, nil
}

// leaderForFollowerLocked returns the leader role if the follower is an assigned replica in the same epoch.
func (p *Partition) leaderForFollowerLocked(r isr.FollowerFetch) (*leader, error) {
	l, ok := p.role.(*leader)
	if !ok && r.Epoch <= p.state.Epoch {
		return nil, p.role.clientError()
	}
	return l, p.state.ValidateFollower(r)
}

// ReadForFollower reads from the follower's fetch offset up to the log end offset and appends the ranges to out. It
// returns at most maxBytes, but at least one batch if minOne is set.
//
// It fails if this replica does not lead in the follower's epoch (see Partition), with NOT_LEADER_OR_FOLLOWER if the
// follower is not an assigned replica, and with the errors of commitlog.Log.Read.
func (p *Partition) ReadForFollower(out protocol.Records, r isr.FollowerFetch, maxBytes int, minOne bool) (ReadResult, error) {
	p.mu.Lock()
	l, err := p.leaderForFollowerLocked(r)
	if err != nil {
		p.mu.Unlock()
		return ReadResult{}, err
	}
	log := p.log
	end := p.log.End()
	catchingUp := !p.state.ISRState.InMaximalISR(r.Follower)
	l.RecordResponse(r.Follower, end, time.Now())
	res := ReadResult{
		Records: out, HighWatermark: log.HighWatermark(), LastStable: p.lastStableLocked(),
		LogStart: log.Start(), Round: l.Round,
	}
	p.mu.Unlock()
	if r.Position.Offset >= end {
		return res, nil
	}
	err = p.readBatches(&res, log, log.Generation(), ReadParams{
		Offset: r.Position.Offset, MaxBytes: maxBytes, MinOne: minOne,
	}, end)
	if catchingUp {
		p.recordRead(l, r.Follower, max(res.next, r.Position.Offset))
		res.LogBytes = log.Space().LiveBytes()
	}
	// The state is loaded after the read, so it covers everything that the records lack.
	s := commitlog.Compaction(log)
	committed := max(l.Start, log.HighWatermark())
	if catchingUp && min(s.CompactedTo, committed) > r.Position.Offset {
		res.Compaction = limitCompaction(log, s, committed)
	}
	return res, err
}

// recordRead records how far the response to a follower outside the ISR reaches, unless the role l has ended.
func (p *Partition) recordRead(l *leader, follower metadata.BrokerID, next record.Offset) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.role == role(l) {
		l.RecordRead(follower, next)
		p.advanceHighWatermarkLocked(l)
	}
}

// ISRChange is an ISR change proposed by the leader.
type ISRChange struct {
	isr.Proposal
	Partition *Partition
}

// ProposeISRChange returns the ISR that the leader wants, if it differs from the one in the metadata. No further
// change is proposed until CompleteISRChange is called or newer metadata arrives.
func (p *Partition) ProposeISRChange() (c ISRChange, needed bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	l, ok := p.role.(*leader)
	if !ok {
		return ISRChange{}, false
	}
	p.advanceHighWatermarkLocked(l) // no event signals that a joining follower has stalled or was fenced
	proposal, needed := l.Propose(&p.state, p.log, &l.rules)
	return ISRChange{proposal, p}, needed
}

// CompleteISRChange records the outcome of a proposed ISR change.
func (p *Partition) CompleteISRChange(c ISRChange, o isr.Outcome) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if l, ok := p.role.(*leader); ok && l.RecordOutcome(&p.state, &c.Proposal, o) {
		p.advanceHighWatermarkLocked(l)
	}
}

// recordAppend records an append at offset from and wakes the followers' fetches.
func (l *leader) recordAppend(p *Partition, from record.Offset) {
	if len(l.Followers) > 0 {
		l.RecordAppend(from, time.Now())
	}
	p.wakeFollowersLocked()
}

// wakeFollowersLocked marks the watches of the followers' fetch sessions.
func (p *Partition) wakeFollowersLocked() {
	if p.followerWatches.Load() == 0 {
		return
	}
	p.watchMu.Lock()
	defer p.watchMu.Unlock()
	for _, wt := range p.watches {
		if wt.OnAppend {
			wt.Mark()
		}
	}
}

// isrRules returns the ISR membership rules for the partition's leader.
func isrRules(p *Partition) isr.Rules {
	return isr.Rules{
		MaxLag: p.replicas.maxLag, Now: time.Now,
		Alive: func(id metadata.BrokerID, epoch int64) bool { return isISREligible(p, id, epoch) },
	}
}

// isISREligible reports whether the controller would allow a broker to join the ISR.
func isISREligible(p *Partition, id metadata.BrokerID, epoch int64) bool {
	img := p.replicas.store.Image()
	mp := &metadata.Partition{} // mp stays empty if the topic was deleted
	if t := img.TopicByID(p.TopicID); t != nil && int(p.Index) < len(t.Partitions) {
		mp = t.Partitions[p.Index]
	}
	return img.CanJoinISR(mp, id, epoch)
}
