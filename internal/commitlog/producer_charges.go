package commitlog

import (
	"slices"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/tenant"
)

// producerCost estimates the memory of one producer or verification in one log, in bytes.
const producerCost = 256

// errTooManyProducers must be retried, because grants arrive and producers expire. librdkafka and Sarama would not retry
// THROTTLING_QUOTA_EXCEEDED, the error of KIP-936 (decision 0021).
var errTooManyProducers = protocol.Reject(protocol.ErrNotEnoughReplicas,
	"A new producer would exceed the principal's share of client.state.max.bytes.")

// producerCharges records who is charged for a log's producers and verifications. A client can use any producer ID, so
// without charges it could add state with every batch. Log.mu guards it.
//
// Only the leader knows who wrote a batch. Owner.Account is charged for the other producers: those that were replicated,
// or rebuilt after a truncation or a restart.
type producerCharges struct {
	byWriter  map[*tenant.Account]int // entries for which each tenant is charged
	followers []int32                 // the brokers for which the entries of byWriter count as replicated
	known     int                     // the sum of byWriter
	unknown   int                     // producers for which Owner.Account is charged
}

// reserveProducerLocked charges a tenant for one entry of the log's producer state, if this broker and the followers have
// room for it. It fails with NOT_ENOUGH_REPLICAS.
//
// A marker removes a verification that was never used. Their charges are released here once they outnumber the
// entries, which takes constant time on average.
func (l *Log) reserveProducerLocked(writer *tenant.Account) error {
	if writer == nil {
		return nil
	}
	c := &l.producerCharges
	if c.byWriter[writer] > 2*(len(l.producers.byID)+len(l.producers.verifying)) {
		l.settleProducersLocked()
	}
	if list := l.watch.owner.Followers; list != nil {
		c.setFollowers(list())
	}
	if writer.ReserveReplicated(producerCost, c.followers) != nil {
		return errTooManyProducers
	}
	if c.byWriter == nil {
		c.byWriter = make(map[*tenant.Account]int)
	}
	c.byWriter[writer]++
	c.known++
	return nil
}

// setFollowers moves the replicated state of the writers after a reassignment.
func (c *producerCharges) setFollowers(followers []int32) {
	if slices.Equal(c.followers, followers) {
		return
	}
	for writer, charged := range c.byWriter {
		writer.MoveReplicated(int64(charged)*producerCost, c.followers, followers)
	}
	c.followers = followers
}

// settleProducersLocked updates the charges after entries have been removed or rebuilt, or the log has gone offline.
func (l *Log) settleProducersLocked() {
	c := &l.producerCharges
	var held map[*tenant.Account]int
	if l.err == nil && c.known > 0 {
		held = l.producers.countByWriter()
	}
	for writer, charged := range c.byWriter {
		released := max(charged-held[writer], 0)
		writer.ReleaseReplicated(int64(released)*producerCost, c.followers)
		c.known -= released
		c.byWriter[writer] -= released
		if released == charged {
			delete(c.byWriter, writer)
		}
	}
	l.chargeUnknownProducersLocked()
}

// countByWriter returns the number of producers and verifications of each tenant.
func (s *producerState) countByWriter() map[*tenant.Account]int {
	held := make(map[*tenant.Account]int)
	for _, p := range s.byID {
		held[p.writer]++
	}
	for _, v := range s.verifying {
		held[v.writer]++
	}
	return held
}

// chargeUnknownProducersLocked charges Owner.Account for the producers that no writer is charged for. It takes constant
// time.
func (l *Log) chargeUnknownProducersLocked() {
	c := &l.producerCharges
	unknown := 0
	if l.err == nil {
		unknown = max(len(l.producers.byID)-c.known, 0)
	}
	if unknown != c.unknown {
		l.watch.owner.Account.Charge(int64(unknown-c.unknown) * producerCost)
		c.unknown = unknown
	}
}

// writeChargedLocked is like writeLocked, but first charges writer if the batch is from a new producer. A client's append
// has one batch.
func (p *appender) writeChargedLocked(l *Log, buf []byte, a *Appended, writer *tenant.Account) error {
	b := p.batches[0]
	if writer == nil || !b.HasProducerID() || l.producers.hasWritten(b.ProducerID()) {
		return p.writeLocked(l, buf, a)
	}
	id := b.ProducerID()
	if b.IsTransactional() && l.producers.verifying[id].writer != nil { // the verification's charge passes to the producer
		return p.writeLocked(l, buf, a)
	}
	if err := l.reserveProducerLocked(writer); err != nil {
		return err
	}
	err := p.writeLocked(l, buf, a)
	if l.producers.hasWritten(id) {
		l.producers.find(id).writer = writer
	}
	return err // after a failure, settleProducersLocked releases the charge
}
