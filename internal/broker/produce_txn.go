package broker

import (
	"errors"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/coordinator/txn"
	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// txnCheck is the transaction verification state of one partition's batch.
type txnCheck struct {
	partition *replica.Partition // set if the coordinator must be consulted
	sequence  int32              // the batch's base sequence
	verified  commitlog.Verified
	err       error
}

// verifyTxn checks whether the request's batches may be appended to their transaction. It stores one result per
// partition in checks, in request order, or none if no batch is transactional. The returned error applies to all
// partitions.
//
// It blocks the connection's reader while waiting for the transaction coordinator, which preserves the order of
// batches. A partition where the transaction is already open needs no coordinator call.
func (p *produce) verifyTxn() error {
	producer, found, err := p.txnProducer()
	if !found || err != nil {
		return err
	}
	partitions := p.beginTxnChecks()
	if len(partitions) == 0 {
		return nil
	}
	p.rq.Conn.EndTurn()
	errs, err := p.callTxnCoordinator(producer, partitions)
	p.waited = true
	for i := range p.checks {
		c := &p.checks[i]
		if c.partition == nil {
			continue
		}
		c.err = err
		if errs != nil {
			c.err, errs = errs[0], errs[1:]
		}
		c.err = p.txnError(c.err)
	}
	return nil
}

// txnProducer returns the producer of the request's transactional batches, which must all have the same one.
func (p *produce) txnProducer() (producer txn.Producer, found bool, err error) {
	topics := p.request.TopicData
	for i := range topics {
		for j := range topics[i].PartitionData {
			b, ok := txnBatch(topics[i].PartitionData[j].Records)
			switch {
			case !ok:
				continue
			case p.request.TransactionalId == nil,
				!p.rq.authorized(toWriteTxnID, *p.request.TransactionalId):
				return producer, false, protocol.ErrTransactionalIdAuthorizationFailed
			case !b.HasProducerID():
				continue
			}
			current := txn.Producer{ID: b.ProducerID(), Epoch: b.ProducerEpoch()}
			if found && current != producer {
				return producer, true, protocol.Reject(protocol.ErrInvalidProducerIdMapping,
					"Transactional records contained more than one producer ID")
			}
			producer, found = current, true
		}
	}
	return producer, found, nil
}

// txnBatch returns the batch and whether it is transactional. Malformed batches and missing producer IDs are
// rejected later.
func txnBatch(records []byte) (record.Batch, bool) {
	b, _, err := record.Next(records)
	return b, err == nil && b.IsTransactional()
}

// supportsEpochBump reports whether the client uses transactions version 2, in which the broker adds partitions to
// the transaction (KIP-890).
func (p *produce) supportsEpochBump() bool { return p.rq.Version() >= 12 }

// beginTxnChecks creates a check for each partition and returns those that need the coordinator.
func (p *produce) beginTxnChecks() (partitions []txn.Partition) {
	needed := p.supportsEpochBump() ||
		config.TransactionPartitionVerificationEnable.In(p.b.config(p.rq))
	topics := p.request.TopicData
	for i := range topics {
		for j := range topics[i].PartitionData {
			data := &topics[i].PartitionData[j]
			c := txnCheck{verified: commitlog.NotOngoing}
			if b, ok := txnBatch(data.Records); ok && b.HasProducerID() {
				p.beginTxnCheck(&c, &topics[i], data.Index, b, needed)
			}
			if c.partition != nil {
				partitions = append(partitions, txn.Partition{Topic: c.partition.Topic, Index: c.partition.Index})
			}
			p.checks = append(p.checks, c)
		}
	}
	return partitions
}

// beginTxnCheck prepares one partition's check. It leaves errors unrelated to transactions to the append.
func (p *produce) beginTxnCheck(c *txnCheck, t *protocol.ProduceRequestTopicProduceData,
	index int32, b record.Batch, needed bool,
) {
	part, err := p.find(t, index)
	if err == nil {
		err = p.authorize(t)
	}
	if err != nil || p.request.Acks < -1 || p.request.Acks > 1 {
		return
	}
	if open, err := part.TxnOngoing(b.ProducerID(), b.ProducerEpoch()); open || err != nil {
		return
	}
	if !needed {
		c.verified = nil
		return
	}
	c.partition, c.sequence = part, b.BaseSequence()
}

// beginVerifications starts verification on each partition, just before the coordinator call. If leadership has
// moved, the append reports it.
func (p *produce) beginVerifications(producer txn.Producer) {
	for i := range p.checks {
		c := &p.checks[i]
		if c.partition == nil {
			continue
		}
		verified, err := c.partition.BeginVerification(producer.ID, producer.Epoch, c.sequence,
			p.supportsEpochBump())
		if err != nil {
			verified = commitlog.NotOngoing
		}
		c.verified = verified
	}
}

// callTxnCoordinator adds partitions to the transaction, or verifies that they were added. It returns either one
// error per partition or a single error for all.
func (p *produce) callTxnCoordinator(producer txn.Producer, partitions []txn.Partition) ([]error, error) {
	ctx, id := p.rq.Conn.Context(), *p.request.TransactionalId
	switch {
	case p.rq.Image.Topic(txn.Topic) == nil:
		return nil, protocol.ErrCoordinatorNotAvailable
	case id == "":
		return nil, protocol.ErrInvalidRequest
	case p.supportsEpochBump():
		return nil, p.b.TxnClient.AddPartitions(ctx, id, producer, partitions, func() {
			p.beginVerifications(producer)
		})
	}
	p.beginVerifications(producer)
	return p.b.TxnClient.Verify(ctx, id, producer, partitions)
}

// txnError maps a verification error to one that the producer's version can handle. NOT_ENOUGH_REPLICAS makes it
// retry the batch with no other effect.
func (p *produce) txnError(err error) error {
	switch protocol.Error(protocol.CodeOf(err)) {
	case protocol.ErrConcurrentTransactions:
		if !p.supportsEpochBump() {
			return unverifiedError(err)
		}
	case protocol.ErrNotCoordinator, protocol.ErrCoordinatorNotAvailable,
		protocol.ErrCoordinatorLoadInProgress, protocol.ErrRequestTimedOut,
		protocol.ErrNetworkException:
		return unverifiedError(err)
	}
	return verificationError(err, p.rq.Version() >= 11)
}

// verificationError maps a coordinator error for a client that did not call the coordinator itself. abortable means
// that the client supports TRANSACTION_ABORTABLE.
func verificationError(err error, abortable bool) error {
	switch {
	case errors.Is(err, protocol.ErrProducerFenced):
		return protocol.ErrInvalidProducerEpoch
	case errors.Is(err, protocol.ErrTransactionAbortable) && !abortable:
		return protocol.Reject(protocol.ErrInvalidTxnState,
			"Partition was not added to the transaction")
	}
	return err
}

func unverifiedError(err error) error {
	var code protocol.Error
	errors.As(err, &code)
	return protocol.Reject(protocol.ErrNotEnoughReplicas,
		"Unable to verify the partition has been added to the transaction. Underlying error: "+
			code.Name())
}

// adminClient is the client id that may write to internal topics.
const adminClient = "__admin_client"

// checkInternal rejects client writes to the topics of coordinators and mirrors, before they can join a transaction.
func (p *produce) checkInternal(part *replica.Partition) error {
	if metadata.IsInternal(part.Topic) && p.rq.ClientID() != adminClient {
		return protocol.ErrInvalidTopicException
	}
	if p.b.isRegistryTopic(part.Topic) {
		return errRegistryTopic
	}
	return part.CheckNotBeingCopied()
}
