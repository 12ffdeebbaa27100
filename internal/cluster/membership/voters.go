package membership

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/serf"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

const (
	// stableFor is how long a server must be healthy before it is promoted.
	stableFor = 10 * time.Second
	// healthyWithin is how recently a healthy server must have responded to the leader and had its whole log. The
	// leader contacts each server several times a second.
	healthyWithin = 2 * time.Second
	// deadAfter is how long a server may be silent before it is replaced as a voter or, if it is not a member,
	// removed.
	deadAfter = 10 * time.Second
	// checkInterval is how often the leader checks the servers.
	checkInterval = time.Second
	// changeTimeout limits one quorum change, which a majority must commit.
	changeTimeout = 10 * time.Second
)

// targetVoters returns the voter count for n members: 1, 3 or 5. An even count tolerates no more failures than the
// odd count below it.
func targetVoters(n int) int { return min(n-1+n%2, metadata.MaxVoters) }

// countControllers returns the number of servers that vote or have the controller role.
func countControllers(img *metadata.Image, q metadata.Quorum) int {
	count := len(q.Voters)
	for _, s := range q.Observers {
		if n := img.NodeOf(s.Directory); n == nil || n.Role != config.BrokerOnly {
			count++
		}
	}
	return count
}

// Run reconciles the quorum's servers with the cluster's members, one change at a time, while this node is the
// leader. It returns nil when ctx is done. A failed change is logged and retried.
func (m *Membership) Run(ctx context.Context) error {
	var gossip sync.WaitGroup
	defer gossip.Wait()
	gossip.Go(m.announce)
	healthySince := make(map[protocol.UUID]time.Time)
	var leaderSince time.Time // zero unless this node is the leader
	var lastErr string        // the last error that was logged
	for m.wait(ctx, timing.UntilNextTick(checkInterval)) == nil {
		_ = m.CheckVotersRestored() // records success even if nothing probes readiness
		status, now := m.Quorum.Status(), time.Now()
		if isDegraded(status, m.Self.Directory, now) {
			m.revisitSeeds()
		}
		if !status.IsLeader {
			clear(healthySince)
			leaderSince = time.Time{}
			continue
		}
		if leaderSince.IsZero() {
			leaderSince = now
		}
		trackHealth(healthySince, status, now)
		c := nextChange(view{
			image: m.Store.Image(), quorum: status, self: m.Self.Directory, healthySince: healthySince, leaderSince: leaderSince,
			now: now, stopping: m.stopping.Load(),
		})
		if c.kind == noChange {
			m.offerConverged(status)
			continue
		}
		if err := m.applyChange(ctx, c); err != nil {
			if text := c.kind.String() + err.Error(); text != lastErr {
				lastErr = text
				m.Logger.Warn("metadata quorum change failed", "change", c.kind.String(),
					"directory", c.member.Directory, "error", err)
			}
			continue
		}
		lastErr = ""
		m.Logger.Info("metadata quorum changed", "change", c.kind.String(), "directory",
			c.member.Directory, "address", c.member.Address)
		m.Wake() // more changes may be due
	}
	return nil
}

// announce publishes this node's ID and cluster ID in gossip. It blocks until the update has been broadcast.
func (m *Membership) announce() {
	err := m.Gossip.Update(func(n *serf.Node) {
		n.ID, n.Cluster, n.Expect = int32(m.joined.ID), m.joined.ClusterID, 0
	})
	if err != nil {
		m.Logger.Warn("announcing cluster membership in gossip failed", "error", err)
	}
}

func (m *Membership) applyChange(ctx context.Context, c change) error {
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

// trackHealth records when each healthy server became healthy.
func trackHealth(healthySince map[protocol.UUID]time.Time, q metadata.Quorum, now time.Time) {
	for _, s := range slices.Concat(q.Voters, q.Observers) {
		if !healthy(s, now) {
			delete(healthySince, s.Directory)
		} else if healthySince[s.Directory].IsZero() {
			healthySince[s.Directory] = now
		}
	}
}

func healthy(s metadata.QuorumMember, now time.Time) bool {
	return now.Sub(s.Contact) <= healthyWithin && now.Sub(s.CaughtUp) <= healthyWithin
}

// changeKind is the type of a quorum change.
type changeKind int

const (
	noChange changeKind = iota
	add
	promote
	demote
	remove
)

func (k changeKind) String() string {
	return [...]string{"nothing", "add", "promote", "demote", "remove"}[k]
}

type change struct {
	kind   changeKind
	member Member
}

// view is the leader's input to nextChange.
type view struct {
	image        *metadata.Image
	quorum       metadata.Quorum
	self         protocol.UUID               // the leader
	healthySince map[protocol.UUID]time.Time // when each healthy server became healthy
	leaderSince  time.Time                   // when self became the leader
	now          time.Time

	stopping bool // self has begun a clean shutdown
}

// nextChange returns the next quorum change, from the first rule that applies:
//
//  1. A member that is not in the quorum is added as a non-voter.
//  2. A dead server that is not a member is removed.
//  3. A voter barred by its role or an operator is replaced or demoted, and one of two voters that is shutting down is demoted.
//     An only voter that is shutting down promotes a successor (shutdown.go).
//  4. With too many voters, one is demoted, preferably a dead one. An even count that
//     includes a dead voter is too many if no candidate can make it odd.
//  5. With too few voters, a stable server is promoted.
//  6. A stable server is promoted before a dead voter, or one in a crowded rack, is demoted.
//
// No voter is demoted or removed unless a majority of the remaining voters is healthy.
func nextChange(v view) change {
	all := slices.Concat(v.quorum.Voters, v.quorum.Observers)
	for n := range v.image.Nodes() {
		if !slices.ContainsFunc(all, func(s metadata.QuorumMember) bool {
			return s.Directory == n.Directory
		}) {
			return change{add, Member{n.Directory, n.Address}}
		}
	}
	for _, s := range all {
		if v.isDeadNonMember(s) && v.hasQuorumWithout(s) {
			return change{remove, Member{Directory: s.Directory}}
		}
	}
	if c, ok := v.nextForBarredVoter(); ok {
		return c
	}
	if c, ok := v.nextForShutdown(); ok {
		return c
	}
	have, want := len(v.quorum.Voters), targetVoters(countControllers(v.image, v.quorum))
	best, candidates := v.bestCandidate(v.isStable)
	hasDead := slices.ContainsFunc(v.quorum.Voters, v.isDead)
	if have > want || have%2 == 0 && hasDead && candidates == 0 {
		if s, ok := v.voterToDemote(); ok {
			return change{demote, Member{Directory: s.Directory}}
		}
		return change{}
	}
	// An even number of voters is no safer than one less, so growing an odd quorum takes two candidates.
	grows := have < want && (have%2 == 0 || candidates > 1)
	replaces := hasDead || have == want && v.improvesRackSpread(best)
	if candidates == 0 || !grows && !replaces || !v.hasQuorumWithout(best) {
		return change{}
	}
	return change{promote, Member{best.Directory, v.addressOf(best)}}
}

// improvesRackSpread reports whether s should replace a voter whose rack has more voters than the rack
// of s would have.
func (v *view) improvesRackSpread(s metadata.QuorumMember) bool {
	in := v.votersInRack(s)
	return slices.ContainsFunc(v.quorum.Voters, func(voter metadata.QuorumMember) bool {
		return voter.Directory != v.self && v.votersInRack(voter) > in+1
	})
}

func (v *view) isDead(s metadata.QuorumMember) bool {
	return s.Directory != v.self && v.isSilent(s)
}

func (v *view) isHealthy(s metadata.QuorumMember) bool {
	return s.Directory == v.self || healthy(s, v.now)
}

// isDeadNonMember reports whether a server is dead and is not, or no longer, a cluster member.
func (v *view) isDeadNonMember(s metadata.QuorumMember) bool {
	return v.image.NodeOf(s.Directory) == nil && v.isDead(s)
}

// isSilent reports whether a server has not responded to this leader within deadAfter.
func (v *view) isSilent(s metadata.QuorumMember) bool {
	last := s.Contact
	if last.Before(v.leaderSince) {
		last = v.leaderSince
	}
	return v.now.Sub(last) > deadAfter
}

// hasQuorumWithout reports whether a majority of the voters other than s is healthy.
func (v *view) hasQuorumWithout(s metadata.QuorumMember) bool {
	remaining, numHealthy := 0, 0
	for _, o := range v.quorum.Voters {
		if o.Directory == s.Directory {
			continue
		}
		remaining++
		if v.isHealthy(o) {
			numHealthy++
		}
	}
	return remaining > 0 && numHealthy > remaining/2
}

func (v *view) addressOf(s metadata.QuorumMember) string {
	if n := v.image.NodeOf(s.Directory); n != nil {
		return n.Address
	}
	return ""
}

// bestCandidate returns the next server to promote, a ready one in the rack with the fewest voters, and the number
// of ready candidates.
func (v *view) bestCandidate(isReady func(metadata.QuorumMember) bool) (best metadata.QuorumMember, candidates int) {
	for _, s := range v.quorum.Observers {
		if !isReady(s) || !v.mayVote(s) || v.isStopping(s) {
			continue
		}
		candidates++
		if candidates == 1 || v.compare(s, best) < 0 {
			best = s
		}
	}
	return best, candidates
}

// isStable reports whether a server has been healthy for long enough to get a vote. A new leader knows no history.
// If the number of voters is even, it trusts servers that were healthy from its start: one more voter needs no
// larger majority.
func (v *view) isStable(s metadata.QuorumMember) bool {
	healthySince := v.healthySince[s.Directory]
	if healthySince.IsZero() {
		return false
	}
	return v.now.Sub(healthySince) >= stableFor || len(v.quorum.Voters)%2 == 0 && healthySince.Sub(v.leaderSince) <= healthyWithin
}

// voterToDemote returns an unhealthy voter or else one in the rack with the most voters. It never returns the
// leader.
func (v *view) voterToDemote() (worst metadata.QuorumMember, ok bool) {
	for _, s := range v.quorum.Voters {
		if s.Directory == v.self || !v.hasQuorumWithout(s) {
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

// compare orders servers by the voter count of their rack, then with dedicated controllers first, and then by directory
// ID, so that every leader makes the same choice.
func (v *view) compare(a, b metadata.QuorumMember) int {
	if d := v.votersInRack(a) - v.votersInRack(b); d != 0 {
		return d
	}
	if isDedicated := v.image.IsDedicatedController(a.ID); isDedicated != v.image.IsDedicatedController(b.ID) {
		if isDedicated {
			return -1
		}
		return 1
	}
	return bytes.Compare(a.Directory[:], b.Directory[:])
}

// votersInRack counts the voters in a server's rack, excluding dead ones.
func (v *view) votersInRack(s metadata.QuorumMember) (n int) {
	rack := v.rackOf(s)
	for _, o := range v.quorum.Voters {
		if v.rackOf(o) == rack && !v.isDead(o) {
			n++
		}
	}
	return n
}

// rackOf returns the rack of the server's broker. A broker without one counts as its own rack.
func (v *view) rackOf(s metadata.QuorumMember) string {
	if b := v.image.Broker(s.ID); b != nil && b.Rack != nil {
		return *b.Rack
	}
	return s.Directory.String()
}
