package replica

import (
	"github.com/travisjeffery/jocko/internal/commitlog"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/record"
	"github.com/travisjeffery/jocko/internal/replica/isr"
)

// Stats is what metrics tell of a replica.
type Stats struct {
	Leader        metadata.BrokerID // -1: there is none
	Leading       bool              // this replica leads, and its log can be used
	Offline       bool              // its log can't be used
	Replicas      int               // beside those that are being added
	InSync        isr.InSync
	MinISR        int // in-sync replicas that acks=all needs
	HighWatermark record.Offset
	Waiting       int            // produce requests that wait for the high watermark
	Lag           int64          // committed records that this replica lacks, as a follower
	Log           *commitlog.Log // nil while the partition has none
}

// Stats describes the replica. It waits for a write in hand.
func (p *Partition) Stats() Stats {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := Stats{
		Leader: p.state.Leader, Replicas: p.state.Settled, InSync: p.state.InSync, MinISR: p.minISRLocked(),
		HighWatermark: p.highWatermarkLocked(), Log: p.log,
	}
	switch r := p.role.(type) {
	case *leader:
		s.Leading, s.Waiting = true, len(r.waits)
	case *follower:
		s.Lag = int64(max(r.ahead-p.log.End(), 0))
	case *offline:
		s.Offline = true
	}
	if p.log == nil || p.log.Err() != nil {
		s.Leading, s.Offline = false, true
	}
	return s
}
