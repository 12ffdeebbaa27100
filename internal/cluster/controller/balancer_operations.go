package controller

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/balance"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// This file serves the operations of package balance. A Start is planned and checked first, and then commits only an
// intent, from which the balancer's rounds derive the moves. An operation therefore survives the client and the
// controller, and repeating a request is harmless. Only an Assignment starts its move directly.

// serveOperation performs an operation. rejection is for the client, and err for the forwarding broker.
func (c *Controller) serveOperation(ctx context.Context, op *balance.Operation) (status *balance.Status, rejection, err error) {
	t, err := c.requireActive(ctx)
	if err != nil {
		return nil, nil, err
	}
	// An empty operation is a barrier: afterwards the image includes every change that was submitted before it.
	_, err = submitTo(ctx, t, t.queue, func(*metadata.Image) ([]metadata.Record, bool) { return nil, true })
	if err != nil {
		return nil, nil, err
	}
	b := t.balancer
	var spent time.Duration // on planning; the next query waits for as long again
	if !op.IsChange() {     // each query plans the whole cluster, so they may use only half of the time
		if err := b.acquire(ctx, b.queryLock); err != nil {
			return nil, nil, err
		}
		defer func() { time.AfterFunc(spent, func() { <-b.queryLock }) }()
	}
	if err := b.acquire(ctx, b.lock); err != nil {
		return nil, nil, err
	}
	defer func(start time.Time) {
		spent = b.timePlanning(start)
		<-b.lock
	}(time.Now())
	return b.performOperation(ctx, op)
}

// performOperation performs an operation. The caller holds the lock, so that each plan takes all earlier operations
// into account.
func (b *balancer) performOperation(ctx context.Context, op *balance.Operation,
) (status *balance.Status, rejection, err error) {
	img := b.t.c.Log.Image()
	cfg := b.t.c.Broker(img)
	if err := checkOperation(img, op); err != nil {
		return nil, err, nil
	}
	b.observeBrokers(img, time.Now())
	if op.Action == balance.Start {
		inheritConsent(img, op)
	}
	if op.Action == balance.Start && !op.DryRun {
		b.scheduler.Forget() // the operator may have fixed the cause
	}
	if op.IsChange() {
		b.usage.measured = time.Time{} // a change is checked against a new measurement
	}
	b.refreshUsage(ctx, img)
	var change func(*metadata.Image) ([]metadata.Record, error)
	switch op.Action {
	case balance.Describe:
		return b.describeProgress(img, cfg, op), nil, nil
	case balance.Start:
		status, rejection = b.previewOperation(img, cfg, op)
		change = func(img *metadata.Image) ([]metadata.Record, error) { return startOperation(img, cfg, op) }
	case balance.Cancel:
		status = b.describeProgress(img, cfg, op)
		running := slices.DeleteFunc(b.trackMoves(img, cfg), func(m balance.Move) bool { return !includesMove(op, &m) })
		change = func(img *metadata.Image) ([]metadata.Record, error) { return cancelOperation(img, cfg, op, running) }
	}
	if op.DryRun || rejection != nil {
		return status, rejection, nil
	}
	rejection, err = submitTo(ctx, b.t, b.t.queue, func(img *metadata.Image) ([]metadata.Record, error) {
		if err := checkOperation(img, op); err != nil { // its subject may have been removed since the plan
			return nil, err
		}
		records, err := change(img)
		if err != nil {
			return nil, err
		}
		if b.t.c.Standalone && op.Kind == balance.Rebalance {
			records = records[min(1, len(records)):] // there is nothing to move, and no balancer to end it
		}
		return records, nil
	})
	if rejection == nil && err == nil {
		b.finishChange(op, status)
	}
	return status, rejection, err
}

// inheritConsent carries an active operation's consent over to a repeated Start, which only resumes waiting for it.
func inheritConsent(img *metadata.Image, op *balance.Operation) {
	switch op.Kind {
	case balance.Decommission:
		intent := img.BrokerIntent(metadata.BrokerID(op.Broker))
		op.ShortenRetention = op.ShortenRetention || intent.ShortenRetention
		op.AllowFewerRacks = op.AllowFewerRacks || intent.Decommission
	case balance.ReplicationFactor:
		intent := img.TopicIntent(img.Topic(op.Topic).ID)
		op.ShortenRetention = op.ShortenRetention || intent.ShortenRetention && intent.ReplicationFactor == op.ReplicationFactor
	case balance.Rebalance:
		op.ShortenRetention = op.ShortenRetention || img.Rebalance().ShortenRetention
	}
}

// finishChange updates the balancer and the status after an operation was started or canceled. For a Cancel, status
// describes the operation as it was before the cancellation.
func (b *balancer) finishChange(op *balance.Operation, status *balance.Status) {
	if op.Action == balance.Start {
		status.State = balance.StateRunning
		b.electionDue = b.electionDue || op.Kind == balance.Rebalance
		return
	}
	switch {
	case status.State == balance.StateCanceled && status.RunningMoves == 0:
		status.State = balance.StateDone // there was nothing to cancel
	case status.State != balance.StateDone, op.Kind == balance.Decommission, op.Kind == balance.Maintenance:
		status.State = balance.StateCanceled
	}
	b.electionDue = b.electionDue || op.Kind == balance.Maintenance // the broker gets its leaderships back
	// The automatic goals wait, so that there is time to turn them off.
	b.lastChange = time.Now()
}

// checkOperation checks that an operation is known and that its subject exists.
func checkOperation(img *metadata.Image, op *balance.Operation) error {
	if op.Action != balance.Start && op.Action != balance.Cancel && op.Action != balance.Describe {
		return protocol.Reject(protocol.ErrInvalidRequest, fmt.Sprintf("Unknown action %.40q.", op.Action))
	}
	switch id := metadata.BrokerID(op.Broker); {
	case op.Kind == balance.Rebalance, op.Kind == balance.All && op.Action == balance.Describe:
	case op.Kind == balance.Decommission, op.Kind == balance.Maintenance:
		// The intent outlives a removed broker, so that its decommissioning can still be described or canceled.
		intent := img.BrokerIntent(id)
		if img.IsDedicatedController(id) && op.Action == balance.Start {
			return protocol.Reject(protocol.ErrInvalidRequest, fmt.Sprintf("Node %d is a dedicated controller, and has no "+
				"partitions to move. To retire it, stop it and run `jocko cluster remove %[1]d`.", id))
		}
		if !slices.Contains(knownBrokers(img), id) && !intent.Decommission && !intent.Maintenance {
			return protocol.Reject(protocol.ErrBrokerIdNotRegistered, fmt.Sprintf("The cluster has no broker %d.", id))
		}
	case op.Kind == balance.ReplicationFactor, op.Kind == balance.Assignment:
		t := img.Topic(op.Topic)
		if t == nil {
			return protocol.Reject(protocol.ErrUnknownTopicOrPartition, fmt.Sprintf("Unable to find a topic named %.255s.", op.Topic))
		}
		if op.Partition < 0 || int(op.Partition) >= len(t.Partitions) {
			return protocol.Reject(protocol.ErrUnknownTopicOrPartition, fmt.Sprintf("Unable to find partition %s:%d.", t.Name, op.Partition))
		}
	default:
		return protocol.Reject(protocol.ErrInvalidRequest, fmt.Sprintf("Unknown operation %.40q.", op.Kind))
	}
	return nil
}

// previewOperation returns the plan of an operation that has not started. Unless it is a dry run, it is rejected if a
// move is impossible or needs consent. A rebalance is never rejected: it makes the moves that it can.
func (b *balancer) previewOperation(img *metadata.Image, cfg config.Lookup, op *balance.Operation,
) (*balance.Status, error) {
	// Consent is assumed, in order to find out what it would be needed for.
	assumed := *op
	assumed.ShortenRetention = op.ShortenRetention || op.Kind != balance.Rebalance
	records, err := startOperation(img, cfg, &assumed)
	if err == nil {
		err = checkUsageKnown(op, b.usage.missing)
	}
	if err != nil {
		return nil, err
	}
	// Only the intents are applied. The planner counts a reassignment in progress as finished, and would not check it.
	intents := slices.DeleteFunc(records, func(r metadata.Record) bool { return !metadata.IsIntentRecord(r) })
	next, _, err := img.Apply(intents)
	if err != nil {
		return nil, err
	}
	c := b.buildInput(next, cfg, op.Kind == balance.Rebalance)
	c.Scheduler = nil // a Start tries stalled moves again
	if op.Kind == balance.Assignment {
		t := slices.IndexFunc(c.Topics, func(t balance.Topic) bool { return t.Name == op.Topic })
		c.Topics[t].Partitions[op.Partition].Requested = op.Replicas
		c.Topics[t].ShortenRetention = true
	}
	plan := balance.Decide(c)
	if len(plan.Losses) > 0 { // omit those of the operations that are already active
		accepted := make(map[string]int64)
		for _, l := range balance.Decide(b.buildInput(img, cfg, false)).Losses {
			accepted[l.Topic] = l.AfterMs
		}
		plan.Losses = slices.DeleteFunc(plan.Losses, func(l balance.Loss) bool {
			afterMs, found := accepted[l.Topic]
			return found && l.AfterMs >= afterMs
		})
	}
	status := b.summarizePlan(next, cfg, op, plan)
	status.State = balance.StatePlanned
	if op.DryRun || op.Kind == balance.Rebalance || op.Kind == balance.Maintenance {
		return status, nil
	}
	return status, checkPlan(op, status)
}

// checkUsageKnown returns POLICY_VIOLATION if an operation's moves could go to one of the missing brokers, whose disk
// usage is unknown. Maintenance copies nothing, and a rebalance pauses until every broker reports.
func checkUsageKnown(op *balance.Operation, missing []metadata.BrokerID) error {
	switch {
	case len(missing) == 0, op.Kind == balance.Maintenance, op.Kind == balance.Rebalance:
		return nil
	case op.Kind == balance.Decommission && slices.Equal(missing, []metadata.BrokerID{metadata.BrokerID(op.Broker)}):
		return nil // that broker only loses replicas
	}
	return protocol.Reject(protocol.ErrPolicyViolation, fmt.Sprintf(
		"The moves cannot be checked because broker %d does not report its disk usage. "+
			"It may be stopping or overloaded.", missing[0]))
}

// checkPlan returns INVALID_REPLICA_ASSIGNMENT if an operation has a blocked move, and POLICY_VIOLATION if it shortens
// retention without consent. The operation is rejected as a whole, so that it does not stop halfway.
func checkPlan(op *balance.Operation, status *balance.Status) error {
	if status.BlockedMoves > 0 {
		first := status.Blocked[0]
		return protocol.Reject(protocol.ErrInvalidReplicaAssignment, fmt.Sprintf(
			"Nothing was moved because %d partition(s) cannot move, including %s-%d: %s.",
			status.BlockedMoves, first.Topic, first.Partition, first.Cause))
	}
	if len(status.Losses) > 0 && !op.ShortenRetention {
		return protocol.Reject(protocol.ErrPolicyViolation, fmt.Sprintf(
			"Nothing was moved because, at the current write rates, retention would shrink: %s. Add --shorten-retention to accept this.",
			status.DescribeLosses()))
	}
	return nil
}

// describeProgress returns the progress of an operation. No plan is stored, so it plans again to find the remaining
// moves.
func (b *balancer) describeProgress(img *metadata.Image, cfg config.Lookup, op *balance.Operation) *balance.Status {
	requested := img.Rebalance().Running
	rebalance := requested || config.AutoBalance(cfg) && op.Kind == balance.All
	plan := balance.Decide(b.buildInput(img, cfg, rebalance && b.findDegradation(img) == ""))
	b.holdUnmeasured(plan.Moves)
	if op.Kind == balance.Rebalance && !requested { // report what the finished rebalance could not do
		plan = balance.Plan{Blocked: balance.Decide(b.buildInput(img, cfg, true)).Blocked}
	}
	status := b.summarizePlan(img, cfg, op, plan)
	// The automatic goals wait for the cluster to settle. A requested rebalance and a decommissioning do not.
	isAutomatic := !requested &&
		!slices.ContainsFunc(plan.Moves, func(m balance.Move) bool { return m.Reason == balance.ReasonDecommission })
	if op.Kind == balance.All && status.Paused == "" && status.PendingMoves > 0 && isAutomatic {
		status.Paused = b.findUnfinishedChange(img, cfg)
		if time.Now().Before(b.settleTime(cfg)) {
			status.Paused = "the cluster changed recently; waiting for auto.balance.delay.ms"
		}
	}
	active, done := b.checkProgress(img, cfg, op, status)
	switch {
	case done:
		status.State = balance.StateDone
		status.Paused = ""
	case !active:
		status.State = balance.StateCanceled
	case status.RunningMoves > 0:
		status.State = balance.StateRunning
	case status.Paused != "" && !slices.ContainsFunc(status.Moves, func(m balance.Move) bool { return m.Urgent && !m.Waiting }):
		status.State = balance.StatePaused
	case status.PendingMoves == 0 && status.BlockedMoves > 0 && op.Kind != balance.Rebalance:
		status.State = balance.StateBlocked
	default:
		status.State = balance.StateRunning
	}
	return status
}

// checkProgress reports whether an operation is in effect, and whether it has reached its goal.
func (b *balancer) checkProgress(img *metadata.Image, cfg config.Lookup, op *balance.Operation, s *balance.Status,
) (active, done bool) {
	id := metadata.BrokerID(op.Broker)
	switch op.Kind {
	case balance.Decommission:
		// Done means safe to stop: the broker holds no data, and the quorum no longer counts on it.
		active = img.BrokerIntent(id).Decommission
		return active, active && img.Load(id).Replicas == 0 && !b.t.c.isVoter(id)
	case balance.Maintenance:
		return inMaintenance(img, id), inMaintenance(img, id) && s.PendingMoves == 0
	case balance.Rebalance:
		r := img.Rebalance()
		return r.Running, !r.Running && !r.Canceled && (op.Action != balance.Cancel || s.RunningMoves == 0)
	case balance.ReplicationFactor:
		t := img.Topic(op.Topic)
		intent := img.TopicIntent(t.ID)
		if op.Action == balance.Cancel {
			return isChangingFactor(img, cfg, t), !isChangingFactor(img, cfg, t)
		}
		active = intent.ChangingReplicationFactor && intent.ReplicationFactor == op.ReplicationFactor
		return active, hasFactor(t, resolveFactor(img, t, cfg, op.ReplicationFactor))
	case balance.Assignment:
		p := img.Topic(op.Topic).Partitions[op.Partition]
		matches := len(op.Replicas) == 0 || slices.Equal(metadata.WireIDs(targetOf(p)), op.Replicas)
		return matches, matches && !isReassigning(p)
	}
	return true, s.RunningMoves+s.PendingMoves+s.BlockedMoves == 0
}

// summarizePlan returns the part of a plan and of the running moves that belongs to an operation. It leaves State
// unset.
func (b *balancer) summarizePlan(img *metadata.Image, cfg config.Lookup, op *balance.Operation, plan balance.Plan,
) *balance.Status {
	s := &balance.Status{
		Paused: b.findPauseReason(img, cfg), Moves: []balance.Move{}, Blocked: []balance.Blocked{},
		Losses: truncateList(plan.Losses), DeletedBytes: plan.DeletedBytes,
		Automatic: config.AutoBalance(cfg), Rate: config.ReassignmentThrottledRate.In(cfg), Pinned: countPinned(img),
		Decommissioning: listBrokers(img, func(r *protocol.BrokerIntentRecord) bool { return r.Decommission }),
		Maintenance:     listBrokers(img, func(r *protocol.BrokerIntentRecord) bool { return r.Maintenance }),
	}
	if op.Kind == balance.Maintenance {
		plan = planMaintenance(img, b.t.c.diskStates(img), metadata.BrokerID(op.Broker))
		s.Losses = truncateList[balance.Loss](nil)
	}
	if op.Kind == balance.Maintenance || op.Kind == balance.Assignment {
		s.Paused = "" // these start at once
	}
	// The rate limit applies to each broker and direction separately, so the busiest flow determines the duration.
	type flow struct {
		broker  int32
		sending bool
	}
	copied := make(map[flow]int64)
	for _, m := range slices.Concat(b.trackMoves(img, cfg), plan.Moves) {
		if !includesMove(op, &m) {
			continue
		}
		if m.FewerRacks && op.Kind == balance.Decommission && op.Action == balance.Start && !op.AllowFewerRacks {
			plan.Blocked = append(plan.Blocked, balance.Blocked{
				Topic: m.Topic, Partition: m.Partition, Broker: op.Broker, Reason: m.Reason,
				Cause: "too few racks: its replicas would span fewer racks, which needs --allow-fewer-racks",
			})
			continue
		}
		if m.Running {
			s.RunningMoves++
		} else {
			s.PendingMoves++
		}
		s.Moves = append(s.Moves, m)
		s.Bytes += m.Bytes
		leader := img.Topic(m.Topic).Partitions[m.Partition].Leader
		copied[flow{broker: int32(leader), sending: true}] += m.Bytes
		for _, id := range m.NewReplicas() {
			copied[flow{broker: id}] += m.Bytes / int64(len(m.NewReplicas()))
		}
	}
	for _, bytes := range copied {
		s.EstimateMs = max(s.EstimateMs, int64(float64(bytes)/float64(s.Rate)*1000))
	}
	blocked := slices.DeleteFunc(plan.Blocked, func(m balance.Blocked) bool { return !includesBlocked(op, &m) })
	s.Moves = truncateList(s.Moves)
	s.Blocked = truncateList(blocked)
	s.BlockedMoves = len(blocked)
	return s
}

// truncateList returns the first balance.MaxListed items. The result is not nil.
func truncateList[T any](items []T) []T {
	return append([]T{}, items[:min(len(items), balance.MaxListed)]...)
}

// includesMove reports whether a move belongs to an operation. A rebalance waits for every move, but canceling it stops
// only those of the automatic goals.
func includesMove(op *balance.Operation, m *balance.Move) bool {
	switch op.Kind {
	case balance.Decommission:
		return m.Removes(op.Broker)
	case balance.Maintenance:
		return m.Reason == balance.ReasonMaintenance
	case balance.ReplicationFactor:
		return m.Topic == op.Topic && len(m.From) != len(m.To)
	case balance.Assignment:
		return m.Topic == op.Topic && m.Partition == op.Partition
	case balance.Rebalance:
		return op.Action != balance.Cancel || m.Reason == balance.ReasonRebalance
	}
	return true
}

// includesBlocked reports whether a blocked goal belongs to an operation.
func includesBlocked(op *balance.Operation, m *balance.Blocked) bool {
	switch op.Kind {
	case balance.Decommission:
		return m.Reason == balance.ReasonDecommission && m.Broker == op.Broker
	case balance.ReplicationFactor:
		return m.Reason == balance.ReasonReplicationFactor && m.Topic == op.Topic
	case balance.Assignment:
		return m.Reason == balance.ReasonAssignment
	}
	return true
}

// countPinned counts the partitions that the automatic goals do not move. A topic that is not managed has only such
// partitions.
func countPinned(img *metadata.Image) (n int) {
	for t := range img.Topics() {
		if intent := img.TopicIntent(t.ID); intent.Managed {
			n += len(intent.PinnedPartitions)
		} else {
			n += len(t.Partitions)
		}
	}
	return n
}
