package replica

import (
	"time"

	"github.com/travisjeffery/jocko/internal/record"
	"github.com/travisjeffery/jocko/internal/replica/isr"
)

// leader is the role of the replica that clients write to and read from. Guarded by Partition.mu.
type leader struct {
	isr.Leader
	rules isr.Rules // for this partition
	// waits are the appends that aren't committed yet and that somebody will ask about.
	waits []*wait
	// confirmed is the latest round that all possible successors have acknowledged.
	confirmed isr.Round
}

func (*leader) refusal() error { return nil }

// beginLocked begins a leadership.
func (p *Partition) beginLocked(l *leader) {
	l.Begin(&p.state, p.log, time.Now())
	p.advanceLocked(l)
}

// endLocked ends a leadership. What the high watermark has passed was committed in its epoch and
// stays so; nothing else that was appended in it ever will be, as far as this replica can tell.
func (p *Partition) endLocked(epoch record.LeaderEpoch, l *leader) {
	hw := p.highWatermarkLocked()
	if len(p.ended) == keptEnds {
		p.ended = append(p.ended[:0], p.ended[1:]...)
	}
	p.ended = append(p.ended, endedEpoch{epoch: epoch, highWatermark: hw})
	l.end(hw)
}

// advanceLocked moves the high watermark as far as the replicas that count are, and wakes whoever
// waited for it.
func (p *Partition) advanceLocked(l *leader) {
	if l.Advance(&p.state, p.log, p.ownEndLocked(), p.minISRLocked(), &l.rules) {
		l.wake(p.log.HighWatermark())
		p.markLocked()
	}
	p.confirmLocked(l)
}

// ownEndLocked is the end offset with which this replica counts. In durable mode (flush.messages=1)
// it is what is flushed, so that nothing is acknowledged or read that a power cut may take back.
func (p *Partition) ownEndLocked() record.Offset {
	if p.config.Load().log.Durable() {
		return p.log.FlushedOffset()
	}
	return p.log.End()
}

// minISRLocked is the effective min.insync.replicas of the partition.
func (p *Partition) minISRLocked() int { return p.config.Load().minISR(p.state.Settled) }
