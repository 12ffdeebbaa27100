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

// ListTransactions returns the transactions that match filter, sorted by ID. On success the result is not nil. It
// returns an *Incomplete if coordinators are unavailable. It fails if a broker rejects the request, with
// kerr.UnsupportedVersion if one is too old for the filter.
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
	found, err := queryCoordinators(ctx, adm, "transactions", "__transaction_state", func(ctx context.Context, b Broker) (found []TransactionSummary, err error) {
		own := *req // kgo sets its version
		resp, err := own.RequestWith(ctx, adm.ToBroker(b))
		if err != nil {
			return nil, err
		}
		if resp.Version < minVersion {
			return nil, fmt.Errorf("it does not support this filter: %w", kerr.UnsupportedVersion)
		}
		for _, t := range resp.TransactionStates {
			found = append(found, TransactionSummary{t.TransactionalID, b.ID, t.ProducerID, t.TransactionState})
		}
		return found, kerr.ErrorForCode(resp.ErrorCode)
	})
	slices.SortFunc(found, func(a, b TransactionSummary) int {
		return strings.Compare(a.TransactionalID, b.TransactionalID)
	})
	return found, err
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

// DescribeTransactions describes transactional IDs in request order. failed joins the per-ID errors. It omits those whose
// coordinator is unavailable, and then returns an *Incomplete. It fails if no broker responds.
func DescribeTransactions(ctx context.Context, adm Client,
	ids []string,
) (found []Transaction, failed, err error) {
	outcomes, err := describeTransactions(ctx, adm, ids)
	found = []Transaction{}
	for _, id := range ids {
		switch o, isAvailable := outcomes[id]; {
		case o.err != nil:
			failed = errors.Join(failed, fmt.Errorf("transactional id %s: %w", id, o.err))
		case isAvailable:
			found = append(found, o.value)
		}
	}
	return found, failed, err
}

// describeTransactions returns the transactions by ID, as scatter.run does.
func describeTransactions(ctx context.Context, adm Client, ids []string) (map[string]outcome[Transaction], error) {
	query := func(ctx context.Context, coordinator Broker, ids []string) (map[string]outcome[Transaction], error) {
		resp, err := (&kmsg.DescribeTransactionsRequest{TransactionalIDs: ids}).RequestWith(ctx, adm.ToBroker(coordinator))
		if err != nil {
			return nil, err
		}
		outcomes := make(map[string]outcome[Transaction], len(ids))
		for _, t := range resp.TransactionStates {
			partitions := kadm.TopicsSet{}
			for _, topic := range t.Topics {
				partitions.Add(topic.Topic, topic.Partitions...)
			}
			outcomes[t.TransactionalID] = outcome[Transaction]{Transaction{
				t.TransactionalID, coordinator.ID, t.ProducerID, t.ProducerEpoch, t.State, t.TimeoutMillis,
				t.StartTimestamp, sortedPartitions(partitions),
			}, kerr.ErrorForCode(t.ErrorCode)}
		}
		return outcomes, nil
	}
	return scatter[string, Transaction]{"transactions", locateCoordinators(transactionKey), query}.run(ctx, adm, ids)
}
