package sharepartition

import (
	"context"

	"github.com/travisjeffery/jocko/internal/tenant"
)

// Estimates of a share partition's memory, in bytes.
const (
	loadedPartitionCost = 768
	spanCost            = 64
	changeCost          = 24
	taskCost            = 8 << 10 // a goroutine and its request
)

// estimateMemoryLocked returns the bytes that the partition needs now. Its tasks keep it in memory after it has closed.
func (p *partition) estimateMemoryLocked() int64 {
	if p.closed != nil && p.tasks == 0 {
		return 0
	}
	n := loadedPartitionCost + len(p.key.Group) + p.tasks*taskCost + p.deadLetterBytes
	if p.window != nil {
		n += cap(p.window.spans)*spanCost + cap(p.window.changes)*changeCost
	}
	return int64(n)
}

// chargeLocked sets the owner's charge to the partition's size. If that exceeds the owner's headroom, it changes nothing
// and fails with UNKNOWN_SERVER_ERROR and the reason. Unlike POLICY_VIOLATION, Kafka's share consumer retries that.
func (p *partition) chargeLocked() error {
	if err := p.owner.CheckHeadroom(p.estimateMemoryLocked() - p.charged); err != nil {
		return clientError(err)
	}
	p.updateChargeLocked()
	return nil
}

// updateChargeLocked is like chargeLocked for a change that cannot be rejected.
func (p *partition) updateChargeLocked() {
	size := p.estimateMemoryLocked()
	p.owner.Charge(size - p.charged)
	p.charged = size
}

// chargeOrCloseLocked discards the partition if chargeLocked fails, and returns why it is closed, or nil. As after a
// change of leader, the records whose acknowledgements were not written are delivered again.
func (p *partition) chargeOrCloseLocked() error {
	if p.closed != nil {
		return p.closed
	}
	if err := p.chargeLocked(); err != nil {
		p.closeLocked(err)
	}
	return p.closed
}

// ownerContext returns the context for the writes that the partition's owner is charged for.
func (p *partition) ownerContext() context.Context { return tenant.NewContext(p.manager.ctx, p.owner) }
