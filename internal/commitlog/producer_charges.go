package commitlog

import (
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/tenant"
)

// producerCost estimates the memory of one producer or verification in one log, in bytes.
const producerCost = 256

// errTooManyProducers is retriable, because producers expire. It is the error of KIP-936.
var errTooManyProducers = protocol.Reject(protocol.ErrThrottlingQuotaExceeded,
	"A new producer would exceed the principal's share of client.state.max.bytes.")

// producerCharges counts the producers and verifications for which each tenant is charged. A client can use any
// producer ID, so without them it could add state with every batch. Log.mu guards it.
//
// Only the leader knows the owners. The entries that a truncation or a restart rebuilds have none.
type producerCharges map[*tenant.Account]int

// reserveProducerLocked charges a tenant for one entry of the log's producer state. It fails with
// THROTTLING_QUOTA_EXCEEDED.
//
// A marker removes a verification that was never used. Their charges are released here once they outnumber the
// entries, which takes constant time on average.
func (l *Log) reserveProducerLocked(owner *tenant.Account) error {
	if owner == nil {
		return nil
	}
	c := &l.producerCharges
	if (*c)[owner] > 2*(len(l.producers.byID)+len(l.producers.verifying)) {
		c.settle(&l.producers)
	}
	if owner.Reserve(producerCost) != nil {
		return errTooManyProducers
	}
	if *c == nil {
		*c = make(producerCharges)
	}
	(*c)[owner]++
	return nil
}

// settle releases the charges for the entries that are no longer in s.
func (c producerCharges) settle(s *producerState) {
	if len(c) == 0 {
		return
	}
	held := make(map[*tenant.Account]int)
	for _, p := range s.byID {
		held[p.owner]++
	}
	for _, v := range s.verifying {
		held[v.owner]++
	}
	for owner, charged := range c {
		c[owner] = min(charged, held[owner])
		owner.Release(int64(charged-c[owner]) * producerCost)
		if c[owner] == 0 {
			delete(c, owner)
		}
	}
}

// writeChargedLocked is like writeLocked, but first charges owner if the batch is from a new producer. A client's append
// has one batch.
func (p *appender) writeChargedLocked(l *Log, buf []byte, a *Appended, owner *tenant.Account) error {
	b := p.batches[0]
	if owner == nil || !b.HasProducerID() || l.producers.hasWritten(b.ProducerID()) {
		return p.writeLocked(l, buf, a)
	}
	id := b.ProducerID()
	if b.IsTransactional() && l.producers.verifying[id].owner != nil { // the verification's charge passes to the producer
		return p.writeLocked(l, buf, a)
	}
	if err := l.reserveProducerLocked(owner); err != nil {
		return err
	}
	err := p.writeLocked(l, buf, a)
	if l.producers.hasWritten(id) {
		l.producers.find(id).owner = owner
	}
	return err // after a failure, settle releases the charge
}
