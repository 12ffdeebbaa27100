package broker

import (
	"context"

	"github.com/travisjeffery/jocko/internal/coordinator/txn"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// ListTransactions (key 66, KIP-664)
//
//   - Lists the transactional IDs that this broker coordinates and that match all filters. Unknown state filters are
//     echoed in the response.
//
// v1 duration filter (KIP-994). v2 RE2 pattern that must match the whole ID (KIP-1152).
func (b *Broker) listTransactions(ctx context.Context, rq *Request,
	m *protocol.ListTransactionsRequest,
) *protocol.ListTransactionsResponse {
	f := txn.Filter{
		ProducerIDs: m.ProducerIdFilters, States: m.StateFilters,
		DurationMs: m.DurationFilter,
		Authorized: func(id string) bool { return rq.hasPermission(toDescribeTxnID, id) },
	}
	if rq.Version() < 1 {
		f.DurationMs = -1
	}
	if m.TransactionalIdPattern != nil {
		f.Pattern = *m.TransactionalIdPattern
	}
	ids, unknown, err := b.Transactions.List(ctx, f)
	if !rq.chargeResults(len(ids)) {
		return nil
	}
	resp := &protocol.ListTransactionsResponse{
		ErrorCode: b.code(err), UnknownStateFilters: append([]string{}, unknown...),
		TransactionStates: []protocol.ListTransactionsResponseTransactionState{},
	}
	for _, l := range ids {
		resp.TransactionStates = append(resp.TransactionStates,
			protocol.ListTransactionsResponseTransactionState{
				TransactionalId: l.TransactionalID, ProducerId: int64(l.Producer),
				TransactionState: l.State.String(),
			})
	}
	return resp
}
