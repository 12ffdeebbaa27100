package membership

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/serf"
	"github.com/travisjeffery/jocko/internal/timing"
)

const (
	// maxVoters bounds who votes: more make each decision slower, and no safer.
	maxVoters = 5
	// stableFor is how long a server has to be healthy before it gets a vote.
	stableFor = 10 * time.Second
	// healthyWithin is how long ago, at most, a healthy server has answered its leader, and had all of
	// its log. The leader speaks to each several times a second.
	healthyWithin = 2 * time.Second
	// goneAfter is how long a voter may be silent before another one is to have its vote, and a server
	// that is no member before it is removed.
	goneAfter = 10 * time.Second
	// lookEvery is how often the leader looks at the servers.
	lookEvery = time.Second
	// changeTimeout bounds one change of the quorum, which a majority has to confirm.
	changeTimeout = 10 * time.Second
)

// voters is how many of n members vote: 1, 3 or 5. An even number would survive no more failures than
// one less.
func voters(n int) int { return min(n-1+n%2, maxVoters) }

// Run keeps the servers of the quorum in step with the members of the cluster while this node leads,
// one change at a time, until ctx ends.
func (m *Membership) Run(ctx context.Context) error {
	var gossip sync.WaitGroup
	defer gossip.Wait()
	gossip.Go(m.announce)
	since := make(map[protocol.UUID]time.Time)
	var leads time.Time // since when this node leads; zero while it doesn't
	var failed string   // the last error that was logged
	for m.pause(ctx, timing.In(lookEvery)) == nil {
		status, now := m.Quorum.Status(), time.Now()
		if isDegraded(status, m.Self.Directory, now) {
			m.advertiseCluster()
		}
		if !status.Leads {
			clear(since)
			leads = time.Time{}
			continue
		}
		if leads.IsZero() {
			leads = now
		}
		observe(since, status, now)
		c := next(view{
			image: m.Store.Image(), quorum: status, self: m.Self.Directory, since: since, leads: leads,
			now: now, stopping: m.stopping.Load(),
		})
		if c.kind == nothing {
			m.offerSettled(status)
			continue
		}
		if err := m.change(ctx, c); err != nil {
			if text := c.kind.String() + err.Error(); text != failed {
				failed = text
				m.Logger.Warn("the metadata quorum was not changed", "change", c.kind.String(),
					"directory", c.member.Directory, "error", err)
			}
			continue
		}
		failed = ""
		m.Logger.Info("the metadata quorum was changed", "change", c.kind.String(), "directory",
			c.member.Directory, "address", c.member.Address)
		m.Look() // there may be more to do
	}
	return nil
}

// announce has gossip tell the others of which cluster this node is. That waits until some of them
// have heard it.
func (m *Membership) announce() {
	err := m.Gossip.Update(func(n *serf.Node) {
		n.ID, n.Cluster, n.Expect = int32(m.entered.ID), m.entered.ClusterID, 0
	})
	if err != nil {
		m.Logger.Warn("gossip may not know yet that the node is a member", "error", err)
	}
}

func (m *Membership) change(ctx context.Context, c change) error {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	switch c.kind {
	case add:
		return m.Quorum.Add(ctx, c.member)
	case promote:
		return m.Quorum.Promote(ctx, c.member)
	case demote:
		return m.Quorum.Demote(ctx, c.member.Directory)
	case remove:
		return m.Quorum.Remove(ctx, c.member.Directory)
	}
	return errors.New("BUG: no change")
}

// observe notes since when each server has been healthy.
func observe(since map[protocol.UUID]time.Time, q metadata.Quorum, now time.Time) {
	for _, s := range slices.Concat(q.Voters, q.Observers) {
		if !healthy(s, now) {
			delete(since, s.Directory)
		} else if since[s.Directory].IsZero() {
			since[s.Directory] = now
		}
	}
}

func healthy(s metadata.QuorumMember, now time.Time) bool {
	return now.Sub(s.Contact) <= healthyWithin && now.Sub(s.CaughtUp) <= healthyWithin
}

// kind is what a change of the quorum does.
type kind int

const (
	nothing kind = iota
	add
	promote
	demote
	remove
)

func (k kind) String() string {
	return [...]string{"nothing", "add", "promote", "demote", "remove"}[k]
}

type change struct {
	kind   kind
	member Member
}

// view is what the leader knows when it decides on the next change.
type view struct {
	image  *metadata.Image
	quorum metadata.Quorum
	self   protocol.UUID               // the leader
	since  map[protocol.UUID]time.Time // when each healthy server became so
	leads  time.Time                   // since when self leads
	now    time.Time

	stopping bool // self has begun a clean shutdown
}

// next decides on one change, by rules in this order:
//
//  1. A member that is no server gets the log.
//  2. A server that is no member, and is gone, is removed.
//  3. A voter whose vote an operator took loses it. So does one of two voters that is shutting down,
//     and an only voter that is shutting down promotes a successor (shutdown.go).
//  4. While there are too many voters, one loses its vote: a dead one first. An even number
//     that includes a dead voter is too many if no candidate can make it odd.
//  5. While there are too few, stable servers get a vote.
//  6. A stable server gets a vote before a dead voter loses its own, or one in a crowded rack.
//
// Nothing is taken from the voters unless most of those that stay are healthy.
func next(v view) change {
	all := slices.Concat(v.quorum.Voters, v.quorum.Observers)
	for n := range v.image.Nodes() {
		if !slices.ContainsFunc(all, func(s metadata.QuorumMember) bool {
			return s.Directory == n.Directory
		}) {
			return change{add, Member{n.Directory, n.Address}}
		}
	}
	for _, s := range all {
		if v.isGone(s) && v.mayLose(s) {
			return change{remove, Member{Directory: s.Directory}}
		}
	}
	if s, ok := v.barred(); ok {
		return change{demote, Member{Directory: s.Directory}}
	}
	if c, ok := v.nextForShutdown(); ok {
		return c
	}
	have, want := len(v.quorum.Voters), voters(len(all))
	best, candidates := v.best()
	hasDead := slices.ContainsFunc(v.quorum.Voters, v.isDead)
	if have > want || have%2 == 0 && hasDead && candidates == 0 {
		if s, ok := v.worst(); ok {
			return change{demote, Member{Directory: s.Directory}}
		}
		return change{}
	}
	// An even number of voters is no safer than one less, so growing an odd quorum takes two candidates.
	grows := have < want && (have%2 == 0 || candidates > 1)
	replaces := hasDead || have == want && v.improvesRackSpread(best)
	if candidates == 0 || !grows && !replaces || !v.mayLose(best) {
		return change{}
	}
	return change{promote, Member{best.Directory, v.addressOf(best)}}
}

// improvesRackSpread reports whether s should replace a voter whose rack has more voters than the rack
// of s would have.
func (v *view) improvesRackSpread(s metadata.QuorumMember) bool {
	in := v.votersIn(s)
	return slices.ContainsFunc(v.quorum.Voters, func(voter metadata.QuorumMember) bool {
		return voter.Directory != v.self && v.votersIn(voter) > in+1
	})
}

func (v *view) isDead(s metadata.QuorumMember) bool {
	return s.Directory != v.self && v.isSilent(s)
}

func (v *view) isHealthy(s metadata.QuorumMember) bool {
	return s.Directory == v.self || healthy(s, v.now)
}

// isGone reports whether a server is no member of the cluster any more, or has never come to be one.
func (v *view) isGone(s metadata.QuorumMember) bool {
	return v.image.NodeOf(s.Directory) == nil && v.isDead(s)
}

// isSilent reports whether a server hasn't answered this leader for long.
func (v *view) isSilent(s metadata.QuorumMember) bool {
	last := s.Contact
	if last.Before(v.leads) {
		last = v.leads
	}
	return v.now.Sub(last) > goneAfter
}

// mayLose reports whether most voters beside a server are healthy.
func (v *view) mayLose(s metadata.QuorumMember) bool {
	left, well := 0, 0
	for _, o := range v.quorum.Voters {
		if o.Directory == s.Directory {
			continue
		}
		left++
		if v.isHealthy(o) {
			well++
		}
	}
	return left > 0 && well > left/2
}

func (v *view) addressOf(s metadata.QuorumMember) string {
	if n := v.image.NodeOf(s.Directory); n != nil {
		return n.Address
	}
	return ""
}

// best is the server to get a vote next: a stable one of the rack with the fewest voters. stable is how
// many there are.
func (v *view) best() (best metadata.QuorumMember, stable int) {
	for _, s := range v.quorum.Observers {
		if !v.isStable(s) || !v.mayVote(s) || v.isStopping(s) {
			continue
		}
		if stable++; stable == 1 || v.compare(s, best) < 0 {
			best = s
		}
	}
	return best, stable
}

// isStable reports whether a server has been healthy for long enough to get a vote. A new leader knows no history.
// If the number of voters is even, it trusts servers that were healthy from its start: one more voter needs no
// larger majority.
func (v *view) isStable(s metadata.QuorumMember) bool {
	since := v.since[s.Directory]
	if since.IsZero() {
		return false
	}
	return v.now.Sub(since) >= stableFor || len(v.quorum.Voters)%2 == 0 && since.Sub(v.leads) <= healthyWithin
}

// worst is the voter to lose its vote next: a dead one, else one of the rack with the most voters. The
// leader keeps its own.
func (v *view) worst() (worst metadata.QuorumMember, ok bool) {
	for _, s := range v.quorum.Voters {
		if s.Directory == v.self || !v.mayLose(s) {
			continue
		}
		switch {
		case !ok:
			worst, ok = s, true
		case v.isHealthy(s) != v.isHealthy(worst):
			if !v.isHealthy(s) {
				worst = s
			}
		case v.compare(s, worst) > 0:
			worst = s
		}
	}
	return worst, ok
}

// compare puts a server first whose rack has fewer voters, then by directory, so that every leader
// decides alike.
func (v *view) compare(a, b metadata.QuorumMember) int {
	if d := v.votersIn(a) - v.votersIn(b); d != 0 {
		return d
	}
	return bytes.Compare(a.Directory[:], b.Directory[:])
}

// votersIn counts the voters in a server's rack that aren't dead.
func (v *view) votersIn(s metadata.QuorumMember) (n int) {
	rack := v.rackOf(s)
	for _, o := range v.quorum.Voters {
		if v.rackOf(o) == rack && !v.isDead(o) {
			n++
		}
	}
	return n
}

// rackOf is the rack that the server's broker is registered in. Brokers without one are each in their
// own.
func (v *view) rackOf(s metadata.QuorumMember) string {
	if b := v.image.Broker(s.ID); b != nil && b.Rack != nil {
		return *b.Rack
	}
	return s.Directory.String()
}
