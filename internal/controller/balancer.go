package controller

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/balance"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/metadata"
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

	// A broker copies between minMovesPerBroker and maxMovesPerBroker partitions at a time: as many as take
	// batchDuration at the rate limit, so that moves finish steadily and a pause takes effect soon.
	minMovesPerBroker = 2
	maxMovesPerBroker = 64
	batchDuration     = 10 * time.Second

	// stallWindow is how long a move may go without reducing its remaining bytes before it is reported.
	stallWindow = time.Minute
	// removalDelay is how long a drained broker must be fenced to count as stopped. A starting broker is fenced too.
	removalDelay = 10 * time.Second
)

// balancer plans reassignments with package balance and starts them in batches. Everything that must survive a
// failover is in the metadata: the intents and the reassignments in progress. See decision 0035.
type balancer struct {
	t         *activeController
	changed   chan struct{}             // signals a change of the image or of the brokers' disk state
	stats     atomic.Pointer[MoveStats] // of the last round, or nil
	lock      chan struct{}             // held for a round or a request; guards the fields below
	queryLock chan struct{}             // limits the rate of queries; acquired before lock

	usage      diskUsage
	epochs     map[metadata.BrokerID]int64     // of each broker when it was last observed; nil before that
	downSince  map[metadata.BrokerID]time.Time // for brokers that are not alive
	lastOutage time.Time                       // when a broker with replicas was last down or in maintenance
	lastChange time.Time                       // like lastOutage, but also the start of the term or the last join
	progress   map[protocol.TopicIDPartition]moveProgress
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

// moveProgress is the lowest number of bytes that a running move had left, and when.
type moveProgress struct {
	remaining int64
	at        time.Time
	logged    bool // a problem is logged once per move
}

func newBalancer(t *activeController) *balancer {
	return &balancer{
		t: t, changed: make(chan struct{}, 1), lock: make(chan struct{}, 1), queryLock: make(chan struct{}, 1),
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
		case !config.AutoBalance(cfg) || img.Feature(JockoVersion) < intentLevel || len(b.epochs) < 2:
			b.stats.Store(nil)
		case img != lastImage || len(b.downSince) > 0 || lastRound.Before(b.settleTime(cfg)):
			// The plan may differ from the last one: the metadata has changed, or a timer may have expired.
			due = lastRound.Add(idleInterval)
		default:
			due = lastRound.Add(diskCheckInterval) // disk usage changes without a change of the metadata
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
}

// settleTime returns when the automatic goals may start moves if the cluster stays as it is.
func (b *balancer) settleTime(cfg config.Lookup) time.Time {
	return b.lastChange.Add(config.AutoBalanceDelayMs.In(cfg))
}

// hasWork reports whether a move is requested or running, or an intent needs an update.
func (b *balancer) hasWork(img *metadata.Image, cfg config.Lookup) bool {
	if b.electionDue || img.Rebalance().Running || internalTopicsNeedReplicas(img, cfg, b.t.disks.Load()) {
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
	automatic := config.AutoBalance(cfg) && !time.Now().Before(b.settleTime(cfg))
	plan := balance.Decide(b.buildInput(img, cfg, pause == "" && (automatic || img.Rebalance().Running)))
	running := b.trackMoves(img)
	b.stats.Store(countMoves(&plan, running))
	b.logPause(pause, len(plan.Moves) > 0 || img.Rebalance().Running)
	// A rebalance ends when nothing is left to move. An explicit assignment that waits for a broker or for space may
	// wait indefinitely, so it does not count.
	idle := pause == "" && len(plan.Moves) == 0 && !slices.ContainsFunc(running, func(m balance.Move) bool {
		return !m.Waiting || m.Reason != balance.ReasonAssignment
	})
	running = slices.DeleteFunc(running, func(m balance.Move) bool { return m.Waiting }) // these hold nothing up
	batch := selectBatch(plan.Moves, running, pause != "", config.ReassignmentThrottledRate.In(cfg))
	var started []balance.Move
	electionDue := b.electionDue
	// A reassignment keeps the current leader if it can. Electing after the last move changes each leader only once.
	elect := electionDue && len(batch)+len(running) == 0
	decide := func(now *metadata.Image) (records []metadata.Record) {
		if now.LastBrokerEpoch() != img.LastBrokerEpoch() {
			return nil // a broker restarted since the plan was made
		}
		records, started = startMoves(now, cfg, batch)
		if elect {
			records = electPreferredLeaders(now, b.t.disks.Load())
			electionDue = len(records) == maxLeaderMoves // a full batch may have left some
		}
		return append(records, b.updateIntents(now, cfg, idle && !electionDue)...)
	}
	if len(batch) == 0 && !elect && len(b.updateIntents(img, cfg, idle)) == 0 {
		return
	}
	if b.t.submit(ctx, b.t.queue, decide) != nil {
		return // the next round retries, if there is one in this term
	}
	b.electionDue = electionDue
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

// selectBatch returns the planned moves that can start now. rate is the rate limit in bytes per second.
//
// The limits apply to the receiving brokers. A move whose broker is busy is skipped, so that it does not hold up the
// moves to other brokers.
func selectBatch(planned, running []balance.Move, paused bool, rate int64) (batch []balance.Move) {
	moves, bytes := make(map[int32]int), make(map[int32]int64)
	reserve := func(m *balance.Move) {
		for _, id := range m.NewReplicas() {
			moves[id]++
			bytes[id] += m.Bytes / int64(len(m.NewReplicas()))
		}
	}
	isBusy := func(id int32) bool {
		hasFullBatch := float64(bytes[id]) >= float64(rate)*batchDuration.Seconds()
		return moves[id] >= maxMovesPerBroker || moves[id] >= minMovesPerBroker && hasFullBatch
	}
	for i := range running {
		reserve(&running[i])
	}
	for i := range planned {
		m := &planned[i]
		switch {
		case len(batch) == maxLeaderMoves:
			return batch
		case paused && !m.Urgent, slices.ContainsFunc(m.NewReplicas(), isBusy):
		case m.Reason == balance.ReasonLeaderCount && (len(running) > 0 || planned[0].Reason != m.Reason):
			// The leader counts depend on where the replicas end up.
		default:
			reserve(m)
			batch = append(batch, *m)
		}
	}
	return batch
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

// trackMoves returns the reassignments in progress, and logs those that have stopped making progress.
func (b *balancer) trackMoves(img *metadata.Image) (moves []balance.Move) {
	progress := make(map[protocol.TopicIDPartition]moveProgress)
	for t := range img.Topics() {
		for _, p := range t.Partitions {
			if !isReassigning(p) {
				continue
			}
			key := protocol.TopicIDPartition{TopicID: t.ID, Partition: p.ID}
			m := b.describeMove(img, t, p)
			last, known := b.progress[key]
			// Time with a known problem does not count toward a stall.
			if !known || m.Bytes < last.remaining || m.Problem != "" {
				last.remaining = m.Bytes
				last.at = time.Now()
			} else if time.Since(last.at) >= stallWindow {
				m.Problem = "the new replica is not catching up; the rate limit may be below the partition's write rate"
			}
			if m.Problem != "" && !last.logged {
				last.logged = true
				b.t.c.Logger.Warn("reassignment is not progressing", "topic", t.Name, "partition", p.ID, "reason", m.Problem)
			}
			progress[key] = last
			moves = append(moves, m)
		}
	}
	b.progress = progress
	return moves
}

// describeMove describes the reassignment of p, which is in progress. Meanwhile p.Replicas holds both the old and the
// new replicas (KIP-455). A target replica has caught up once it is in the ISR.
func (b *balancer) describeMove(img *metadata.Image, t *metadata.Topic, p *metadata.Partition) balance.Move {
	m := balance.Move{
		Topic: t.Name, Partition: p.ID, From: metadata.WireIDs(minus(p.Replicas, p.Adding)), To: metadata.WireIDs(targetOf(p)),
		Reason: inferReason(img, t, p), Running: true,
	}
	bytes, _ := b.usage.measurePartition(t, p)
	for _, id := range minus(targetOf(p), p.ISR) {
		usage := b.usage.lookupReplica(t, p, id)
		m.Bytes += max(bytes-usage.Bytes, 0)
		switch {
		case !alive(img, id):
			m.Waiting = true
			m.Problem = fmt.Sprintf("broker %d is down", id)
		case usage.Paused:
			m.Waiting = true
			m.Problem = fmt.Sprintf("the replica does not fit on broker %d without shortening retention", id)
		}
	}
	if p.Leader == metadata.NoLeader {
		m.Problem = "the partition has no leader"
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
