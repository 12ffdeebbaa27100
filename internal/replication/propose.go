package replication

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/commitlog"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/replica"
	"github.com/travisjeffery/jocko/internal/replica/isr"
	"github.com/travisjeffery/jocko/internal/rpc"
	"github.com/travisjeffery/jocko/internal/timing"
)

const (
	// lookEvery is how often all partitions are looked at: a replica may lag, or its broker may be let
	// in again, without a word of it.
	lookEvery = 500 * time.Millisecond
	// proposalPause is the rest after a proposal that wasn't accepted.
	proposalPause = 100 * time.Millisecond
	// proposalTimeout bounds one question to the controller.
	proposalTimeout = 5 * time.Second
)

// proposer requests ISR changes for the partitions that this broker leads in one log directory, so
// that a stalled disk does not delay those of others. It has at most one request in flight.
type proposer struct {
	dir  *commitlog.DirHealth
	soon chan struct{} // holds a token when there are partitions to look at

	mu         sync.Mutex
	partitions map[*replica.Partition]bool
}

// look says that a partition's ISR should change. It never waits.
func (p *proposer) look(of *replica.Partition) {
	p.mu.Lock()
	if p.partitions == nil {
		p.partitions = make(map[*replica.Partition]bool)
	}
	p.partitions[of] = true
	p.mu.Unlock()
	signal(p.soon)
}

func (p *proposer) take() map[*replica.Partition]bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	out := p.partitions
	p.partitions = nil
	return out
}

// propose asks the controller for other ISRs until ctx ends.
func (r *Replication) propose(ctx context.Context, replicas *replica.Replicas, pr *proposer) {
	tick := time.NewTimer(timing.In(lookEvery))
	defer tick.Stop()
	for {
		var changes []replica.Change
		look := func(p *replica.Partition) bool {
			if p.Health() != pr.dir {
				return true
			}
			if c, wanted := (replica.Feed{Partition: p}).Propose(); wanted {
				changes = append(changes, c)
			}
			return true
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			tick.Reset(timing.In(lookEvery))
			replicas.All(look)
		case <-pr.soon:
			for p := range pr.take() {
				look(p)
			}
		}
		if len(changes) == 0 || r.ask(ctx, changes) {
			continue
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(proposalPause):
		}
		for i := range changes {
			pr.look(changes[i].Feed.Partition)
		}
	}
}

// ask asks once, and reports whether all were accepted.
func (r *Replication) ask(ctx context.Context, changes []replica.Change) bool {
	ctx, cancel := context.WithTimeout(ctx, proposalTimeout)
	defer cancel()
	m := &protocol.AlterPartitionRequest{}
	for i := range changes {
		m.Topics = append(m.Topics, proposal(&changes[i]))
	}
	r.log(changes)
	resp, err := r.AlterPartition(ctx, m)
	if err == nil && resp.ErrorCode != 0 {
		err = protocol.Error(resp.ErrorCode)
	}
	all := true
	for i := range changes {
		c := &changes[i]
		outcome := outcomeOf(err)
		if err == nil {
			outcome = outcomeIn(resp, i)
		}
		c.Feed.Answered(*c, outcome)
		if outcome != isr.Accepted {
			all = false
			continue
		}
		r.count(c)
	}
	if !all {
		r.Logger.Info("changes of in-sync replicas were not accepted", "partitions", len(changes),
			"error", err)
	}
	return all
}

// maxLogged is how many proposals of one request have a line each in the log. After a broker's return there are
// thousands.
const maxLogged = 10

func (r *Replication) log(changes []replica.Change) {
	for i := range changes[:min(len(changes), maxLogged)] {
		c := &changes[i]
		r.Logger.Info("in-sync replicas are to change", "topic", c.Feed.Partition.Topic,
			"partition", c.Feed.Partition.Index, "from", c.Before, "to", c.ISR, "epoch", c.Epoch)
	}
	if more := len(changes) - maxLogged; more > 0 {
		r.Logger.Info("in-sync replicas of more partitions are to change", "partitions", more)
	}
}

func proposal(c *replica.Change) protocol.AlterPartitionRequestTopicData {
	p := protocol.AlterPartitionRequestPartitionData{
		PartitionIndex: c.Feed.Partition.Index, LeaderEpoch: int32(c.Epoch),
		PartitionEpoch: c.PartitionEpoch,
	}
	for i, id := range c.ISR {
		p.NewIsrWithEpochs = append(p.NewIsrWithEpochs, protocol.AlterPartitionRequestBrokerState{
			BrokerId: int32(id), BrokerEpoch: c.BrokerEpochs[i],
		})
	}
	return protocol.AlterPartitionRequestTopicData{
		TopicId:    c.Feed.Partition.TopicID,
		Partitions: []protocol.AlterPartitionRequestPartitionData{p},
	}
}

// count counts an accepted change.
func (r *Replication) count(c *replica.Change) {
	switch {
	case len(c.ISR) > len(c.Before):
		r.Expands.Add(1)
	case len(c.ISR) < len(c.Before):
		r.Shrinks.Add(1)
	}
}

// outcomeIn is what an answer says of a proposal: answers are in the order of the request.
func outcomeIn(resp *protocol.AlterPartitionResponse, at int) isr.Outcome {
	switch {
	case at >= len(resp.Topics) || len(resp.Topics[at].Partitions) != 1:
		return isr.Unknown
	case resp.Topics[at].Partitions[0].ErrorCode == 0:
		return isr.Accepted
	}
	return outcomeOf(protocol.Error(resp.Topics[at].Partitions[0].ErrorCode))
}

// outcomeOf is what an error says of a proposal.
func outcomeOf(err error) isr.Outcome {
	if errors.Is(err, rpc.ErrUnreachable) {
		return isr.Refused
	}
	return isr.OutcomeOf(err)
}
