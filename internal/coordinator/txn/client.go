package txn

import (
	"context"
	"errors"
	"time"

	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/rpc"
)

// Client asks transaction coordinators, wherever they are: for brokers that append what belongs to
// a transaction (KIP-890).
type Client struct {
	store *metadata.Store
	nodes rpc.Caller
}

// NewClient returns a Client.
func NewClient(store *metadata.Store, nodes rpc.Caller) *Client {
	return &Client{store: store, nodes: nodes}
}

// AddPartitions makes partitions part of a producer's transaction, for a client of transactions
// version 2. begin is called each time before the coordinator is asked: a verification that a
// partition began earlier doesn't survive the end of the transaction before. A coordinator that
// still ends that one answers CONCURRENT_TRANSACTIONS when it is through, and is asked again then,
// for completionWait at most.
//
// Errors: those of Coordinator.AddPartitions, and NETWORK_EXCEPTION.
func (c *Client) AddPartitions(ctx context.Context, id string, p Producer, partitions []Partition,
	begin func(),
) error {
	patience := time.Now().Add(completionWait)
	for asked := 0; ; asked++ {
		begin()
		errs, err := c.ask(ctx, id, p, partitions, false)
		if err == nil {
			err = firstOf(errs)
		}
		if !errors.Is(err, protocol.ErrConcurrentTransactions) || !time.Now().Before(patience) {
			return err
		}
		if asked > 0 {
			pause(ctx, firstMarkerRetry)
		}
	}
}

// firstOf is the reason for which the partitions weren't added: some say that others were in the
// way.
func firstOf(errs []error) error {
	var first error
	for _, err := range errs {
		if err != nil && (first == nil || errors.Is(first, protocol.ErrOperationNotAttempted)) {
			first = err
		}
	}
	return first
}

// Verify tells for each partition whether it is part of the producer's transaction, as
// Coordinator.Verify does. The error is one for all.
func (c *Client) Verify(ctx context.Context, id string, p Producer,
	partitions []Partition,
) ([]error, error) {
	return c.ask(ctx, id, p, partitions, true)
}

func (c *Client) ask(ctx context.Context, id string, p Producer, partitions []Partition,
	verifyOnly bool,
) ([]error, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	to := c.coordinatorOf(id)
	if to == metadata.NoLeader {
		return nil, protocol.ErrNotCoordinator
	}
	resp, err := c.nodes.Call(ctx, to, addRequest(id, p, partitions, verifyOnly))
	if err != nil {
		return nil, err
	}
	return addErrors(resp.Message.(*protocol.AddPartitionsToTxnResponse), partitions)
}

// coordinatorOf is the broker that leads the partition a transactional id belongs to.
func (c *Client) coordinatorOf(id string) metadata.BrokerID {
	t := c.store.Image().Topic(Topic)
	if t == nil {
		return metadata.NoLeader
	}
	return t.Partitions[coordinator.PartitionFor(id, len(t.Partitions))].Leader
}

func addRequest(id string, p Producer, partitions []Partition,
	verifyOnly bool,
) *protocol.AddPartitionsToTxnRequest {
	t := protocol.AddPartitionsToTxnRequestAddPartitionsToTxnTransaction{
		TransactionalId: id, ProducerId: int64(p.ID), ProducerEpoch: int16(p.Epoch),
		VerifyOnly: verifyOnly,
	}
	at := make(map[string]int, 1)
	for _, part := range partitions {
		n, known := at[part.Topic]
		if !known {
			n = len(t.Topics)
			at[part.Topic] = n
			t.Topics = append(t.Topics,
				protocol.AddPartitionsToTxnRequestAddPartitionsToTxnTopic{Name: part.Topic})
		}
		t.Topics[n].Partitions = append(t.Topics[n].Partitions, part.Index)
	}
	return &protocol.AddPartitionsToTxnRequest{
		Transactions: []protocol.AddPartitionsToTxnRequestAddPartitionsToTxnTransaction{t},
	}
}

// addErrors are the errors of a response for one transaction, in the order of the partitions.
func addErrors(resp *protocol.AddPartitionsToTxnResponse, partitions []Partition) ([]error, error) {
	if resp.ErrorCode != 0 {
		return nil, protocol.Error(resp.ErrorCode)
	}
	codes := make(map[Partition]protocol.Error, len(partitions))
	for i := range resp.ResultsByTransaction {
		for _, t := range resp.ResultsByTransaction[i].TopicResults {
			for _, p := range t.ResultsByPartition {
				part := Partition{Topic: t.Name, Index: p.PartitionIndex}
				codes[part] = protocol.Error(p.PartitionErrorCode)
			}
		}
	}
	errs := make([]error, len(partitions))
	for i, p := range partitions {
		code, answered := codes[p]
		switch {
		case !answered:
			errs[i] = protocol.ErrUnknownServerError
		case code != 0:
			errs[i] = code
		}
	}
	return errs, nil
}
