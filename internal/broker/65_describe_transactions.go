package broker

import (
	"context"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// DescribeTransactions (key 65, KIP-664)
//
//   - Returns the state of transactional IDs that this broker coordinates, and the partitions of their open
//     transactions.
func (b *Broker) describeTransactions(ctx context.Context, rq *Request,
	m *protocol.DescribeTransactionsRequest,
) *protocol.DescribeTransactionsResponse {
	resp := &protocol.DescribeTransactionsResponse{TransactionStates: []protocol.DescribeTransactionsResponseTransactionState{}}
	limitIfRepeated(rq, m.TransactionalIds)
	for _, id := range m.TransactionalIds {
		resp.TransactionStates = append(resp.TransactionStates, b.describeTransaction(ctx, rq, id))
	}
	return resp
}

func (b *Broker) describeTransaction(ctx context.Context, rq *Request,
	id string,
) protocol.DescribeTransactionsResponseTransactionState {
	out := protocol.DescribeTransactionsResponseTransactionState{
		TransactionalId: id,
		Topics:          []protocol.DescribeTransactionsResponseTopicData{},
	}
	if err := rq.check(toDescribeTxnID, id); err != nil {
		out.ErrorCode = b.code(err)
		return out
	}
	if id == "" {
		out.ErrorCode = int16(protocol.ErrInvalidRequest)
		return out
	}
	d, err := b.Transactions.Describe(ctx, id)
	if err != nil {
		out.ErrorCode = b.code(err)
		return out
	}
	out.TransactionState, out.TransactionTimeoutMs, out.TransactionStartTimeMs = d.State.String(),
		d.TimeoutMs, d.StartMs
	out.ProducerId, out.ProducerEpoch = int64(d.Producer.ID), int16(d.Producer.Epoch)
	if !rq.chargeResults(len(d.Partitions) / 4) { // a partition is only an index
		return out
	}
	for _, p := range d.Partitions { // sorted
		if !rq.hasPermission(toDescribeTopic, p.Topic) {
			continue
		}
		if n := len(out.Topics); n == 0 || out.Topics[n-1].Topic != p.Topic {
			out.Topics = append(out.Topics,
				protocol.DescribeTransactionsResponseTopicData{Topic: p.Topic})
		}
		t := &out.Topics[len(out.Topics)-1]
		t.Partitions = append(t.Partitions, p.Index)
	}
	return out
}
