//go:build differential

package interop

import (
	"github.com/twmb/franz-go/pkg/kmsg"
)

// transactionScenarios cover transactional producers and their coordinator.
var transactionScenarios = []scenario{
	{"txn-life", txnLifecycle},
	{"txn-orders", txnRandomOrder},
	{"txn-retries", txnRetries},
	{"txn-fenced", txnFenced},
	{"txn-init", txnInit},
	{"txn-recovers", txnRecovers},
	{"txn-timeout", txnTimeout},
	{"txn-offsets", txnOffsets},
	{"txn-members", txnMembers},
	{"txn-pending", txnPending},
	{"txn-odd-partitions", txnInvalidPartitions},
	{"txn-batched", txnBatched},
	{"txn-odd-produce", txnInvalidProduce},
	{"txn-sequences", txnSequences},
	{"txn-markers", txnMarkers},
	{"txn-list", txnList},
	{"txn-switch", txnSwitch},
}

// txnLifecycle commits and aborts transactions in sequence.
func txnLifecycle(p *runner) {
	x := p.newProducer("t")
	x.init()
	for i := range 3 {
		x.begin()
		x.produce(1 + i)
		x.produce(1)
		if i == 0 {
			p.send(p.describeTransactionsRequest(x.txn))
			p.readPartition()
		}
		x.end(p.rnd.IntN(2) == 0)
		x.awaitMarkers()
	}
	p.readPartition()
	p.send(p.listTransactionsRequest(nil, nil))
}

// txnRandomOrder sends the requests of a transaction in random order.
func txnRandomOrder(p *runner) {
	x := p.newProducer("t")
	if p.rnd.IntN(4) > 0 {
		x.init()
	}
	for range 14 {
		switch p.rnd.IntN(9) {
		case 0:
			x.init()
		case 1, 2:
			x.begin()
		case 3, 4:
			x.produce(2)
		case 5:
			p.send(x.addOffsetsRequest(p.scoped("g")))
		case 6:
			p.send(x.txnOffsetCommitRequest(p.scoped("g"), "alpha", 0, 3))
		default:
			x.end(p.rnd.IntN(2) == 0)
			x.awaitMarkers()
		}
	}
	x.awaitEndAndRead()
	p.send(p.offsetFetchRequest(p.scoped("g"), false, "alpha"))
}

// txnRetries retries EndTxn with the old and the new epoch, and with the same and the opposite result.
func txnRetries(p *runner) {
	x := p.newProducer("t")
	x.init()
	for range 2 {
		x.begin()
		x.produce(1)
		before := *x
		commit := p.rnd.IntN(2) == 0
		x.end(commit)
		x.awaitMarkers()
		p.send(before.endTxnRequest(commit))
		p.send(before.endTxnRequest(!commit))
		p.send(x.endTxnRequest(commit))
		x.awaitMarkers()
		p.send(before.produceRequest(before.batch(1)))
		x.awaitMarkers()
	}
	x.init()
	p.send(x.endTxnRequest(true))
	p.send(x.endTxnRequest(false))
	x.awaitEndAndRead()
}

// txnFenced keeps using an old epoch after another producer has initialized the transactional ID.
func txnFenced(p *runner) {
	x := p.newProducer("t")
	x.init()
	old := *x
	if p.rnd.IntN(2) == 0 {
		x.begin()
		x.produce(1)
		old = *x
	}
	x.init() // aborts the open transaction
	for range 6 {
		wrong := old
		wrong.epoch += oneOf[int16](p, 0, 0, 5, -10)
		if p.rnd.IntN(5) == 0 {
			wrong.id++
		}
		switch p.rnd.IntN(6) {
		case 0:
			p.send(wrong.addPartitionsRequest(p.topic, p.partition))
		case 1:
			p.send(wrong.produceRequest(wrong.batch(1)))
		case 2:
			p.send(wrong.addOffsetsRequest(p.scoped("g")))
		case 3:
			p.send(wrong.txnOffsetCommitRequest(p.scoped("g"), "alpha", 0, 3))
		case 4:
			p.send(wrong.endTxnRequest(true))
		default:
			req := wrong.initRequest()
			req.ProducerID, req.ProducerEpoch = wrong.id, wrong.epoch
			p.send(withVersion(p, req, 3, 5))
		}
	}
	x.begin()
	x.produce(1)
	x.end(true)
	x.awaitEndAndRead()
}

// txnInit sends InitProducerId with unusual and invalid values.
func txnInit(p *runner) {
	for _, timeout := range []int32{0, -1, 1, 900_000, 900_001, 1<<31 - 1} {
		x := p.newProducer("t")
		x.timeout = timeout
		p.send(x.initRequest())
	}
	x := p.newProducer("u")
	for _, name := range []*string{nil, kmsg.StringPtr("")} {
		req := x.initRequest()
		req.TransactionalID = name
		p.send(req)
	}
	for range 5 {
		req := x.initRequest()
		req.ProducerID, req.ProducerEpoch = oneOf[int64](p, -1, 5, 1<<40, -2),
			oneOf[int16](p, -1, 0, 7, -2)
		req.TransactionalID = oneOf(p, nil, &x.txn)
		p.send(withVersion(p, req, 3, 5))
	}
	p.send(p.describeTransactionsRequest(p.scoped("t"), x.txn))
}

// txnRecovers bumps the epoch by sending InitProducerId with the current ID and epoch (KIP-360).
func txnRecovers(p *runner) {
	x := p.newProducer("t")
	x.init()
	bump := func(id int64, epoch int16) {
		req := x.initRequest()
		req.ProducerID, req.ProducerEpoch = id, epoch
		resp := request[*kmsg.InitProducerIDResponse](p, withVersion(p, req, 3, 5))
		if resp.ErrorCode == 0 {
			x.id, x.epoch, x.sequence = resp.ProducerID, resp.ProducerEpoch, 0
		}
	}
	old := *x
	bump(x.id, x.epoch)
	bump(old.id, old.epoch) // a retry
	bump(old.id, old.epoch-1)
	bump(x.id+1, x.epoch)
	bump(x.id, x.epoch+3)
	x.begin()
	x.produce(1)
	bump(x.id, x.epoch)
	x.awaitMarkers()
	x.begin()
	x.produce(1)
	x.end(true)
	x.awaitEndAndRead()
}

// txnTimeout lets the coordinator abort a transaction that takes too long.
func txnTimeout(p *runner) {
	x := p.newProducer("t")
	x.timeout = 300
	x.init()
	x.begin()
	x.produce(2)
	requestUntilReady(p, p.describeTransactionsRequest(x.txn), func(r *kmsg.DescribeTransactionsResponse) bool {
		return r.TransactionStates[0].State == "CompleteAbort"
	})
	x.produce(1)
	p.send(x.endTxnRequest(true))
	p.send(x.addOffsetsRequest(p.scoped("g")))
	x.timeout = 60_000
	x.init()
	x.begin()
	x.produce(1)
	x.end(true)
	x.awaitEndAndRead()
}

// txnOffsets commits offsets in transactions that are committed and aborted.
func txnOffsets(p *runner) {
	x, group := p.newProducer("t"), p.scoped("g")
	x.init()
	for i := range 2 {
		x.commitOffset(group, "alpha", 0, int64(10+i))
		x.commitOffset(group, "beta", 0, int64(20+i))
		p.send(p.offsetFetchRequest(group, false, "alpha"))
		if i == 0 {
			p.send(p.describeTransactionsRequest(x.txn))
		}
		x.end(p.rnd.IntN(2) == 0)
		x.awaitMarkers()
		p.send(p.offsetFetchRequest(group, true))
	}
	for range 3 {
		p.send(x.txnOffsetCommitRequest(oneOf(p, group, "", p.scoped("other")), oneOf(p, "alpha", "missing",
			""), oneOf[int32](p, 0, 9, -1), oneOf[int64](p, 1, -1, -5)))
	}
	long := x.txnOffsetCommitRequest(group, "alpha", 1, 5)
	long.Topics[0].Partitions[0].Metadata = kmsg.StringPtr(string(make([]byte, 5000)))
	p.send(long)
	unknown := *x
	unknown.txn = oneOf(p, p.scoped("none"), "")
	p.send(unknown.addOffsetsRequest(group))
	p.send(unknown.txnOffsetCommitRequest(group, "alpha", 0, 1))
	x.end(true)
	x.awaitMarkers()
	p.send(p.offsetFetchRequest(group, true))
	p.send(p.deleteGroupsRequest(group))
}

// txnMembers commits transactional offsets with valid and invalid member IDs and generations, for both group types.
func txnMembers(p *runner) {
	x := p.newProducer("t")
	x.init()
	m := p.newMember(p.scoped("classic"))
	m.joinAndSync()
	c := p.newConsumer(p.scoped("consumer"))
	c.join("alpha")
	c.ackAssignment()
	for i, as := range []struct {
		group, id  string
		generation int32
		instance   *string
	}{
		{m.group, m.id, m.generation, nil},
		{m.group, m.id, m.generation + 1, nil},
		{m.group, "nobody", m.generation, nil},
		{m.group, "", -1, nil},
		{m.group, m.id, -1, nil},
		{m.group, m.id, m.generation, kmsg.StringPtr("one")},
		{c.group, c.id, c.epoch, nil},
		{c.group, c.id, c.epoch + 1, nil},
		{c.group, c.id, c.epoch - 1, nil},
		{c.group, "nobody", c.epoch, nil},
		{c.group, "", -1, nil},
		{p.scoped("none"), "nobody", 3, nil},
	} {
		if !x.v2 {
			p.send(x.addOffsetsRequest(as.group))
		}
		req := x.txnOffsetCommitRequest(as.group, "alpha", 0, int64(i))
		req.MemberID, req.Generation, req.InstanceID = as.id, as.generation, as.instance
		p.send(req)
	}
	x.end(true)
	x.awaitMarkers()
	p.readGroup(m.group)
	p.readConsumerGroup(c.group)
}

// txnPending fetches and modifies offsets that have a pending transactional commit.
func txnPending(p *runner) {
	x, group := p.newProducer("t"), p.scoped("g")
	x.init()
	p.send(p.simpleCommitRequest(group, "alpha", 0, 1))
	x.commitOffset(group, "alpha", 0, 2)
	x.commitOffset(group, "alpha", 1, 3)
	p.send(withVersion(p, p.offsetFetchRequest(group, true, "alpha", "beta"), 7, 10))
	p.send(withVersion(p, p.offsetFetchRequest(group, true), 7, 10))
	p.send(p.offsetFetchRequest(group, false, "alpha"))
	p.send(p.offsetDeleteRequest(group, "alpha", 0))
	p.send(p.simpleCommitRequest(group, "alpha", 1, 9))
	p.send(p.deleteGroupsRequest(group))
	y := p.newProducer("y")
	y.init()
	y.commitOffset(group, "alpha", 1, 30)
	x.end(p.rnd.IntN(2) == 0)
	x.awaitMarkers()
	p.send(withVersion(p, p.offsetFetchRequest(group, true, "alpha"), 7, 10))
	y.end(true)
	y.awaitMarkers()
	p.send(withVersion(p, p.offsetFetchRequest(group, true, "alpha"), 7, 10))
	p.readGroup(group)
}

// txnSwitch switches the transaction version between transactions.
func txnSwitch(p *runner) {
	x := p.newProducer("t")
	x.init()
	for range 4 {
		x.begin()
		x.produce(1)
		x.commitOffset(p.scoped("g"), "alpha", 0, int64(x.epoch))
		if p.rnd.IntN(4) == 0 {
			x.v2 = !x.v2 // in the middle of a transaction
		}
		x.end(p.rnd.IntN(2) == 0)
		x.awaitMarkers()
		x.v2 = !x.v2
	}
	x.awaitEndAndRead()
	p.send(p.offsetFetchRequest(p.scoped("g"), true))
}
