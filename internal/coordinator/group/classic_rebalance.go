package group

import (
	"errors"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// Timer kinds of a classic group. A group has at most one timer of each kind.
const (
	joinTimer    = "classic-join"    // ends the wait for JoinGroups
	syncTimer    = "classic-sync"    // ends the wait for SyncGroups
	sessionTimer = "classic-session" // fires no later than the earliest session expiry
)

func (g *classicGroup) timer(kind string) coordinator.TimerKey {
	return coordinator.TimerKey{Kind: kind, ID: g.name}
}

// rebalance starts or advances a rebalance after a member has joined. Like every method that can complete a
// rebalance, it returns the records to write.
func (g *classicGroup) rebalance(reason string) []coordinator.Record {
	if g.status != classicPreparing {
		return g.prepareRebalance(reason)
	}
	return g.completeIfJoined()
}

// completeIfJoined completes the join phase once all members have joined. It never shortens the initial delay.
func (g *classicGroup) completeIfJoined() []coordinator.Record {
	if g.status == classicPreparing && !g.initial && g.allJoined() {
		return g.completeJoin()
	}
	return nil
}

// prepareRebalance starts a rebalance. Members must join within the rebalance timeout. The first members of an empty
// group wait group.initial.rebalance.delay.ms for others.
func (g *classicGroup) prepareRebalance(reason string) []coordinator.Record {
	if g.status == classicCompleting {
		g.failSyncs(protocol.ErrRebalanceInProgress)
	}
	g.endSync()
	g.initial, g.newMemberAdded, g.rebalanceStart = g.status == classicEmpty, false, time.Now()
	g.transitionTo(classicPreparing)
	g.m.options.Logger.Info("preparing to rebalance group", "group", g.name, "generation",
		g.generation, "members", len(g.members), "reason", reason)
	if g.initial {
		delay := config.GroupInitialRebalanceDelayMs.In(g.m.options.Config())
		g.delayInitial(delay, max(g.rebalanceTimeout()-delay, 0))
		return nil
	}
	if g.allJoined() {
		return g.completeJoin()
	}
	g.m.sh.After(g.timer(joinTimer), g.rebalanceTimeout(), g.endJoin)
	return nil
}

// delayInitial waits for more members and extends the delay while new ones arrive, up to the rebalance timeout.
func (g *classicGroup) delayInitial(delay, remaining time.Duration) {
	g.m.sh.After(g.timer(joinTimer), delay, func() ([]coordinator.Record, error) {
		if !g.newMemberAdded || remaining == 0 {
			return g.completeJoin(), nil
		}
		g.newMemberAdded = false
		g.delayInitial(min(config.GroupInitialRebalanceDelayMs.In(g.m.options.Config()), remaining),
			max(remaining-delay, 0))
		return nil, nil
	})
}

func (g *classicGroup) endJoin() ([]coordinator.Record, error) { return g.completeJoin(), nil }

// completeJoin starts the next generation. Dynamic members that have not joined are removed; static members stay
// until their session expires. If no member has joined, the group keeps waiting.
func (g *classicGroup) completeJoin() []coordinator.Record {
	g.m.sh.Cancel(g.timer(joinTimer))
	removed := g.removeAll(func(mb *classicMember) bool {
		return mb.join == nil && mb.instance == nil
	})
	if len(removed) > 0 {
		g.m.options.Logger.Info("removed members that did not rejoin before the rebalance timeout", "group", g.name, "members",
			removed)
	}
	if len(g.members) == 0 {
		return g.completeEmpty()
	}
	if !g.electJoinedLeader() {
		g.m.sh.After(g.timer(joinTimer), g.rebalanceTimeout(), g.endJoin)
		return nil
	}
	g.generation++
	name := g.selectProtocol()
	g.protocol = &name
	g.computeSubscribedTopics()
	g.transitionTo(classicCompleting)
	g.m.options.Logger.Info("group started new generation", "group", g.name, "generation", g.generation,
		"members", len(g.members))
	g.syncing = len(g.order)
	for _, mb := range g.order {
		mb.isNew, mb.unsynced = false, true
		g.respondJoin(mb, g.newJoinResponse(mb))
		g.touch(mb)
	}
	g.m.sh.After(g.timer(syncTimer), g.rebalanceTimeout(), g.expireSync)
	return nil
}

// completeEmpty starts an empty generation. It takes effect even if it cannot be persisted now; after a restart the
// members reappear until their sessions expire.
func (g *classicGroup) completeEmpty() []coordinator.Record {
	r := g.emptyRecord()
	records := []coordinator.Record{r}
	if err := g.m.sh.Check(records); err != nil {
		g.m.options.Logger.Warn("failed to persist empty group", "group", g.name, "error",
			err)
		g.applyOwnRecord(r.Value.(*protocol.GroupMetadataValue))
		return nil
	}
	return records
}

// endSync ends the wait for SyncGroups.
func (g *classicGroup) endSync() {
	g.m.sh.Cancel(g.timer(syncTimer))
	for _, mb := range g.order {
		mb.unsynced = false
	}
	g.syncing = 0
}

// expireSync removes the members that did not send SyncGroup in time (KAFKA-12495) and rebalances.
func (g *classicGroup) expireSync() ([]coordinator.Record, error) {
	removed := g.removeAll(func(mb *classicMember) bool { return mb.unsynced })
	if len(removed) == 0 {
		return nil, nil
	}
	g.m.options.Logger.Info("removed members that did not send SyncGroup before the rebalance timeout", "group", g.name,
		"members", removed)
	return g.prepareRebalance("SyncGroup timeout"), nil
}

// touch renews a member's session.
func (g *classicGroup) touch(mb *classicMember) {
	mb.deadline = g.scheduleSessionCheck(time.Duration(mb.sessionMs) * time.Millisecond)
}

func (g *classicGroup) touchAll() {
	for _, mb := range g.order {
		g.touch(mb)
	}
}

// scheduleSessionCheck ensures that the session timer fires within d and returns that deadline. An earlier timer is
// left alone: firing and rearming it is cheaper than resetting it on every heartbeat.
func (g *classicGroup) scheduleSessionCheck(d time.Duration) time.Time {
	at := time.Now().Add(d)
	if g.sessionTimerAt.IsZero() || at.Before(g.sessionTimerAt) {
		g.sessionTimerAt = at
		g.m.sh.After(g.timer(sessionTimer), d, g.expireSessions)
	}
	return at
}

// expireSessions removes expired members and pending member IDs.
func (g *classicGroup) expireSessions() ([]coordinator.Record, error) {
	now := time.Now()
	g.sessionTimerAt = time.Time{}
	if errors.Is(g.m.sh.Check(nil), protocol.ErrNotCoordinator) {
		g.touchAll() // their heartbeats cannot reach this shard
		return nil, nil
	}
	pendingBefore := len(g.pending)
	for id, deadline := range g.pending {
		if !deadline.After(now) {
			delete(g.pending, id)
		}
	}
	removed := g.removeAll(func(mb *classicMember) bool { return mb.expired(now) })
	g.armSessionTimer(now)
	if len(removed) > 0 {
		g.m.options.Metrics.HeartbeatsExpired.Add(len(removed))
		g.m.options.Logger.Info("member session timeout; removed members from group", "group", g.name, "members",
			removed)
	}
	switch {
	case len(removed) > 0 && (g.status == classicStable || g.status == classicCompleting):
		return g.prepareRebalance("member session timeout"), nil
	case len(removed)+pendingBefore-len(g.pending) > 0 && g.status == classicPreparing && g.allJoined():
		return g.completeJoin(), nil
	}
	return nil, nil
}

// expired reports whether a member's session has expired. A member with a pending response cannot heartbeat, so it
// stays alive and its session restarts with the response.
func (mb *classicMember) expired(now time.Time) bool {
	switch {
	case mb.deadline.IsZero() || mb.deadline.After(now):
		return false
	case !mb.isNew && (mb.join != nil || mb.sync != nil):
		mb.deadline = time.Time{}
		return false
	}
	return true
}

// armSessionTimer sets the session timer to the earliest deadline.
func (g *classicGroup) armSessionTimer(now time.Time) {
	var first time.Time
	earlier := func(t time.Time) {
		if !t.IsZero() && (first.IsZero() || t.Before(first)) {
			first = t
		}
	}
	for _, mb := range g.order {
		earlier(mb.deadline)
	}
	for _, t := range g.pending {
		earlier(t)
	}
	if !first.IsZero() {
		// A check scans all deadlines, so one check for each of many would take quadratic time.
		minInterval := time.Duration((len(g.order)+len(g.pending))/1000) * 10 * time.Millisecond
		g.scheduleSessionCheck(max(first.Sub(now), minInterval))
	}
}
