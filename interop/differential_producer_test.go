//go:build differential

package interop

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/interop/wire"
)

// producer is a runner's state for one transactional producer. With transaction version 2 (KIP-890), producing adds
// partitions implicitly, and each transaction gets a new epoch.
type producer struct {
	p        *runner
	txn      string
	v2       bool
	id       int64
	epoch    int16
	sequence int32
	timeout  int32 // ms
}

func (p *runner) newProducer(txn string) *producer {
	return &producer{
		p: p, txn: p.scoped(txn), v2: p.rnd.IntN(2) == 0, id: -1, epoch: -1,
		timeout: 60_000,
	}
}

// initRequest builds the producer's InitProducerId request.
func (x *producer) initRequest() *kmsg.InitProducerIDRequest {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMillis = &x.txn, x.timeout
	req.ProducerID, req.ProducerEpoch = -1, -1
	return anyVersion(x.p, req)
}

func (x *producer) init() *kmsg.InitProducerIDResponse {
	resp := request[*kmsg.InitProducerIDResponse](x.p, x.initRequest())
	if resp.ErrorCode == 0 {
		x.id, x.epoch, x.sequence = resp.ProducerID, resp.ProducerEpoch, 0
	}
	return resp
}

// versionFor sets req to a random version: at least from for transaction version 2, and below from otherwise.
func versionFor[R kmsg.Request](x *producer, req R, from int16) R {
	if x.v2 {
		return withVersion(x.p, req, from, 1000)
	}
	return withVersion(x.p, req, 0, from-1)
}

// addPartitionsRequest builds the client form of AddPartitionsToTxn, up to version 3.
func (x *producer) addPartitionsRequest(topic string, partitions ...int32) *kmsg.AddPartitionsToTxnRequest {
	req := kmsg.NewPtrAddPartitionsToTxnRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch = x.txn, x.id, x.epoch
	t := kmsg.NewAddPartitionsToTxnRequestTopic()
	t.Topic, t.Partitions = topic, partitions
	req.Topics = append(req.Topics, t)
	return withVersion(x.p, req, 0, 3)
}

// begin adds the scenario's partition to the transaction, unless producing does so implicitly.
func (x *producer) begin() {
	if !x.v2 {
		x.p.send(x.addPartitionsRequest(x.p.topic, x.p.partition))
	}
}

// batch builds the producer's next batch of n records.
func (x *producer) batch(n int) *wire.Batch {
	b := wire.Values(0, batchTime)
	for i := range n {
		r := kmsg.NewRecord()
		r.Value = []byte{byte('a' + i)}
		b.Records = append(b.Records, r)
	}
	b.ProducerID, b.ProducerEpoch, b.FirstSequence, b.Attributes = x.id, x.epoch, x.sequence, 0x10
	return b
}

// produceRequest builds a transactional Produce request for the scenario's partition.
func (x *producer) produceRequest(b *wire.Batch) *kmsg.ProduceRequest {
	req := wire.ProduceRequest(9, -1, x.p.topic, x.p.partition, b.Encode())
	req.TransactionID = &x.txn
	req.Topics[0].TopicID = x.p.topicID(x.p.topic)
	return versionFor(x, req, 12)
}

// produce produces the next n records.
func (x *producer) produce(n int) {
	resp := request[*kmsg.ProduceResponse](x.p, x.produceRequest(x.batch(n)))
	if len(resp.Topics) == 1 && resp.Topics[0].Partitions[0].ErrorCode == 0 {
		x.sequence += int32(n)
	}
}

func (x *producer) endTxnRequest(commit bool) *kmsg.EndTxnRequest {
	req := kmsg.NewPtrEndTxnRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Commit = x.txn, x.id, x.epoch,
		commit
	return versionFor(x, req, 5)
}

// end commits or aborts the transaction, and adopts the new epoch that transaction version 2 returns.
func (x *producer) end(commit bool) *kmsg.EndTxnResponse {
	resp := request[*kmsg.EndTxnResponse](x.p, x.endTxnRequest(commit))
	if resp.ErrorCode == 0 && resp.Version >= 5 && resp.ProducerID >= 0 {
		x.id, x.epoch, x.sequence = resp.ProducerID, resp.ProducerEpoch, 0
	}
	return resp
}

// awaitEndAndRead waits until the coordinator has written all markers, and reads the partition.
func (x *producer) awaitEndAndRead() {
	x.awaitMarkers()
	x.p.readPartition()
}

// awaitMarkers waits until the producer's transaction is no longer in a Prepare state.
func (x *producer) awaitMarkers() { x.p.send(x.p.describeTransactionsRequest(x.txn)) }

func (x *producer) addOffsetsRequest(group string) *kmsg.AddOffsetsToTxnRequest {
	req := kmsg.NewPtrAddOffsetsToTxnRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Group = x.txn, x.id, x.epoch, group
	return withVersion(x.p, req, 0, 4)
}

// txnOffsetCommitRequest builds a TxnOffsetCommit request for one offset.
func (x *producer) txnOffsetCommitRequest(group, topic string, partition int32,
	offset int64,
) *kmsg.TxnOffsetCommitRequest {
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.TransactionalID, req.Group, req.ProducerID, req.ProducerEpoch = x.txn, group, x.id, x.epoch
	req.Generation = -1
	t := kmsg.NewTxnOffsetCommitRequestTopic()
	t.Topic, t.TopicID = topic, x.p.topicID(topic)
	op := kmsg.NewTxnOffsetCommitRequestTopicPartition()
	op.Partition, op.Offset, op.LeaderEpoch = partition, offset, oneOf[int32](x.p, -1, 2)
	op.Metadata = oneOf(x.p, nil, kmsg.StringPtr("in a transaction"))
	t.Partitions = append(t.Partitions, op)
	req.Topics = append(req.Topics, t)
	return versionFor(x, req, 5)
}

// commitOffset commits an offset within the transaction. It first adds the group, unless the commit does so
// implicitly.
func (x *producer) commitOffset(group, topic string, partition int32, offset int64) {
	if !x.v2 {
		x.p.send(x.addOffsetsRequest(group))
	}
	x.p.send(x.txnOffsetCommitRequest(group, topic, partition, offset))
}

func (p *runner) describeTransactionsRequest(names ...string) *kmsg.DescribeTransactionsRequest {
	req := kmsg.NewPtrDescribeTransactionsRequest()
	req.TransactionalIDs = names
	return anyVersion(p, req)
}

func (p *runner) listTransactionsRequest(states []string, ids []int64) *kmsg.ListTransactionsRequest {
	req := kmsg.NewPtrListTransactionsRequest()
	req.StateFilters, req.ProducerIDFilters, req.DurationFilterMillis = states, ids, -1
	return anyVersion(p, req)
}

// fetchRequest builds a Fetch for the scenario's partition from offset 0.
func (p *runner) fetchRequest(isolation int8) *kmsg.FetchRequest {
	req := wire.FetchRequest(11, p.topic, map[int32]int64{p.partition: 0}, 0, 1, 1<<20)
	req.IsolationLevel = isolation
	return withVersion(p, req, 4, 12)
}

func (p *runner) describeProducersRequest(topic string,
	partitions ...int32,
) *kmsg.DescribeProducersRequest {
	req := kmsg.NewPtrDescribeProducersRequest()
	t := kmsg.NewDescribeProducersRequestTopic()
	t.Topic, t.Partitions = topic, partitions
	req.Topics = append(req.Topics, t)
	return anyVersion(p, req)
}

// readPartition reads the scenario's partition: its records at both isolation levels, its last stable offset and its
// producers.
func (p *runner) readPartition() {
	p.send(p.fetchRequest(0))
	p.send(p.fetchRequest(1))
	req := kmsg.NewPtrListOffsetsRequest()
	req.ReplicaID, req.IsolationLevel = -1, 1
	t := kmsg.NewListOffsetsRequestTopic()
	t.Topic = p.topic
	part := kmsg.NewListOffsetsRequestTopicPartition()
	part.Partition, part.Timestamp, part.CurrentLeaderEpoch = p.partition, -1, -1
	t.Partitions = append(t.Partitions, part)
	req.Topics = append(req.Topics, t)
	p.send(withVersion(p, req, 2, 10))
	p.send(p.describeProducersRequest(p.topic, p.partition))
}
