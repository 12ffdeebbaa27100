//go:build differential

package interop

import (
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/interop/wire"
)

// txnInvalidPartitions adds nonexistent partitions, and adds partitions for unknown producers.
func txnInvalidPartitions(p *runner) {
	x := p.newProducer("t")
	p.send(x.addPartitionsRequest(p.topic, p.partition))
	x.init()
	p.send(x.addPartitionsRequest("missing", 0))
	p.send(x.addPartitionsRequest(p.topic, p.partition, 30_000, -1))
	p.send(x.addPartitionsRequest("", 0))
	p.send(x.addPartitionsRequest(p.topic))
	req := x.addPartitionsRequest(p.topic, p.partition)
	req.Topics = nil
	p.send(req)
	p.send(x.addPartitionsRequest(p.topic, p.partition, p.partition))
	p.send(x.addPartitionsRequest("__consumer_offsets", 0))
	p.send(x.addPartitionsRequest("__transaction_state", 0))
	other := *x
	other.txn = oneOf(p, p.scoped("none"), "")
	p.send(other.addPartitionsRequest(p.topic, p.partition))
	other = *x
	other.id += oneOf[int64](p, 1, -1<<40)
	p.send(other.addPartitionsRequest(p.topic, p.partition))
	p.send(p.describeTransactionsRequest(x.txn, p.scoped("none"), ""))
	p.send(p.describeTransactionsRequest())
	x.end(p.rnd.IntN(2) == 0)
	x.awaitEndAndRead()
}

// batchedAddPartitionsRequest builds the inter-broker form of AddPartitionsToTxn, from version 4 on.
func (p *runner) batchedAddPartitionsRequest(verify bool, producers ...*producer) *kmsg.AddPartitionsToTxnRequest {
	req := kmsg.NewPtrAddPartitionsToTxnRequest()
	for _, x := range producers {
		t := kmsg.NewAddPartitionsToTxnRequestTransaction()
		t.TransactionalID, t.ProducerID, t.ProducerEpoch, t.VerifyOnly = x.txn, x.id, x.epoch,
			verify
		topic := kmsg.NewAddPartitionsToTxnRequestTransactionTopic()
		topic.Topic, topic.Partitions = p.topic, []int32{p.partition}
		t.Topics = append(t.Topics, topic)
		req.Transactions = append(req.Transactions, t)
	}
	return withVersion(p, req, 4, 5)
}

// txnBatched adds and verifies partitions of several transactions in one request.
func txnBatched(p *runner) {
	x, y, none := p.newProducer("t"), p.newProducer("y"), p.newProducer("none")
	x.init()
	y.init()
	p.send(p.batchedAddPartitionsRequest(true, x, y, none))
	p.send(p.batchedAddPartitionsRequest(false, x))
	p.send(p.batchedAddPartitionsRequest(true, x, y))
	stale := *y
	stale.epoch--
	p.send(p.batchedAddPartitionsRequest(oneOf(p, true, false), &stale, none))
	odd := p.batchedAddPartitionsRequest(false, x)
	odd.Transactions[0].Topics[0].Topic = oneOf(p, "missing", "")
	p.send(odd)
	p.send(p.batchedAddPartitionsRequest(p.rnd.IntN(2) == 0))
	p.send(p.describeTransactionsRequest(x.txn, y.txn))
	x.end(true)
	x.awaitMarkers()
	p.send(p.batchedAddPartitionsRequest(true, x))
	x.awaitEndAndRead()
}

// txnInvalidProduce produces batches that do not match the transaction they name.
func txnInvalidProduce(p *runner) {
	x, y := p.newProducer("t"), p.newProducer("y")
	x.init()
	y.init()
	p.send(x.produceRequest(x.batch(1))) // with transaction version 1, the partition has not been added yet
	x.begin()
	for range 5 {
		b := x.batch(1)
		b.FirstSequence = 0
		req := x.produceRequest(b)
		switch p.rnd.IntN(7) {
		case 0:
			b.Attributes = 0
			req.Topics[0].Partitions[0].Records = b.Encode()
		case 1:
			req.TransactionID = nil
		case 2:
			req.TransactionID = oneOf(p, &y.txn, kmsg.StringPtr(p.scoped("none")), kmsg.StringPtr(""))
		case 3:
			b.ProducerID = oneOf(p, y.id, -1, 1<<41)
			req.Topics[0].Partitions[0].Records = b.Encode()
		case 4:
			b.ProducerEpoch += oneOf[int16](p, 1, -1, 100)
			req.Topics[0].Partitions[0].Records = b.Encode()
		case 5:
			b.FirstSequence = oneOf[int32](p, 1, 7, -1)
			req.Topics[0].Partitions[0].Records = b.Encode()
		default:
			req.Acks = 1
		}
		p.send(req)
	}
	p.send(p.describeTransactionsRequest(x.txn, y.txn))
	x.end(p.rnd.IntN(2) == 0)
	x.awaitEndAndRead()
}

// txnSequences repeats and skips batches, within a transaction and after it.
func txnSequences(p *runner) {
	x := p.newProducer("t")
	x.init()
	x.begin()
	x.produce(2)
	first := *x
	first.sequence = 0
	p.send(x.produceRequest(first.batch(2))) // a duplicate
	x.produce(1)
	gap := *x
	gap.sequence += 5
	p.send(x.produceRequest(gap.batch(1)))
	x.end(true)
	x.awaitMarkers()
	p.send(first.produceRequest(first.batch(2)))
	x.begin()
	skip := *x
	skip.sequence += 3
	p.send(x.produceRequest(skip.batch(1)))
	x.produce(1)
	plain := wire.Values(0, batchTime, []byte("beside"))
	p.send(withVersion(p, wire.ProduceRequest(9, -1, p.topic, p.partition, plain.Encode()), 3, 12))
	p.readPartition()
	x.end(false)
	x.awaitEndAndRead()
}

// writeMarkerRequest builds a WriteTxnMarkers request for the producer on the scenario's partition.
func (x *producer) writeMarkerRequest(commit bool) *kmsg.WriteTxnMarkersRequest {
	req := kmsg.NewPtrWriteTxnMarkersRequest()
	m := kmsg.NewWriteTxnMarkersRequestMarker()
	m.ProducerID, m.ProducerEpoch, m.Committed = x.id, x.epoch, commit
	t := kmsg.NewWriteTxnMarkersRequestMarkerTopic()
	t.Topic, t.Partitions = x.p.topic, []int32{x.p.partition}
	m.Topics = append(m.Topics, t)
	if x.v2 {
		m.TransactionVersion = 2
	}
	req.Markers = append(req.Markers, m)
	return anyVersion(x.p, req)
}

// txnMarkers writes markers without the coordinator, as "kafka-transactions abort" does.
func txnMarkers(p *runner) {
	x := p.newProducer("t")
	x.init()
	x.begin()
	x.produce(1)
	mutations := []func(m *kmsg.WriteTxnMarkersRequestMarker){
		func(m *kmsg.WriteTxnMarkersRequestMarker) { m.Topics[0].Topic = oneOf(p, "missing", "") },
		func(m *kmsg.WriteTxnMarkersRequestMarker) { m.Topics[0].Partitions = []int32{30_000, -1} },
		func(m *kmsg.WriteTxnMarkersRequestMarker) { m.ProducerEpoch-- },
		func(m *kmsg.WriteTxnMarkersRequestMarker) { m.ProducerID = 1 << 41 },
		func(m *kmsg.WriteTxnMarkersRequestMarker) { m.CoordinatorEpoch = -5 },
		func(m *kmsg.WriteTxnMarkersRequestMarker) { m.Topics = nil },
		func(m *kmsg.WriteTxnMarkersRequestMarker) {
			m.TransactionVersion = oneOf[int8](p, 1, 5,
				-1)
		},
	}
	for range 4 {
		req := x.writeMarkerRequest(false)
		mutations[p.rnd.IntN(len(mutations))](&req.Markers[0])
		p.send(req)
		p.send(p.describeProducersRequest(p.topic, p.partition))
	}
	p.send(x.writeMarkerRequest(false))
	p.readPartition()
	p.send(x.writeMarkerRequest(true))
	x.produce(1)
	p.send(p.describeTransactionsRequest(x.txn))
	x.end(true)
	x.awaitEndAndRead()
	p.send(p.describeProducersRequest("missing", 0))
	p.send(p.describeProducersRequest(p.topic, 30_000, -1))
	none := x.writeMarkerRequest(true)
	none.Markers = nil
	p.send(none)
}

// txnList lists transactions in several states by every filter.
func txnList(p *runner) {
	x, y, z := p.newProducer("open"), p.newProducer("done"), p.newProducer("empty")
	for _, one := range []*producer{x, y, z} {
		one.init()
	}
	id := y.id
	x.begin()
	x.produce(1)
	p.send(y.addPartitionsRequest(p.topic, p.partition))
	y.end(true)
	y.awaitMarkers()
	for _, states := range [][]string{
		nil,
		{"Ongoing"},
		{"Empty", "CompleteCommit"},
		{"ongoing"},
		{"nonsense"},
		{""},
		{"Dead", "PrepareAbort"},
	} {
		p.send(p.listTransactionsRequest(states, nil))
	}
	for _, ids := range [][]int64{{x.id}, {id, z.id}, {1 << 41}, {-1}} {
		p.send(p.listTransactionsRequest(nil, ids))
	}
	sleep(5 * time.Millisecond) // makes the latest transaction older than 1 ms even on the faster broker
	for _, duration := range []int64{0, 1, 1_000_000, -2} {
		req := p.listTransactionsRequest(nil, nil)
		req.DurationFilterMillis = duration
		p.send(withVersion(p, req, 1, 2))
	}
	for _, pattern := range []string{
		p.scoped("open"), ".*open", p.scoped("") + ".*", "", "(",
		strings.Repeat("(a+)+", 3),
	} {
		req := p.listTransactionsRequest(nil, nil)
		req.TransactionalIDPattern = &pattern
		p.send(withVersion(p, req, 2, 2))
	}
	p.send(p.describeTransactionsRequest(x.txn, y.txn, z.txn))
}
