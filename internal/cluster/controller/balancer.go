package controller

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/cluster/balance"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

const (
	// activeInterval is the longest time between two rounds while there is work, and how long disk usage stays valid.
	activeInterval = time.Second
	// idleInterval is the shortest time between two rounds that only check the automatic goals.
	idleInterval = 5 * time.Second
	// diskCheckInterval is the time between two such rounds if the metadata does not change.
	diskCheckInterval = 5 * time.Minute
	// planningShare limits planning to this fraction of the time, in a cluster so large that it takes long.
	planningShare = 10

	// removalDelay is how long a drained broker must be fenced to count as stopped. A starting broker is fenced too.
	removalDelay = 10 * time.Second
)

// balancer plans reassignments with package balance and starts them in batches. Everything that must survive a
// failover is in the metadata: the intents and the reassignments in progress. See decision 0035.
type balancer struct {
	t         *activeController
	changed   timing.Signal             // signals a change of the image or of the brokers' disk state
	stats     atomic.Pointer[MoveStats] // of the last round, or nil
	lock      chan struct{}             // held for a round or a request; guards the fields below
	queryLock chan struct{}             // limits the rate of queries; acquired before lock

	usage      diskUsage
	epochs     map[metadata.BrokerID]int64     // of each broker when it was last observed; nil before that
	downSince  map[metadata.BrokerID]time.Time // for brokers that are not alive
	lastOutage time.Time                       // when a broker with replicas was last down or in maintenance
	lastChange time.Time                       // like lastOutage, but also the start of the term or the last join
	// joiningSince holds when each node was first seen, or zero once its broker has been up.
	joiningSince map[metadata.BrokerID]time.Time

	meter     rateMeter
	scheduler balance.Scheduler
	// awaitsRates means that a planned move waits for the next measurement.
	awaitsRates bool
	// loggedProblems holds the running moves whose problem has been logged.
	loggedProblems map[protocol.TopicPartition]bool
	// electionDue means that the preferred leaders must be elected once the moves have finished.
	electionDue bool
	loggedPause string // the reason for the current pause, or ""; only the start of a pause is logged
}

// MoveStats summarizes the balancer's work.
type MoveStats struct {
	Pending, Blocked int
	Stalled          int   // running moves that make no progress
	Bytes            int64 // left to copy
}

// MoveStats returns the result of the balancer's last round. It is zero unless this node is the active controller.
func (c *Controller) MoveStats() MoveStats {
	if t, _ := c.current(); t != nil {
		if s := t.balancer.stats.Load(); s != nil {
			return *s
		}
	}
	return MoveStats{}
}

// countMoves summarizes a round for the metrics.
func countMoves(plan *balance.Plan, running []balance.Move) *MoveStats {
	s := &MoveStats{Pending: len(plan.Moves), Blocked: len(plan.Blocked)}
	for _, m := range slices.Concat(running, plan.Moves) {
		s.Bytes += m.Bytes
		if m.Problem != "" {
			s.Stalled++
		}
	}
	return s
}

func newBalancer(t *activeController) *balancer {
	return &balancer{
		t: t, changed: timing.NewSignal(), lock: make(chan struct{}, 1), queryLock: make(chan struct{}, 1),
		downSince: make(map[metadata.BrokerID]time.Time),
	}
}

// acquire takes one of the locks. It returns NOT_CONTROLLER if leadership is lost first, and REQUEST_TIMED_OUT if ctx
// is done. The locks are channels so that a wait can be canceled.
func (b *balancer) acquire(ctx context.Context, lock chan<- struct{}) error {
	select {
	case lock <- struct{}{}:
		return nil
	case <-b.t.resigned:
		return protocol.ErrNotController
	case <-ctx.Done():
		return protocol.ErrRequestTimedOut
	}
}

// timePlanning returns the time since start, without the wait for the brokers' disk usage.
func (b *balancer) timePlanning(start time.Time) time.Duration {
	return time.Since(later(start, b.usage.measured))
}

// run performs rounds until ctx is done. Without work and with automation off, it waits only for changes.
func (b *balancer) run(ctx context.Context) {
	if b.t.await(ctx, b.t.ready) != nil {
		return
	}
	var lastRound time.Time
	var lastImage *metadata.Image
	for b.acquire(ctx, b.lock) == nil {
		img := b.t.c.Log.Image()
		start := time.Now()
		cfg := b.t.c.Broker(img)
		b.observeBrokers(img, start)
		var due time.Time // of the next round; zero if there is none
		switch {
		case b.hasWork(img, cfg): // requested operations proceed even with automation off
			due = start
		case len(b.epochs) < 2, !config.AutoBalance(cfg) && !needsReplicas(img, cfg, b.t.disks.Load(), growsWithoutBalancing):
			b.stats.Store(nil)
		case img != lastImage || len(b.downSince) > 0 || lastRound.Before(b.settleTime(cfg)):
			// The plan may differ from the last one: the metadata has changed, or a timer may have expired.
			due = lastRound.Add(idleInterval)
		default:
			due = lastRound.Add(diskCheckInterval) // disk usage changes without a change of the metadata
			if end := b.lastChange.Add(rolloutDelay(cfg)); lastRound.Before(end) && end.Before(due) {
				due = end
			}
		}
		if !due.IsZero() && !start.Before(due) {
			b.performRound(ctx, img, cfg)
			lastRound = start
			lastImage = img
			due = time.Now().Add(activeInterval)
		}
		minimum := max(minCheckInterval, planningShare*b.timePlanning(start))
		<-b.lock
		if !b.sleep(ctx, minimum, due) {
			return
		}
	}
}

// sleep waits for at least minimum, and then for a change or until due, unless that is zero. It returns false if ctx is
// done.
func (b *balancer) sleep(ctx context.Context, minimum time.Duration, due time.Time) bool {
	select {
	case <-time.After(minimum):
	case <-ctx.Done():
		return false
	}
	var timeout <-chan time.Time
	if !due.IsZero() {
		timeout = time.After(time.Until(due))
	}
	select {
	case <-b.changed:
	case <-timeout:
	case <-ctx.Done():
		return false
	}
	return true
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// observeBrokers updates what the balancer remembers about broker outages. None of it is persistent, so its timers
// restart with each controller.
func (b *balancer) observeBrokers(img *metadata.Image, now time.Time) {
	epochs := make(map[metadata.BrokerID]int64)
	for _, id := range knownBrokers(img) {
		if broker := img.Broker(id); broker != nil {
			epochs[id] = broker.Epoch
		} else {
			epochs[id] = -1
		}
		_, wasDown := b.downSince[id]
		isDown := !alive(img, id)
		if !isDown {
			delete(b.downSince, id)
		} else if !wasDown {
			b.downSince[id] = now
		}
		previous, known := b.epochs[id]
		restarted := known && previous != epochs[id] // detects an outage that fell between two observations
		if img.Load(id).Replicas > 0 && (isDown || wasDown || restarted || inMaintenance(img, id)) {
			b.lastOutage, b.lastChange = now, now
		}
		if !known || wasDown && !isDown {
			b.lastChange = now
		}
	}
	maps.DeleteFunc(b.downSince, func(id metadata.BrokerID, _ time.Time) bool {
		_, known := epochs[id]
		return !known
	})
	b.epochs = epochs
	b.observeJoining(img, now)
}

// settleTime returns when the automatic goals may start moves if the cluster stays as it is.
func (b *balancer) settleTime(cfg config.Lookup) time.Time {
	return b.lastChange.Add(config.AutoBalanceDelayMs.In(cfg))
}

// hasWork reports whether a move is requested or running, or an intent needs an update.
func (b *balancer) hasWork(img *metadata.Image, cfg config.Lookup) bool {
	if b.electionDue || b.awaitsRates || img.Rebalance().Running || needsReplicas(img, cfg, b.t.disks.Load(), hasInternalFactor) {
		return true
	}
	for r := range img.BrokerIntents() {
		id := metadata.BrokerID(r.BrokerId)
		_, isDown := b.downSince[id]
		if r.Decommission && (img.Load(id).Replicas > 0 || isDown || len(b.retireBroker(img, r)) > 0) {
			return true
		}
	}
	for r := range img.TopicIntents() {
		if hasRequestedMoves(r) {
			return true
		}
	}
	for t := range img.Topics() {
		if slices.ContainsFunc(t.Partitions, isReassigning) {
			return true
		}
	}
	return false
}

// refreshUsage measures the disk usage again unless it is recent and covers every live broker.
func (b *balancer) refreshUsage(ctx context.Context, img *metadata.Image) {
	if time.Since(b.usage.measured) >= activeInterval || !b.usage.measured.After(b.lastChange) {
		b.usage = b.t.c.queryUsage(ctx, img)
		b.meter = b.meter.measure(img, &b.usage)
	}
}

// findDegradation returns why the cluster is degraded, or "". Only urgent moves start in a degraded cluster.
func (b *balancer) findDegradation(img *metadata.Image) string {
	for _, id := range img.BrokersWithReplicas() {
		switch {
		case inMaintenance(img, id):
			return fmt.Sprintf("broker %d is in maintenance", id)
		case !alive(img, id):
			return fmt.Sprintf("broker %d is down", id)
		}
	}
	for t := range img.Topics() {
		for _, p := range t.Partitions {
			for _, id := range p.Replicas {
				if slices.Contains(p.ISR, id) || slices.Contains(p.Adding, id) {
					continue
				}
				// A replica that lacks space recovers only if replicas move.
				if !b.usage.lookupReplica(t, p, id).Paused && !b.t.disks.Load().rejectsWrites(img, p, id) {
					return fmt.Sprintf("the replica of %s-%d on broker %d is not in sync", t.Name, p.ID, id)
				}
			}
		}
	}
	if len(b.usage.missing) > 0 {
		return fmt.Sprintf("broker %d does not report its disk usage", b.usage.missing[0])
	}
	return ""
}

// findPauseReason returns why requested moves cannot start now, or "". Between two steps of a rolling restart the
// cluster appears healthy, so they also wait after an outage.
func (b *balancer) findPauseReason(img *metadata.Image, cfg config.Lookup) string {
	reason := b.findDegradation(img)
	if reason == "" && time.Since(b.lastOutage) < config.AutoBalanceDelayMs.In(cfg) {
		return "a broker was down recently; waiting for auto.balance.delay.ms"
	}
	return reason
}

// buildInput returns the planner's input. rebalance enables the automatic goals.
func (b *balancer) buildInput(img *metadata.Image, cfg config.Lookup, rebalance bool) *balance.Cluster {
	var dead []metadata.BrokerID
	if timeout := config.AutoBalanceDeadBrokerTimeoutMs.In(cfg); timeout >= 0 && config.AutoBalance(cfg) {
		for id, since := range b.downSince {
			if time.Since(since) >= timeout && !inMaintenance(img, id) {
				dead = append(dead, id)
			}
		}
	}
	c := describeCluster(img, cfg, b.t.c.diskStates(img), &b.usage, dead)
	requested := img.Rebalance()
	c.Rebalance = rebalance
	c.RecentlyChanged = !requested.Running && time.Since(b.lastChange) < rolloutDelay(cfg)
	c.Scheduler = &b.scheduler
	c.ShortenRetention = requested.ShortenRetention
	c.BalanceLeaders = rebalance && (requested.Running || config.AutoLeaderRebalanceEnable.In(cfg))
	return c
}

// performRound plans, starts the next batch of moves, and updates the intents that are fulfilled.
//
// Planning runs outside the controller's goroutine, so that it does not delay elections. The image may therefore be
// outdated when the batch is submitted, and each move is checked against the current one. A move that is dropped needs
// no retry, because the next round plans from scratch.
func (b *balancer) performRound(ctx context.Context, img *metadata.Image, cfg config.Lookup) {
	b.refreshUsage(ctx, img)
	pause := b.findPauseReason(img, cfg)
	automatic := config.AutoBalance(cfg) && !time.Now().Before(b.settleTime(cfg)) && b.findUnfinishedChange(img, cfg) == ""
	running := b.trackMoves(img, cfg)
	plan := balance.Decide(b.buildInput(img, cfg, pause == "" && (automatic || img.Rebalance().Running)))
	b.stats.Store(countMoves(&plan, running))
	b.logPause(pause, len(plan.Moves) > 0 || img.Rebalance().Running)
	// A rebalance ends when nothing is left to move. An explicit assignment that waits for a broker or for space may
	// wait indefinitely, so it does not count.
	idle := pause == "" && len(plan.Moves) == 0 && !slices.ContainsFunc(running, func(m balance.Move) bool {
		return !m.Waiting || m.Reason != balance.ReasonAssignment
	})
	running = slices.DeleteFunc(running, func(m balance.Move) bool { return m.Waiting }) // these hold nothing up
	b.awaitsRates = b.holdUnmeasured(plan.Moves)
	batch, reverts := b.scheduler.Schedule(plan.Moves, pause != "")
	var started, reverted []balance.Move
	electionDue := b.electionDue
	// A reassignment keeps the current leader if it can. Electing after the last move changes each leader only once.
	elect := electionDue && len(batch)+len(reverts)+len(running) == 0
	decide := func(now *metadata.Image) (records []metadata.Record) {
		if now.LastBrokerEpoch() != img.LastBrokerEpoch() {
			return nil // a broker restarted since the plan was made
		}
		records, started = startMoves(now, cfg, batch)
		var changes []metadata.Record
		changes, reverted = revertMoves(now, cfg, reverts)
		records = append(records, changes...)
		if elect {
			records = electPreferredLeaders(now, b.t.disks.Load())
			electionDue = len(records) == maxLeaderMoves // a full batch may have left some
		}
		return append(records, b.updateIntents(now, cfg, idle && !electionDue)...)
	}
	if len(batch)+len(reverts) == 0 && !elect && len(b.updateIntents(img, cfg, idle)) == 0 {
		return
	}
	if b.t.submit(ctx, b.t.queue, decide) != nil {
		return // the next round retries, if there is one in this term
	}
	b.electionDue = electionDue
	for _, m := range reverted {
		b.t.c.Logger.Warn("reassignment reverted", "topic", m.Topic, "partition", m.Partition, "from", m.From, "to", m.To,
			"reason", m.Problem)
	}
	for _, m := range started {
		changesPreferredLeader := m.From[0] != m.To[0]
		if changesPreferredLeader && (img.Rebalance().Running || config.AutoLeaderRebalanceEnable.In(cfg)) {
			b.electionDue = true
		}
		b.t.c.Logger.Info("reassignment started", "topic", m.Topic, "partition", m.Partition, "from", m.From, "to", m.To,
			"reason", string(m.Reason), "bytes", m.Bytes)
	}
}

// logPause logs a new reason for a pause that delays work.
func (b *balancer) logPause(pause string, hasWork bool) {
	if !hasWork {
		pause = ""
	}
	if pause != "" && b.loggedPause == "" {
		b.t.c.Logger.Info("reassignments paused", "reason", pause)
	}
	b.loggedPause = pause
}

// holdUnmeasured sets Waiting in the planned moves whose size, write rate or destination is unknown, and reports whether
// the next measurement will release any. Internal topics need no space, and their replication must not depend on reports.
func (b *balancer) holdUnmeasured(planned []balance.Move) (awaitsRates bool) {
	isMissing := func(id int32) bool { return slices.Contains(b.usage.missing, metadata.BrokerID(id)) }
	for i := range planned {
		m := &planned[i]
		added := m.NewReplicas()
		source := metadata.BrokerID(m.Source)
		switch {
		case len(added) == 0, m.Urgent && metadata.IsInternal(m.Topic):
		case isMissing(m.Source), slices.ContainsFunc(added, isMissing):
			m.Waiting = true
		case b.usage.brokers[source] != nil && b.usage.rates[source] == nil:
			m.Waiting = true
			awaitsRates = true
		}
	}
	return awaitsRates
}

// revertMoves returns the records that drop stalled replicas from reassignments, and the changes that they make. It skips
// a change if such a replica has joined the ISR since, and startReassignment rejects one that would lose committed records.
func revertMoves(img *metadata.Image, cfg config.Lookup, changes []balance.Move) ([]metadata.Record, []balance.Move) {
	return startMoves(img, cfg, slices.DeleteFunc(slices.Clone(changes), func(m balance.Move) bool {
		t := img.Topic(m.Topic)
		if t == nil || int(m.Partition) >= len(t.Partitions) {
			return true
		}
		p := t.Partitions[m.Partition]
		dropped := minus(metadata.BrokerIDs(m.From), metadata.BrokerIDs(m.To))
		return len(minus(dropped, minus(p.Adding, p.ISR))) > 0
	}))
}

// startMoves returns the records that start the moves whose partitions have not changed since they were planned.
func startMoves(img *metadata.Image, cfg config.Lookup, moves []balance.Move,
) (records []metadata.Record, started []balance.Move) {
	for _, m := range moves {
		t := img.Topic(m.Topic)
		if t == nil || int(m.Partition) >= len(t.Partitions) {
			continue
		}
		p := t.Partitions[m.Partition]
		if !slices.Equal(metadata.WireIDs(targetOf(p)), m.From) {
			continue
		}
		if r, err := startReassignment(img, t, p, metadata.BrokerIDs(m.To), cfg); r != nil && err == nil {
			records = append(records, r)
			started = append(started, m)
		}
	}
	return records, started
}

// trackMoves returns the reassignments in progress, passes them to the scheduler, and logs those that make no progress.
func (b *balancer) trackMoves(img *metadata.Image, cfg config.Lookup) (moves []balance.Move) {
	for t := range img.Topics() {
		for _, p := range t.Partitions {
			if isReassigning(p) {
				moves = append(moves, b.describeMove(img, t, p))
			}
		}
	}
	b.scheduler.Observe(time.Now(), config.ReassignmentThrottledRate.In(cfg), moves)
	logged := make(map[protocol.TopicPartition]bool)
	for _, m := range moves {
		key := protocol.TopicPartition{Topic: m.Topic, Partition: m.Partition}
		if m.Problem != "" && !b.loggedProblems[key] {
			b.t.c.Logger.Warn("reassignment is not progressing", "topic", m.Topic, "partition", m.Partition, "reason", m.Problem)
		}
		logged[key] = m.Problem != "" || b.loggedProblems[key]
	}
	b.loggedProblems = logged
	return slices.Clone(moves) // the scheduler keeps its own
}

// describeMove describes the reassignment of p, which is in progress. Meanwhile p.Replicas holds both the old and the
// new replicas (KIP-455). A target replica has caught up once it is in the ISR.
func (b *balancer) describeMove(img *metadata.Image, t *metadata.Topic, p *metadata.Partition) balance.Move {
	writeRate, known := b.usage.lookupRate(t, p, p.Leader)
	m := balance.Move{
		Topic: t.Name, Partition: p.ID, From: metadata.WireIDs(minus(p.Replicas, p.Adding)), To: metadata.WireIDs(targetOf(p)),
		Reason: inferReason(img, t, p), Running: true,
		Source: int32(p.Leader), WriteRate: writeRate, Unmeasured: !known, HasOwnThrottle: hasOwnThrottle(img, t),
	}
	m.Explicit = m.Reason == balance.ReasonAssignment
	bytes, _ := b.usage.measurePartition(t, p)
	behind := minus(targetOf(p), p.ISR)
	for _, id := range behind {
		usage := b.usage.lookupReplica(t, p, id)
		m.Bytes += max(bytes-usage.Bytes, 0)
		rate, known := b.usage.lookupRate(t, p, id)
		c := balance.Copy{Broker: int32(id), Rate: rate, Down: !alive(img, id), NoSpace: usage.Paused}
		if slices.Contains(p.Adding, id) {
			m.Copies = append(m.Copies, c)
			m.Unmeasured = m.Unmeasured || !known
		}
		switch {
		case c.Down:
			m.Waiting = true
			m.Problem = fmt.Sprintf("broker %d is down", id)
		case c.NoSpace:
			m.Waiting = true
			m.Problem = fmt.Sprintf("the replica does not fit on broker %d without shortening retention", id)
		}
	}
	switch {
	case p.Leader == metadata.NoLeader:
		m.Problem = "the partition has no leader"
	case m.Problem == "" && b.usage.lookupReplica(t, p, p.Leader).Corrupt &&
		slices.ContainsFunc(m.Copies, func(c balance.Copy) bool { return c.Rate <= writeRate }):
		m.Waiting = true // another destination would stop at the same batch
		m.Problem = fmt.Sprintf("the leader's replica on broker %d is corrupt and has not been repaired; run `jocko doctor`", p.Leader)
	case m.Problem == "" && len(m.Copies) == 0 && len(behind) > 0:
		m.Waiting = true
		m.Problem = fmt.Sprintf("the existing replica on broker %d is not in sync", behind[0])
	}
	return m
}

// inferReason returns the reason for a reassignment in progress, which the metadata does not record. The controller
// stores intents instead of plans (decision 0035). The cases are in order of precedence.
func inferReason(img *metadata.Image, t *metadata.Topic, p *metadata.Partition) balance.Reason {
	intent := img.TopicIntent(t.ID)
	switch {
	case slices.ContainsFunc(p.Removing, func(id metadata.BrokerID) bool { return img.BrokerIntent(id).Decommission }):
		return balance.ReasonDecommission
	case len(p.Adding) != len(p.Removing) &&
		(intent.ChangingReplicationFactor || metadata.IsInternal(t.Name) || !metadata.IsPinned(&intent, p.ID)):
		return balance.ReasonReplicationFactor
	case metadata.IsPinned(&intent, p.ID):
		return balance.ReasonAssignment
	case slices.ContainsFunc(p.Removing, func(id metadata.BrokerID) bool { return !alive(img, id) }):
		return balance.ReasonDeadBroker
	}
	return balance.ReasonRebalance
}
