package replication

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/partition/replica/isr"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

const (
	// isrCheckInterval is the minimum interval between checks of all partitions. No event signals that a follower has started lagging
	// or that its broker has become eligible again.
	isrCheckInterval = 500 * time.Millisecond
	// replicasPerSkippedScan limits the cost of those checks on a large broker; see isrScan.
	replicasPerSkippedScan = 2000
	// proposalBackoff is the delay after a proposal that was not accepted.
	proposalBackoff = 100 * time.Millisecond
	// proposalTimeout bounds one AlterPartition request.
	proposalTimeout = 5 * time.Second
)

// proposer requests ISR changes for the partitions that this broker leads in one log directory, so
// that a stalled disk does not delay those of others. It has at most one request in flight.
type proposer struct {
	dir  *commitlog.DirHealth
	wake timing.Signal // signaled when partitions is not empty

	mu         sync.Mutex
	partitions map[*replica.Partition]bool
}

// enqueue schedules an ISR check for a partition. It does not block.
func (p *proposer) enqueue(partition *replica.Partition) {
	p.mu.Lock()
	if p.partitions == nil {
		p.partitions = make(map[*replica.Partition]bool)
	}
	p.partitions[partition] = true
	p.mu.Unlock()
	p.wake.Notify()
}

func (p *proposer) drain() map[*replica.Partition]bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	out := p.partitions
	p.partitions = nil
	return out
}

// isrScan schedules the periodic check of all partitions. While the metadata is unchanged, a broker skips one
// isrCheckInterval per replicasPerSkippedScan replicas, which reduces its idle CPU usage.
type isrScan struct {
	applied uint64 // metadata index at the last scan
	skips   int    // intervals left to skip
}

// advance starts the next interval and reports whether to scan in it.
func (s *isrScan) advance(applied uint64) bool {
	s.skips--
	return s.skips < 0 || applied != s.applied
}

// record notes a scan of n replicas. Scans are at most a tenth of maxLag apart (half in Kafka), unless that is
// less than isrCheckInterval.
func (s *isrScan) record(applied uint64, n int, maxLag time.Duration) {
	s.applied = applied
	s.skips = min(n/replicasPerSkippedScan, int(maxLag/10/isrCheckInterval)-1)
}

// runProposer sends ISR changes to the controller until ctx is done.
func (r *Replication) runProposer(ctx context.Context, replicas *replica.Replicas, pr *proposer) {
	tick := time.NewTimer(timing.UntilNextTick(isrCheckInterval))
	defer tick.Stop()
	var scan isrScan
	for {
		var changes []replica.ISRChange
		checked := 0
		check := func(p *replica.Partition) bool {
			checked++
			if p.Health() != pr.dir {
				return true
			}
			if c, needed := p.ProposeISRChange(); needed {
				changes = append(changes, c)
			}
			return true
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			tick.Reset(timing.UntilNextTick(isrCheckInterval))
			if applied := r.Store.Applied(); scan.advance(applied) {
				replicas.All(check)
				scan.record(applied, checked, replicas.MaxLag())
			}
		case <-pr.wake:
			for p := range pr.drain() {
				check(p)
			}
		}
		if len(changes) == 0 || r.sendAlterPartition(ctx, changes) {
			continue
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(proposalBackoff):
		}
		for i := range changes {
			pr.enqueue(changes[i].Partition)
		}
	}
}

// sendAlterPartition sends one AlterPartition request and reports whether all changes were accepted.
func (r *Replication) sendAlterPartition(ctx context.Context, changes []replica.ISRChange) bool {
	ctx, cancel := context.WithTimeout(ctx, proposalTimeout)
	defer cancel()
	m := &protocol.AlterPartitionRequest{}
	for i := range changes {
		m.Topics = append(m.Topics, alterPartitionTopic(&changes[i]))
	}
	r.logChanges(changes)
	resp, err := r.AlterPartition(ctx, m)
	if err == nil && resp.ErrorCode != 0 {
		err = protocol.Error(resp.ErrorCode)
	}
	allAccepted := true
	for i := range changes {
		c := &changes[i]
		outcome := outcomeOf(err)
		if err == nil {
			outcome = outcomeAt(resp, i)
		}
		c.Partition.CompleteISRChange(*c, outcome)
		if outcome != isr.Accepted {
			allAccepted = false
			continue
		}
		r.countChange(c)
	}
	if !allAccepted {
		r.Logger.Info("ISR change not accepted by controller", "partitions", len(changes),
			"error", err)
	}
	return allAccepted
}

// maxLogged is the number of proposals per request that are logged individually. There can be thousands after a
// broker restarts.
const maxLogged = 10

func (r *Replication) logChanges(changes []replica.ISRChange) {
	for i := range changes[:min(len(changes), maxLogged)] {
		c := &changes[i]
		r.Logger.Info("ISR change proposed", "topic", c.Partition.Topic,
			"partition", c.Partition.Index, "from", c.PreviousISR, "to", c.ISR, "epoch", c.Epoch)
	}
	if more := len(changes) - maxLogged; more > 0 {
		r.Logger.Info("ISR change proposed for additional partitions", "partitions", more)
	}
}

func alterPartitionTopic(c *replica.ISRChange) protocol.AlterPartitionRequestTopicData {
	p := protocol.AlterPartitionRequestPartitionData{
		PartitionIndex: c.Partition.Index, LeaderEpoch: int32(c.Epoch),
		PartitionEpoch: c.PartitionEpoch,
	}
	for i, id := range c.ISR {
		p.NewIsrWithEpochs = append(p.NewIsrWithEpochs, protocol.AlterPartitionRequestBrokerState{
			BrokerId: int32(id), BrokerEpoch: c.BrokerEpochs[i],
		})
	}
	return protocol.AlterPartitionRequestTopicData{
		TopicId:    c.Partition.TopicID,
		Partitions: []protocol.AlterPartitionRequestPartitionData{p},
	}
}

// countChange counts an accepted change as an ISR expansion or shrink.
func (r *Replication) countChange(c *replica.ISRChange) {
	switch {
	case len(c.ISR) > len(c.PreviousISR):
		r.Expands.Add(1)
	case len(c.ISR) < len(c.PreviousISR):
		r.Shrinks.Add(1)
	}
}

// outcomeAt returns the outcome of the proposal at index. The response is in request order.
func outcomeAt(resp *protocol.AlterPartitionResponse, index int) isr.Outcome {
	switch {
	case index >= len(resp.Topics) || len(resp.Topics[index].Partitions) != 1:
		return isr.Unknown
	case resp.Topics[index].Partitions[0].ErrorCode == 0:
		return isr.Accepted
	}
	return outcomeOf(protocol.Error(resp.Topics[index].Partitions[0].ErrorCode))
}

// outcomeOf returns the outcome of a proposal that failed with err.
func outcomeOf(err error) isr.Outcome {
	if errors.Is(err, rpc.ErrUnreachable) {
		return isr.Rejected
	}
	return isr.OutcomeOf(err)
}
