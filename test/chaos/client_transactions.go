package chaos

import (
	"fmt"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// OpenTransaction is an open transaction reported by the coordinator or a partition.
type OpenTransaction struct {
	name  string
	since time.Time
}

// OpenTransactions returns the coordinator's incomplete transactions. It fails like Call, or with the protocol.Error of
// ListTransactions.
func (c *Client) OpenTransactions() ([]OpenTransaction, error) {
	var list protocol.ListTransactionsResponse
	rq := protocol.ListTransactionsRequest{StateFilters: []string{
		"Ongoing", "PrepareCommit",
		"PrepareAbort",
	}}
	if err := c.Call(&rq, 0, &list); err != nil {
		return nil, err
	}
	if list.ErrorCode != 0 || len(list.TransactionStates) == 0 {
		return nil, CodeError(list.ErrorCode)
	}
	var names protocol.DescribeTransactionsRequest
	for _, s := range list.TransactionStates {
		names.TransactionalIds = append(names.TransactionalIds, s.TransactionalId)
	}
	var described protocol.DescribeTransactionsResponse
	if err := c.Call(&names, 0, &described); err != nil {
		return nil, err
	}
	var out []OpenTransaction
	for _, s := range described.TransactionStates {
		switch s.TransactionState {
		case "Ongoing", "PrepareCommit", "PrepareAbort":
			name := fmt.Sprintf("%s (%s, producer %d epoch %d, %v)", s.TransactionalId,
				s.TransactionState, s.ProducerId, s.ProducerEpoch, s.Topics)
			out = append(out, OpenTransaction{name, time.UnixMilli(s.TransactionStartTimeMs)})
		}
	}
	return out, nil
}

// OpenAt returns the open transactions of tps, whose records must be timestamped at append time. It fails only like
// Call.
func (c *Client) OpenAt(tps []Partition) ([]OpenTransaction, error) {
	var rq protocol.DescribeProducersRequest
	for _, tp := range tps {
		rq.Topics = append(rq.Topics, protocol.DescribeProducersRequestTopicRequest{
			Name:             tp.Topic,
			PartitionIndexes: []int32{tp.Index},
		})
	}
	var rs protocol.DescribeProducersResponse
	if err := c.Call(&rq, 0, &rs); err != nil {
		return nil, err
	}
	var out []OpenTransaction
	for _, t := range rs.Topics {
		for _, p := range t.Partitions {
			for _, s := range p.ActiveProducers {
				if s.CurrentTxnStartOffset >= 0 {
					name := fmt.Sprintf("%s-%d (producer %d epoch %d, from offset %d)", t.Name,
						p.PartitionIndex, s.ProducerId, s.ProducerEpoch, s.CurrentTxnStartOffset)
					out = append(out, OpenTransaction{name, time.UnixMilli(s.LastTimestamp)})
				}
			}
		}
	}
	return out, nil
}

// EndOffset returns the high watermark, or the last stable offset if stable is set. It fails like Call, or with the
// response's protocol.Error.
func (c *Client) EndOffset(tp Partition, stable bool) (int64, error) {
	rq := protocol.ListOffsetsRequest{
		ReplicaId: -1,
		Topics: []protocol.ListOffsetsRequestListOffsetsTopic{{
			Name: tp.Topic, Partitions: []protocol.ListOffsetsRequestListOffsetsPartition{{PartitionIndex: tp.Index, CurrentLeaderEpoch: -1, Timestamp: -1}},
		}},
	}
	if stable {
		rq.IsolationLevel = 1
	}
	var rs protocol.ListOffsetsResponse
	if err := c.Call(&rq, 7, &rs); err != nil {
		return -1, err
	}
	p := rs.Topics[0].Partitions[0]
	return p.Offset, CodeError(p.ErrorCode)
}
