package replica

import (
	"time"

	"github.com/travisjeffery/jocko/internal/partition/replica/isr"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// leader is the role of the replica that clients write to and read from. Guarded by Partition.mu.
type leader struct {
	isr.Leader
	rules isr.Rules // for this partition
	// waits holds the pending commits and leadership checks that callers will await.
	waits []*wait
	// confirmed is the latest round that all possible successors have acknowledged.
	confirmed isr.Round
	// hasAbortedLost is set once abortLostTransactionsLocked has succeeded in this epoch.
	hasAbortedLost bool
}

func (*leader) clientError() error { return nil }

// beginLeadershipLocked starts a leader epoch.
func (p *Partition) beginLeadershipLocked(l *leader) {
	p.leaderships.Add(1)
	l.Begin(&p.state, p.log, time.Now())
	_ = p.abortLostTransactionsLocked(l, 0) // After an error, the next append tries again.
	p.advanceHighWatermarkLocked(l)
}

// LeadershipCount returns how often this replica has become the leader. After a salvage or a reload of its log, it does so
// again in the same leader epoch, without its followers' positions.
func (p *Partition) LeadershipCount() uint32 { return p.leaderships.Load() }

// endLeadershipLocked ends a leader epoch. Records below the high watermark stay committed; all other pending
// appends fail.
func (p *Partition) endLeadershipLocked(epoch record.LeaderEpoch, l *leader) {
	hw := p.highWatermarkLocked()
	if len(p.endedEpochs) == maxEndedEpochs {
		p.endedEpochs = append(p.endedEpochs[:0], p.endedEpochs[1:]...)
	}
	p.endedEpochs = append(p.endedEpochs, endedEpoch{epoch: epoch, highWatermark: hw})
	l.endWaits(hw)
}

// advanceHighWatermarkLocked advances the high watermark as far as the maximal ISR allows and wakes the requests
// waiting for it.
func (p *Partition) advanceHighWatermarkLocked(l *leader) {
	if l.AdvanceHighWatermark(&p.state, p.log, p.acknowledgedEndLocked(), p.minISRLocked(), &l.rules) {
		l.completeWaits(p.log.HighWatermark())
		p.markWatchesLocked()
	}
	p.confirmLocked(l)
}

// acknowledgedEndLocked returns the end offset that this replica acknowledges. In durable mode (decision 0008) it
// is the flushed offset, so that records that a power failure could lose are neither acknowledged nor read.
func (p *Partition) acknowledgedEndLocked() record.Offset {
	if p.config.Load().log.Durable() {
		return p.log.FlushedOffset()
	}
	return p.log.End()
}

// minISRLocked returns the partition's effective min.insync.replicas.
func (p *Partition) minISRLocked() int { return p.config.Load().minISR(p.state.Settled) }
