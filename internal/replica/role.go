package replica

import (
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/record"
	"github.com/travisjeffery/jocko/internal/replica/isr"
)

// A role is what this replica does for its partition in one leader epoch: *leader, *follower or
// *offline. What a role knows ends with it: a new epoch of the same leader is a new role too.
type role interface {
	// refusal is what is told to whoever asks this replica for what only a leader may do. It is
	// nil for the leader alone.
	refusal() error
}

// turnLocked is the transition from the role in an epoch to the role next. It is the only place where a
// role changes. Whoever waited in the old role is answered, with what was
// committed in its epoch; whoever watches looks again.
func (p *Partition) turnLocked(from record.LeaderEpoch, next role) {
	if l, ok := p.role.(*leader); ok {
		p.endLocked(from, l)
	}
	p.role = next
	p.out.Store(p.offlineLocked(failed) || p.offlineLocked(lost))
	p.publishStatusLocked()
	switch r := next.(type) {
	case *leader:
		p.beginLocked(r)
	default:
		p.replicas.ring.cut(&p.tail)
	}
	p.markLocked()
	p.replicas.turned(p)
}

// adoptLocked takes over what the metadata says of the partition. A higher leader epoch begins a
// new role even for the same leader: whatever was known of followers, or waited, ends with the old
// one. What is older than what is known already is passed over.
func (p *Partition) adoptLocked(mp *metadata.Partition) {
	from := p.state.Epoch
	current, turned := p.state.Adopt(mp)
	if !current {
		return
	}
	p.publishStatusLocked()
	if turned || p.restlessLocked() {
		if next := p.roleLocked(); next != p.role {
			p.turnLocked(from, next)
		}
	}
	if l, ok := p.role.(*leader); ok {
		p.advanceLocked(l)
	}
}

// restlessLocked reports whether the role must change though the metadata is as it was: a log has
// come, or has failed.
func (p *Partition) restlessLocked() bool {
	_, out := p.role.(*offline)
	return out || p.log.Err() != nil
}

// roleLocked is the role that fits the leader, the epoch and the log.
func (p *Partition) roleLocked() role {
	switch {
	case p.log == nil || p.log.Err() != nil:
		if o, ok := p.role.(*offline); ok && o.why != opening {
			return o
		}
		return &offline{why: failed}
	case p.state.Leader == p.replicas.store.Self():
		return &leader{Leader: isr.Leader{Epoch: p.state.Epoch}, rules: rulesOf(p)}
	}
	return &follower{epoch: p.state.Epoch, leader: p.state.Leader}
}
