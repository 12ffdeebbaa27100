package replica

import (
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/partition/replica/isr"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// Stats is a snapshot of a replica for metrics.
type Stats struct {
	Leader        metadata.BrokerID // -1 if there is no leader
	Leading       bool              // this replica leads and its log is usable
	Offline       bool              // the log is unusable
	Replicas      int               // excluding replicas being added by a reassignment
	ISRState      isr.ISRState
	MinISR        int // effective min.insync.replicas
	HighWatermark record.Offset
	Waiting       int            // produce requests waiting for the high watermark
	Lag           int64          // committed records that this follower has not fetched
	Log           *commitlog.Log // nil if the partition has no log
}

// Stats returns a snapshot of the replica. It blocks while a write is in progress.
func (p *Partition) Stats() Stats {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := Stats{
		Leader: p.state.Leader, Replicas: p.state.Settled, ISRState: p.state.ISRState, MinISR: p.minISRLocked(),
		HighWatermark: p.highWatermarkLocked(), Log: p.log,
	}
	switch r := p.role.(type) {
	case *leader:
		s.Leading = true
		s.Waiting = len(r.waits)
	case *follower:
		s.Lag = int64(max(r.leaderHighWatermark-p.log.End(), 0))
	case *offline:
		s.Offline = true
	}
	if p.log == nil || p.log.Err() != nil {
		s.Leading = false
		s.Offline = true
	}
	return s
}
