package sim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/travisjeffery/jocko/internal/cluster/balance"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/test/chaos"
)

// intents are what the operator has requested. A true value means that the cluster accepted the request, and a false one
// that the outcome is unknown.
type intents struct {
	decommissioned map[*Machine]bool
	maintained     map[*Machine]bool
	factors        map[string]int  // the replication factors that were accepted last, by topic
	dropped        map[string]bool // the topics from which the operator has asked to remove a copy
	started        []balance.Operation
}

func newIntents() intents {
	return intents{
		decommissioned: make(map[*Machine]bool), maintained: make(map[*Machine]bool),
		factors: make(map[string]int), dropped: make(map[string]bool),
	}
}

func (i intents) clone() intents {
	return intents{
		maps.Clone(i.decommissioned), maps.Clone(i.maintained), maps.Clone(i.factors), maps.Clone(i.dropped),
		slices.Clone(i.started),
	}
}

func (i intents) mayBeDecommissioned(m *Machine) bool {
	_, requested := i.decommissioned[m]
	return requested
}

// send sends an operation. accepted and rejected are both false if its outcome is unknown.
func (h *aged) send(action balance.Action, op balance.Operation) (accepted, rejected bool) {
	op.Action = action
	err := h.run(fmt.Sprintf("%+v", op), func(ctx context.Context, adm client.Client) error {
		_, err := client.SendBalancing(ctx, adm, op)
		return err
	})
	code, isCode := errors.AsType[*kerr.Error](err)
	rejected = isCode && !code.Retriable
	if action == balance.Start && !rejected {
		h.started = append(h.started, op)
	}
	return err == nil, rejected
}

// decommission keeps at least three brokers, without which the cluster could not settle.
func (h *aged) decommission() {
	m := h.pickMember()
	if h.r.IntN(2) == 0 {
		m = h.members[0] // it has busyTopic at first
	}
	if len(h.members)-len(h.decommissioned) <= 3 {
		return
	}
	op := decommission(int32(m.Number))
	op.AllowFewerRacks = true
	if accepted, rejected := h.send(balance.Start, op); !rejected {
		h.decommissioned[m] = accepted
	}
}

// retire switches off a node whose decommissioning has finished. It may be unreachable for a while instead, so that the
// cluster removes it while it is running.
func (h *aged) retire() {
	i := slices.IndexFunc(h.members, func(m *Machine) bool { return h.decommissioned[m] })
	if i < 0 {
		h.decommission()
		return
	}
	m := h.members[i]
	h.settle()
	h.checkOperations()
	if s, err := h.tryOperation(balance.Describe, decommission(int32(m.Number))); err != nil || s.State != balance.StateDone {
		return
	}
	h.dismiss(m)
	if h.r.IntN(2) == 0 {
		h.Note("machine %d is partitioned", m.Number)
		h.Net.Isolate(m.IP)
		time.Sleep(25 * time.Second)
		h.healNetwork()
		h.checkMetadata(m)
	}
	h.stop(m)
}

// dismiss takes a node whose decommissioning has finished out of the members. The cluster has declared that its disks are
// no longer needed, which excuses no missing replica.
func (h *aged) dismiss(m *Machine) {
	h.checkDisks()
	copies := h.findCopies()
	tiered := h.findTiered()
	h.ledger.release(func(b *committedBatch) bool {
		return len(copies[b]) > 0 && !tiered[b] && !slices.ContainsFunc(copies[b], func(c batchCopy) bool { return c.machine != m || c.isLive(b.tp) })
	})
	h.members = slices.DeleteFunc(h.members, func(member *Machine) bool { return member == m })
	delete(h.decommissioned, m)
	delete(h.maintained, m)
	h.started = slices.DeleteFunc(h.started, func(op balance.Operation) bool { return op.Broker == int32(m.Number) })
}

func (h *aged) rebalance() {
	h.send(balance.Start, balance.Operation{Kind: balance.Rebalance, Unpin: h.r.IntN(2) == 0})
}

// pickTopic returns any topic except jobsTopic.
func (h *aged) pickTopic() agedTopic { return h.topics[1+h.r.IntN(len(h.topics)-1)] }

func (h *aged) changeReplicationFactor() {
	topic, factor := h.pickTopic().name, 1+h.r.IntN(3)
	accepted, rejected := h.send(balance.Start, balance.Operation{
		Kind: balance.ReplicationFactor, Topic: topic, ReplicationFactor: int16(factor),
	})
	if rejected {
		return
	}
	h.dropped[topic] = h.dropped[topic] || factor < 3
	delete(h.factors, topic)
	if accepted {
		h.factors[topic] = factor
	}
}

// movePartition replaces one replica of a partition.
func (h *aged) movePartition() {
	topic := h.pickTopic()
	for tries := 0; tries < 4 && !h.tampered[chaos.TP(topic.name, 0)]; tries++ {
		topic = h.pickTopic()
	}
	op := balance.Operation{Kind: balance.Assignment, Topic: topic.name, Partition: h.r.Int32N(topic.partitions)}
	var p client.PartitionState
	err := h.run("list "+topic.name, func(ctx context.Context, adm client.Client) error {
		all, err := client.ListPartitions(ctx, adm, topic.name)
		if err == nil {
			p = all[op.Partition]
		}
		return err
	})
	to := int32(h.pickMember().Number)
	if err != nil || p.IsReassigning() || slices.Contains(p.Replicas, to) {
		return
	}
	op.Replicas = p.Replicas
	op.Replicas[h.r.IntN(len(op.Replicas))] = to
	if _, rejected := h.send(balance.Start, op); !rejected {
		delete(h.factors, topic.name)
	}
}

func (h *aged) cancelOperation() {
	if len(h.started) == 0 {
		return
	}
	op := h.started[h.r.IntN(len(h.started))]
	accepted, rejected := h.send(balance.Cancel, op)
	if rejected {
		return
	}
	for _, topic := range h.topics {
		h.dropped[topic.name] = h.dropped[topic.name] || op.Topic == "" || op.Topic == topic.name
	}
	delete(h.factors, op.Topic)
	switch op.Kind {
	case balance.Decommission:
		recordCancellation(h.decommissioned, h.pool[op.Broker-1], accepted)
	case balance.Maintenance:
		recordCancellation(h.maintained, h.pool[op.Broker-1], accepted)
	}
}

func recordCancellation(requests map[*Machine]bool, m *Machine, accepted bool) {
	if _, requested := requests[m]; requested && !accepted {
		requests[m] = false
		return
	}
	delete(requests, m)
}

func (h *aged) toggleMaintenance() {
	if len(h.maintained) > 0 {
		h.settle()
		h.endMaintenance()
		return
	}
	m := h.pickMember()
	if accepted, rejected := h.send(balance.Start, balance.Operation{Kind: balance.Maintenance, Broker: int32(m.Number)}); !rejected {
		h.maintained[m] = accepted
	}
}

func (h *aged) endMaintenance() {
	for _, m := range h.members {
		if _, requested := h.maintained[m]; requested {
			h.mustRun("the maintenance has ended", func(ctx context.Context, adm client.Client) error {
				_, err := client.SendBalancing(ctx, adm, balance.Operation{
					Kind: balance.Maintenance, Action: balance.Cancel, Broker: int32(m.Number),
				})
				return err
			})
		}
	}
	clear(h.maintained)
}

// moveLogDir moves all replicas of a topic on one broker to one of its log directories.
func (h *aged) moveLogDir() {
	id, topic, to := int32(h.pickMember().Number), h.pickTopic(), h.dirs[h.r.IntN(len(h.dirs))]
	var moves []client.LogDirMove
	for index := range topic.partitions {
		moves = append(moves, client.LogDirMove{Topic: topic.name, Partition: index, To: to})
	}
	_ = h.run(fmt.Sprintf("move %s on broker %d to %s", topic.name, id, to), func(ctx context.Context, adm client.Client) error {
		return client.StartLogDirMoves(ctx, adm, id, moves) // it fails for the partitions that are on other brokers
	})
}

// auditOperations checks the operations while one node may stay down and volumes may stay full.
func (h *aged) auditOperations() {
	h.healNetwork()
	down := slices.DeleteFunc(slices.Clone(h.members), isServing)
	if h.degraded || len(down) > 1 || slices.ContainsFunc(down, hasExited) || h.countFullMachines() > 1-len(down) {
		h.settle() // there may be no quorum
	}
	h.checkOperations()
}

func (h *aged) countFullMachines() (n int) {
	for _, m := range h.members {
		if hasFullVolume(m) {
			n++
		}
	}
	return n
}

func hasFullVolume(m *Machine) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(m.Volumes)), func(v *Volume) bool { return v.full })
}

const (
	// causeDelay is how long operations must stand still for true causes before the check accepts them.
	causeDelay = 10 * time.Second
	// operationsTimeout bounds operations that keep making progress. It is several times what copying everything takes.
	operationsTimeout = 30 * time.Minute
)

// checkOperations waits until all operations have finished, or stand still for causes that are true.
func (h *aged) checkOperations() {
	seen := make(map[string]bool) // the placements so far; a new one is progress
	leastBytes := int64(0)
	began, progressed := time.Now(), time.Now()
	for ; ; time.Sleep(3 * time.Second) {
		var status *balance.Status
		h.mustRun("the operations are described", func(ctx context.Context, adm client.Client) (err error) {
			status, err = client.SendBalancing(ctx, adm, balance.Operation{Kind: balance.All, Action: balance.Describe})
			return err
		})
		partitions := h.listPartitions()
		h.checkRackMoves(status)
		unfinished := h.findUnfinished(status, partitions)
		if unfinished == "" {
			return
		}
		if placement := describePlacement(partitions); !seen[placement] || status.Bytes < leastBytes {
			seen[placement] = true
			leastBytes = status.Bytes
			progressed = time.Now()
		}
		err := h.checkCauses(status, partitions)
		switch stood := time.Since(progressed); {
		case err == nil && stood > causeDelay:
			h.Note("%s, for true causes: %+v", unfinished, status)
			return
		case stood > agedTimeout || time.Since(began) > operationsTimeout:
			h.checkDisks()
			h.abort("%s, without progress for %v: %v\n%+v", unfinished, stood, err, status)
		}
	}
}

func describePlacement(partitions []client.PartitionState) (s string) {
	for _, p := range partitions {
		s += fmt.Sprint(p.Replicas, p.Adding)
	}
	return s
}

func (h *aged) checkRackMoves(status *balance.Status) {
	for _, m := range status.Moves {
		if m.Running && m.Reason == balance.ReasonRacks && h.hasMemberWithoutRack() {
			h.abort("a replica moves for racks while only some brokers have one: %+v", m)
		}
	}
}

// findUnfinished describes an operation that has not finished, or returns "". It does not rely on the status alone.
func (h *aged) findUnfinished(status *balance.Status, partitions []client.PartitionState) string {
	for _, p := range partitions {
		if p.IsReassigning() {
			return p.Name() + " is being reassigned"
		}
		if want, requested := h.factors[p.Topic]; requested && len(p.Replicas) != want {
			return fmt.Sprintf("%s does not have %d replicas", p.Name(), want)
		}
		for _, id := range p.Replicas {
			if h.decommissioned[h.pool[id-1]] {
				return fmt.Sprintf("%s is on decommissioned broker %d", p.Name(), id)
			}
		}
	}
	if status.RunningMoves+status.PendingMoves > 0 {
		return "moves are pending"
	}
	return ""
}

// checkCauses returns an error unless the status names a cause, and all its causes are true.
func (h *aged) checkCauses(status *balance.Status, partitions []client.PartitionState) error {
	var causes []statedCause
	if status.Paused != "" {
		causes = append(causes, statedCause{text: status.Paused})
	}
	for _, m := range status.Moves {
		if m.Running { // without a problem, its cause is empty and so not true
			causes = append(causes, statedCause{m.Problem, chaos.TP(m.Topic, m.Partition)})
		}
	}
	for _, b := range status.Blocked {
		if b.Topic != "" { // the others concern an even spread, which no operation promises
			causes = append(causes, statedCause{b.Cause, chaos.TP(b.Topic, b.Partition)})
		}
	}
	if len(causes) == 0 {
		return errors.New("no cause is named")
	}
	f := facts{h, partitions, status.Moves}
	for _, c := range causes {
		if !f.confirm(c) {
			return fmt.Errorf("the cause %q for %v is not true", c.text, c.tp)
		}
	}
	return nil
}

// statedCause is the cluster's explanation for a partition, or for all moves.
type statedCause struct {
	text string
	tp   chaos.Partition
}

// facts judges causes by what the test has done to the cluster.
type facts struct {
	*aged
	partitions []client.PartitionState
	moves      []balance.Move
}

// causePatterns lists the causes that can be true in an aged cluster. Any other is false: for example, no partition is
// written faster than the rate limit, and no delay lasts for minutes.
var causePatterns = []struct {
	pattern *regexp.Regexp
	isTrue  func(f facts, tp chaos.Partition, match []string) bool
}{
	{regexp.MustCompile(`^broker (\d+) is down`), func(f facts, _ chaos.Partition, match []string) bool {
		m := f.machine(match[1])
		return !isServing(m) || m.Volumes[f.dirs[0]].full // it is fenced until its metadata log has space again
	}},
	{regexp.MustCompile(`^broker (\d+) is in maintenance`), func(f facts, _ chaos.Partition, match []string) bool {
		_, requested := f.maintained[f.machine(match[1])]
		return requested
	}},
	{
		regexp.MustCompile(`^the replica of (\S+)-(\d+) on broker (\d+) is not in sync`),
		func(f facts, _ chaos.Partition, match []string) bool {
			return f.cannotSync(parsePartition(match[1], match[2]), f.machine(match[3]))
		},
	},
	{regexp.MustCompile(`^the existing replica on broker (\d+) is not in sync`), func(f facts, tp chaos.Partition, match []string) bool {
		return f.cannotSync(tp, f.machine(match[1]))
	}},
	{regexp.MustCompile(`^node (\d+) is a member, but its broker is not up`), func(f facts, _ chaos.Partition, match []string) bool {
		return !isServing(f.machine(match[1]))
	}},
	{regexp.MustCompile(`has no leader`), func(f facts, tp chaos.Partition, _ []string) bool { return f.isOffline(tp) }},
	{regexp.MustCompile(`corrupt`), func(f facts, tp chaos.Partition, _ []string) bool { return f.hasLostBatch(tp) }},
	{regexp.MustCompile(`^no space|does not fit|available(, counting .*)?$|disk is full`), func(f facts, _ chaos.Partition, _ []string) bool {
		return f.countFullMachines() > 0
	}},
	{regexp.MustCompile(`^too few brokers`), func(f facts, tp chaos.Partition, _ []string) bool {
		return !slices.ContainsFunc(f.members, func(m *Machine) bool {
			_, maintained := f.maintained[m]
			return isServing(m) && !maintained && !f.mayBeDecommissioned(m) && !f.hasOrGetsReplica(tp, m)
		})
	}},
}

func (f facts) confirm(c statedCause) bool {
	for _, known := range causePatterns {
		if match := known.pattern.FindStringSubmatch(c.text); match != nil {
			return known.isTrue(f, c.tp, match)
		}
	}
	return false
}

func (h *aged) machine(id string) *Machine {
	number, _ := strconv.Atoi(id) // the patterns match only digits
	return h.pool[number-1]
}

func (f facts) find(tp chaos.Partition) (found client.PartitionState) {
	for _, p := range f.partitions {
		if chaos.TP(p.Topic, p.Partition) == tp {
			found = p
		}
	}
	return found
}

// hasOrGetsReplica reports whether a machine is a replica of a partition, or the destination of its move.
func (f facts) hasOrGetsReplica(tp chaos.Partition, m *Machine) bool {
	id := int32(m.Number)
	return slices.Contains(f.find(tp).Replicas, id) || slices.ContainsFunc(f.moves, func(move balance.Move) bool {
		return chaos.TP(move.Topic, move.Partition) == tp && slices.Contains(move.To, id)
	})
}

// cannotSync reports whether the test has done something that keeps a replica out of the ISR.
func (f facts) cannotSync(tp chaos.Partition, m *Machine) bool {
	return !isServing(m) || hasFullVolume(m) || f.isOffline(tp) || f.hasLostBatch(tp)
}

// isOffline reports whether a partition has no leader, and a reason not to.
func (f facts) isOffline(tp chaos.Partition) bool {
	p := f.find(tp)
	return p.IsOffline() && (f.tampered[tp] || slices.ContainsFunc(p.Replicas, func(id int32) bool {
		return !isServing(f.pool[id-1]) || hasFullVolume(f.pool[id-1])
	}))
}

// hasLostBatch reports whether no running replica has an intact copy of one of the partition's corrupted batches.
func (f facts) hasLostBatch(tp chaos.Partition) bool {
	copies := f.findCopies()
	return f.electedCorrupt[tp] || slices.ContainsFunc(f.ledger.list(), func(b *committedBatch) bool {
		return b.tp == tp && b.corrupted && !slices.ContainsFunc(copies[b], func(c batchCopy) bool {
			return c.isLive(tp) && isServing(c.machine)
		})
	})
}
