package broker

import (
	"context"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/coordinator/txn"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// AddPartitionsToTxn (key 24)
//
//   - Adds partitions to a transaction atomically. If one does not exist or belongs to a coordinator's topic
//     (TOPIC_AUTHORIZATION_FAILED), the others fail with OPERATION_NOT_ATTEMPTED.
//   - Brokers batch several transactions, and may set VerifyOnly to check whether the partitions were added
//     (KIP-890).
//
// v2 PRODUCER_FENCED instead of INVALID_PRODUCER_EPOCH. v3 flexible. v4 batched transactions, for brokers. v5
// TRANSACTION_ABORTABLE.
func (b *Broker) addPartitionsToTxn(ctx context.Context, rq *Request,
	m *protocol.AddPartitionsToTxnRequest,
) *protocol.AddPartitionsToTxnResponse {
	a := &addPartitionsOp{b: b, image: rq.Image, version: rq.Version(), add: b.Transactions.AddPartitions}
	if rq.Version() >= 4 {
		if code, _ := rq.authError(toClusterAction); code != 0 {
			return &protocol.AddPartitionsToTxnResponse{ErrorCode: code}
		}
		return a.handleAll(ctx, m)
	}
	a.rq = rq
	t := protocol.AddPartitionsToTxnRequestAddPartitionsToTxnTransaction{
		TransactionalId: m.V3AndBelowTransactionalId, ProducerId: m.V3AndBelowProducerId,
		ProducerEpoch: m.V3AndBelowProducerEpoch, Topics: m.V3AndBelowTopics,
	}
	return &protocol.AddPartitionsToTxnResponse{ResultsByTopicV3AndBelow: a.handleTxn(ctx, &t)}
}

// addPartitionsFromBroker handles an inter-node request. It tries only once, because the sender must restart its
// verifications after each wait.
func (b *Broker) addPartitionsFromBroker(ctx context.Context, m *protocol.AddPartitionsToTxnRequest,
) *protocol.AddPartitionsToTxnResponse {
	a := &addPartitionsOp{b: b, image: b.image(), version: protocol.AddPartitionsToTxn.MaxVersion()}
	a.add = func(ctx context.Context, id string, p txn.Producer, partitions []txn.Partition,
		_ int16,
	) error {
		return b.Transactions.AddPartitionsOnce(ctx, id, p, partitions)
	}
	return a.handleAll(ctx, m)
}

// addPartitionsOp holds the state of one AddPartitionsToTxn request.
type addPartitionsOp struct {
	b       *Broker
	image   *metadata.Image
	version int16
	rq      *Request // for authorization; nil for a broker
	// add adds partitions to a transaction. version is the client's transaction version.
	add func(ctx context.Context, id string, p txn.Producer, partitions []txn.Partition,
		version int16) error
}

// handleAll handles every transaction of a request.
func (a *addPartitionsOp) handleAll(ctx context.Context, m *protocol.AddPartitionsToTxnRequest,
) *protocol.AddPartitionsToTxnResponse {
	resp := &protocol.AddPartitionsToTxnResponse{}
	for i := range m.Transactions {
		t := &m.Transactions[i]
		resp.ResultsByTransaction = append(resp.ResultsByTransaction,
			protocol.AddPartitionsToTxnResponseAddPartitionsToTxnResult{
				TransactionalId: t.TransactionalId, TopicResults: a.handleTxn(ctx, t),
			})
	}
	return resp
}

// handleTxn handles one transaction of a request.
func (a *addPartitionsOp) handleTxn(ctx context.Context,
	t *protocol.AddPartitionsToTxnRequestAddPartitionsToTxnTransaction,
) []addedTopic {
	partitions := txnPartitions(t.Topics)
	errs, rejected := a.check(partitions, t.VerifyOnly)
	id, p := t.TransactionalId, producer(t.ProducerId, t.ProducerEpoch)
	switch {
	case a.rq != nil && !a.rq.authorized(toWriteTxnID, id):
		errs = fillErrors(errs, protocol.ErrTransactionalIdAuthorizationFailed)
	case rejected:
		results := newPartitionCodes()
		results.put(partitions, a.b.codes(errs))
		return rejectedTopics(results.topics)
	case id == "":
		errs = fillErrors(errs, protocol.ErrInvalidRequest)
	case t.VerifyOnly:
		var err error
		errs, err = a.b.Transactions.Verify(ctx, id, p, partitions)
		if err != nil {
			errs = fillErrors(make([]error, len(partitions)), err)
		}
	default:
		errs = fillErrors(errs, a.addTo(ctx, id, p, partitions))
	}
	return addedTopics(t.Topics, a.b.codes(errs))
}

func (a *addPartitionsOp) addTo(ctx context.Context, id string, p txn.Producer,
	partitions []txn.Partition,
) error {
	version := int16(0)
	if a.version > 3 {
		version = 2
	}
	err := a.add(ctx, id, p, partitions, version)
	if a.version < 2 {
		err = legacyFencedError(err)
	}
	return err
}

// check returns each partition's error and whether there is any, in which case none is added. Clients may not add
// coordinator topics: only brokers add offsets partitions, and the transaction state topic is never added.
func (a *addPartitionsOp) check(partitions []txn.Partition, verifyOnly bool) (errs []error, rejected bool) {
	errs = make([]error, len(partitions))
	for i, p := range partitions {
		switch {
		case a.rq != nil && !a.rq.authorized(toWriteTopic, p.Topic),
			a.version < 4 && metadata.IsInternal(p.Topic), p.Topic == txn.Topic && !verifyOnly:
			errs[i], rejected = protocol.ErrTopicAuthorizationFailed, true
		case !partitionExists(a.image, p):
			errs[i], rejected = protocol.ErrUnknownTopicOrPartition, true
		}
	}
	for i, err := range errs {
		if rejected && err == nil {
			errs[i] = protocol.ErrOperationNotAttempted
		}
	}
	return errs, rejected
}

type addedTopic = protocol.AddPartitionsToTxnResponseAddPartitionsToTxnTopicResult

// addedTopics builds the results in request order.
func addedTopics(topics []protocol.AddPartitionsToTxnRequestAddPartitionsToTxnTopic,
	codes []int16,
) []addedTopic {
	out := []addedTopic{}
	for i := range topics {
		t := addedTopic{Name: topics[i].Name}
		for _, index := range topics[i].Partitions {
			t.ResultsByPartition = append(t.ResultsByPartition,
				protocol.AddPartitionsToTxnResponseAddPartitionsToTxnPartitionResult{
					PartitionIndex: index, PartitionErrorCode: codes[0],
				})
			codes = codes[1:]
		}
		out = append(out, t)
	}
	return out
}

// rejectedTopics builds the results of a transaction that failed check.
func rejectedTopics(topics []topicCodes) []addedTopic {
	out := make([]addedTopic, len(topics))
	for i, t := range topics {
		out[i].Name = t.topic
		for _, p := range t.partitions {
			out[i].ResultsByPartition = append(out[i].ResultsByPartition,
				protocol.AddPartitionsToTxnResponseAddPartitionsToTxnPartitionResult{
					PartitionIndex: p.index, PartitionErrorCode: p.code,
				})
		}
	}
	return out
}

func txnPartitions(topics []protocol.AddPartitionsToTxnRequestAddPartitionsToTxnTopic) []txn.Partition {
	var out []txn.Partition
	for i := range topics {
		for _, index := range topics[i].Partitions {
			out = append(out, txn.Partition{Topic: topics[i].Name, Index: index})
		}
	}
	return out
}

func partitionExists(img *metadata.Image, p txn.Partition) bool {
	t := img.Topic(p.Topic)
	return t != nil && p.Index >= 0 && int(p.Index) < len(t.Partitions)
}

func fillErrors(errs []error, err error) []error {
	for i := range errs {
		errs[i] = err
	}
	return errs
}
