package broker

import (
	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/testing/fault"
)

// injectFault matches a partition of a request against the fault rules, and returns the error with which it must fail, if
// any. It is inlined, so that a broker without rules only tests a pointer.
func (b *Broker) injectFault(rq *Request, topic topicKey, partition int32) error {
	if b.FaultRules == nil {
		return nil
	}
	return b.matchFault(rq, topic, partition)
}

func (b *Broker) matchFault(rq *Request, topic topicKey, partition int32) error {
	// The last fetch of a consumer that has gone must not use up a rule.
	hasGone := rq.Header.Key == protocol.Fetch && rq.Conn.Context().Err() != nil
	if hasGone || !rq.isFromTestedClient() {
		return nil
	}
	target := fault.Target{
		Broker: b.Store.Self(), API: rq.Header.Key, ClientID: rq.ClientID(), Topic: rq.resolveTopicName(topic), Partition: partition,
	}
	return b.FaultRules.Match(target, &rq.faults)
}

// markFaults matches all partitions of the session, because a poll reads only those that have changed.
func (f *fetch) markFaults() {
	for key, t := range f.session.topics {
		for index, p := range t.partitions {
			if f.b.matchFault(f.rq, key, index) != nil {
				p.watch.Mark()
			}
		}
	}
}

// maxLoggedHits keeps a client's retries from displacing the rest of a test's log.
const maxLoggedHits = 5

// finishFaults delays or drops a response that is about to be sent.
func (b *Broker) finishFaults(rq *Request) {
	for _, rule := range rq.faults {
		if rule.Hits() < maxLoggedHits {
			b.Logger.Info("request matched a fault rule", "rule", rule.ID, "client_id", rq.ClientID())
		}
	}
	rq.Conn.EndTurn()
	drop := rq.faults.Finish(rq.Conn.Context(), rq.Conn.Stopping())
	rq.faults = nil
	if drop {
		rq.Conn.Close(metrics.ClosedByHandler)
	}
}
