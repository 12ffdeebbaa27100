package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TransactionFilter selects the transactions to list. A broker that does not support a filter would ignore it, so
// ListTransactions fails instead.
type TransactionFilter struct {
	States      []string
	ProducerIDs []int64
	// LongerThan is the minimum running time, or negative for any (v1, KIP-994).
	LongerThan time.Duration
	Pattern    string // RE2; empty: any (version 2, KIP-1152)
}

// ListTransactions returns the transactions that match filter, sorted by ID. On success the result is not nil. It fails
// if any broker does, with kerr.UnsupportedVersion if one is too old for the filter.
func ListTransactions(ctx context.Context, adm Client,
	filter TransactionFilter,
) ([]TransactionSummary, error) {
	req := kmsg.NewPtrListTransactionsRequest()
	req.StateFilters, req.ProducerIDFilters = filter.States, filter.ProducerIDs
	req.DurationFilterMillis = -1
	var minVersion int16
	if filter.LongerThan >= 0 {
		req.DurationFilterMillis, minVersion = filter.LongerThan.Milliseconds(), 1
	}
	if filter.Pattern != "" {
		req.TransactionalIDPattern, minVersion = &filter.Pattern, 2
	}
	found := []TransactionSummary{}
	for _, shard := range adm.Wire.RequestSharded(ctx, req) {
		if shard.Err != nil {
			return nil, shard.Err
		}
		resp := shard.Resp.(*kmsg.ListTransactionsResponse)
		if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
			return nil, wrapBrokerError(shard.Meta.NodeID, err)
		}
		if resp.Version < minVersion {
			return nil, fmt.Errorf("broker %d does not support this filter: %w", shard.Meta.NodeID,
				kerr.UnsupportedVersion)
		}
		for _, t := range resp.TransactionStates {
			found = append(found, TransactionSummary{
				t.TransactionalID, shard.Meta.NodeID, t.ProducerID,
				t.TransactionState,
			})
		}
	}
	slices.SortFunc(found, func(a, b TransactionSummary) int {
		return strings.Compare(a.TransactionalID, b.TransactionalID)
	})
	return found, nil
}

// TransactionSummary is one transaction of `txn list --format json`.
type TransactionSummary struct {
	TransactionalID string `json:"transactional_id"`
	Coordinator     int32  `json:"coordinator"`
	ProducerID      int64  `json:"producer_id"`
	State           string `json:"state"`
}

// Transaction is one transaction of `txn describe --format json`.
type Transaction struct {
	TransactionalID string `json:"transactional_id"`
	Coordinator     int32  `json:"coordinator"`
	ProducerID      int64  `json:"producer_id"`
	ProducerEpoch   int16  `json:"producer_epoch"`
	State           string `json:"state"`
	TimeoutMillis   int32  `json:"timeout_ms"`
	// Started is the start time of the current or last transaction in Unix milliseconds, or -1 if there was none.
	Started int64 `json:"started"`
	// Partitions are those in the transaction. While it completes, they are those still without a marker.
	Partitions []TopicPartitions `json:"partitions"`
}

// DescribeTransactions describes transactional IDs in request order. failed joins the per-ID errors.
func DescribeTransactions(ctx context.Context, adm Client,
	ids []string,
) (found []Transaction, failed, err error) {
	adm.awaitCoordinators(ctx, adm.FindTxnCoordinators, ids)
	described, err := adm.DescribeTransactions(ctx, ids...)
	if err != nil {
		return nil, nil, err
	}
	found = []Transaction{}
	var errs []error
	for _, id := range ids {
		t, ok := described[id]
		if !ok {
			t.Err = kerr.TransactionalIDNotFound
		}
		if t.Err != nil {
			errs = append(errs, fmt.Errorf("transactional id %s: %w", id, t.Err))
			continue
		}
		found = append(found, newTxnDescription(t))
	}
	return found, errors.Join(errs...), nil
}

func newTxnDescription(t kadm.DescribedTransaction) Transaction {
	return Transaction{
		t.TxnID, t.Coordinator, t.ProducerID, t.ProducerEpoch, t.State, t.TimeoutMillis,
		t.StartTimestamp, sortedPartitions(t.Topics),
	}
}
