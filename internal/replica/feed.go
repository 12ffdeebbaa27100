package replica

import (
	"time"

	"github.com/travisjeffery/jocko/internal/commitlog"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/record"
	"github.com/travisjeffery/jocko/internal/replica/isr"
)

// Feed is a partition as its followers see it, and who of them is in sync. It is a value: Feed{p}.
//
// It also responds while the leader is isolated: what followers get, and
// what they have, is of one leader epoch, whoever leads in the next.
type Feed struct{ Partition *Partition }

// Hear takes in how far a follower is, and tells whether the ISR should change. Where the logs part,
// it says so and takes in nothing: what lies behind that point isn't the same here and there.
//
// UNKNOWN_LEADER_EPOCH says that the follower knows of an epoch which hasn't begun here yet: it can
// wait for it. OFFSET_OUT_OF_RANGE says that this log doesn't have the follower's end.
func (f Feed) Hear(r isr.Report) (changes bool, diverging *isr.EpochEnd, err error) {
	p := f.Partition
	p.mu.Lock()
	defer p.mu.Unlock()
	l, err := f.leaderLocked(r)
	if err != nil {
		return false, nil, err
	}
	if p.state.MustBeginAgain(p.log, r) {
		return false, nil, protocol.ErrOffsetOutOfRange
	}
	if lacksCompactedRange(p.log, r) && !p.state.InSync.Counts(r.Follower) {
		return false, &isr.EpochEnd{Epoch: r.At.LastEpoch, End: r.At.Offset}, nil
	}
	start := l.LogStart(r.Follower)
	of, diverging, err := l.Hear(p.log, r, time.Now())
	if of == nil {
		return false, diverging, err
	}
	if of.LogStart != start {
		p.markLocked() // DeleteRecords may wait for it
	}
	p.advanceLocked(l)
	return l.MayJoin(&p.state, p.log, of) || r.Paused && p.state.InSync.Counts(r.Follower), nil, nil
}

// leaderLocked returns the leader's role, if the follower is one of its epoch.
func (f Feed) leaderLocked(r isr.Report) (*leader, error) {
	p := f.Partition
	l, ok := p.role.(*leader)
	if !ok && r.Epoch <= p.state.Epoch {
		return nil, p.role.refusal()
	}
	return l, p.state.Admit(r)
}

// Read returns what a follower lacks, committed or not: at most maxBytes, but at least one batch if
// minOne is set. It appends its ranges to out.
func (f Feed) Read(out protocol.Records, r isr.Report, maxBytes int, minOne bool) (ReadResult, error) {
	p := f.Partition
	p.mu.Lock()
	l, err := f.leaderLocked(r)
	if err != nil {
		p.mu.Unlock()
		return ReadResult{}, err
	}
	log, end := p.log, p.log.End()
	catchingUp := !p.state.InSync.Counts(r.Follower)
	l.Answer(r.Follower, end, time.Now())
	res := ReadResult{
		Records: out, HighWatermark: log.HighWatermark(), LastStable: p.lastStableLocked(),
		LogStart: log.Start(), Round: l.Round,
	}
	p.mu.Unlock()
	if r.At.Offset >= end {
		return res, nil
	}
	err = p.readBatches(&res, log, log.Generation(), ReadParams{
		Offset: r.At.Offset, MaxBytes: maxBytes, MinOne: minOne,
	}, end)
	if catchingUp {
		res.LogBytes = log.Space().LiveBytes()
	}
	// The state is loaded after the read, so it covers everything that the records lack.
	s, committed := commitlog.Compaction(log), max(l.Start, log.HighWatermark())
	if catchingUp && min(s.CompactedTo, committed) > r.At.Offset {
		res.Compaction = limitCompaction(log, s, committed)
	}
	return res, err
}

// Bounds are the leader's log start and end offset, for a follower whose end isn't between them.
func (f Feed) Bounds() (start, end record.Offset) { return f.Partition.Bounds() }

// Change is an ISR that a leader proposes.
type Change struct {
	isr.Proposal
	Feed Feed
}

// Propose returns the ISR that the leader wants now, if it is another one than the metadata has. Until
// it is Answered, or other metadata comes, there is no other proposal.
func (f Feed) Propose() (c Change, wanted bool) {
	p := f.Partition
	p.mu.Lock()
	defer p.mu.Unlock()
	l, ok := p.role.(*leader)
	if !ok {
		return Change{}, false
	}
	proposal, wanted := l.Propose(&p.state, p.log, &l.rules)
	return Change{proposal, f}, wanted
}

// Answered says what became of a proposal.
func (f Feed) Answered(c Change, o isr.Outcome) {
	p := f.Partition
	p.mu.Lock()
	defer p.mu.Unlock()
	if l, ok := p.role.(*leader); ok && l.Answered(&p.state, &c.Proposal, o) {
		p.advanceLocked(l)
	}
}

// grow notes that the log grew at an offset, and wakes the followers.
func (l *leader) grow(p *Partition, from record.Offset) {
	if len(l.Others) > 0 {
		l.Grow(from, time.Now())
	}
	p.wakeFollowersLocked()
}

// wakeFollowersLocked marks the watches of the followers' fetch sessions.
func (p *Partition) wakeFollowersLocked() {
	if p.followed.Load() == 0 {
		return
	}
	p.watchMu.Lock()
	defer p.watchMu.Unlock()
	for _, wt := range p.watches {
		if wt.Ends {
			wt.Mark()
		}
	}
}

// rulesOf are the rules for a leader of a partition.
func rulesOf(p *Partition) isr.Rules {
	return isr.Rules{
		MaxLag: p.replicas.maxLag, Now: time.Now,
		Alive: func(id metadata.BrokerID, epoch int64) bool { return admits(p, id, epoch) },
	}
}

// admits tells whether the controller would let a broker in.
func admits(p *Partition, id metadata.BrokerID, epoch int64) bool {
	img, mp := p.replicas.store.Image(), &metadata.Partition{} // of a topic that is deleted
	if t := img.TopicByID(p.TopicID); t != nil && int(p.Index) < len(t.Partitions) {
		mp = t.Partitions[p.Index]
	}
	return img.MayJoin(mp, id, epoch)
}
