package txn

import (
	"context"
	"errors"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// Client sends requests to transaction coordinators on behalf of brokers that append transactional records
// (KIP-890).
type Client struct {
	store *metadata.Store
	nodes rpc.Caller
}

// NewClient returns a Client.
func NewClient(store *metadata.Store, nodes rpc.Caller) *Client {
	return &Client{store: store, nodes: nodes}
}

// AddPartitions adds partitions to the transaction of a producer that uses transaction version 2. begin is called
// before each attempt, because a partition's verification does not survive the end of the previous transaction. A
// coordinator that is still completing that transaction returns CONCURRENT_TRANSACTIONS when it is done, and the
// request is retried for up to completionWait.
//
// It returns the errors of Coordinator.AddPartitions, or NETWORK_EXCEPTION.
func (c *Client) AddPartitions(ctx context.Context, id string, p Producer, partitions []Partition,
	begin func(),
) error {
	deadline := time.Now().Add(completionWait)
	for attempt := 0; ; attempt++ {
		begin()
		errs, err := c.call(ctx, id, p, partitions, false)
		if err == nil {
			err = rootCause(errs)
		}
		if !errors.Is(err, protocol.ErrConcurrentTransactions) || !time.Now().Before(deadline) {
			return err
		}
		if attempt > 0 {
			timing.Sleep(ctx, markerBackoff.Min)
		}
	}
}

// rootCause returns the first error in errs, preferring any other error to OPERATION_NOT_ATTEMPTED.
func rootCause(errs []error) error {
	var first error
	for _, err := range errs {
		if err != nil && (first == nil || errors.Is(first, protocol.ErrOperationNotAttempted)) {
			first = err
		}
	}
	return first
}

// Verify is the remote form of Coordinator.Verify. The second result applies to all partitions. It is an error of
// Coordinator.Verify or rpc.Caller.Call, or NOT_COORDINATOR if the coordinator's partition has no leader.
func (c *Client) Verify(ctx context.Context, id string, p Producer,
	partitions []Partition,
) ([]error, error) {
	return c.call(ctx, id, p, partitions, true)
}

func (c *Client) call(ctx context.Context, id string, p Producer, partitions []Partition,
	verifyOnly bool,
) ([]error, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	leader := c.coordinatorOf(id)
	if leader == metadata.NoLeader {
		return nil, protocol.ErrNotCoordinator
	}
	resp, err := c.nodes.Call(ctx, leader, addRequest(id, p, partitions, verifyOnly))
	if err != nil {
		return nil, err
	}
	return addErrors(resp.Message.(*protocol.AddPartitionsToTxnResponse), partitions)
}

// coordinatorOf returns the leader of the partition that owns a transactional ID.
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

// addErrors returns the errors in a single-transaction response, in the order of partitions.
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
		code, found := codes[p]
		switch {
		case !found:
			errs[i] = errOmittedPartition
		case code != 0:
			errs[i] = code
		}
	}
	return errs, nil
}
