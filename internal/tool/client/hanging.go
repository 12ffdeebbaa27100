package client

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// HangingTransaction is one element of `txn find-hanging --format json`.
type HangingTransaction struct {
	Topic            string `json:"topic"`
	Partition        int32  `json:"partition"`
	ProducerID       int64  `json:"producer_id"`
	ProducerEpoch    int32  `json:"producer_epoch"`
	CoordinatorEpoch int32  `json:"coordinator_epoch"` // -1: none
	StartOffset      int64  `json:"start_offset"`
	LastTimestamp    int64  `json:"last_timestamp"` // Unix milliseconds
}

// PartitionScope selects partitions by topic, by a broker that has a replica, or by both.
type PartitionScope struct {
	Topic     string // empty: any
	Partition int32  // negative: any
	Broker    int32  // negative: any
}

// find returns the selected partitions, by topic.
func (s *PartitionScope) find(ctx context.Context, adm Client) (map[string][]int32, error) {
	var only []int32
	if s.Partition >= 0 {
		only = []int32{s.Partition}
	}
	if s.Topic != "" {
		_, partitions, err := LookupTopic(ctx, adm, s.Topic, only)
		if err != nil || s.Broker < 0 {
			return map[string][]int32{s.Topic: partitions}, err
		}
		only = partitions
	}
	topics, err := adm.ListTopicsWithInternal(ctx)
	if err != nil {
		return nil, err
	}
	found := map[string][]int32{}
	for _, t := range topics {
		if s.Topic != "" && t.Topic != s.Topic {
			continue
		}
		for _, p := range t.Partitions.Sorted() {
			if slices.Contains(p.Replicas, s.Broker) && (only == nil ||
				slices.Contains(only, p.Partition)) {
				found[t.Topic] = append(found[t.Topic], p.Partition)
			}
		}
	}
	return found, nil
}

// FindHanging returns the transactions in scope that no coordinator will complete. It considers only those whose
// last record is older than before, in Unix milliseconds. It fails if the scope names a missing topic, partition or
// broker, and otherwise like FindHangingIn.
func FindHanging(ctx context.Context, adm Client, scope PartitionScope,
	before int64,
) ([]HangingTransaction, error) {
	partitions, err := scope.find(ctx, adm)
	if err != nil {
		return nil, err
	}
	return FindHangingIn(ctx, adm, partitions, scope.Broker, before)
}

// FindHangingIn is like FindHanging for the given partitions. It queries their replicas on broker, or their leaders
// if broker is negative. It fails if a broker rejects a request, or if ACLs may hide the coordinator's side of one.
//
// It returns an *Incomplete if brokers are unavailable. If one is a coordinator, the result is empty, because any open
// transaction may be one of its own.
func FindHangingIn(ctx context.Context, adm Client, partitions map[string][]int32, broker int32, before int64,
) ([]HangingTransaction, error) {
	var incomplete Incomplete
	responses, err := DescribeProducers(ctx, adm, partitions, broker)
	if err := incomplete.Absorb(err); err != nil {
		return nil, err
	}
	open, err := openTransactions(responses, before)
	if err != nil {
		return nil, err
	}
	hanging, err := withoutCoordinator(ctx, adm, open)
	if err := incomplete.Absorb(err); err != nil {
		return nil, err
	}
	return append([]HangingTransaction{}, hanging...), incomplete.Err()
}

// openTransactions returns the open transactions whose last record is older than before, in Unix milliseconds.
func openTransactions(responses []PartitionProducers, before int64) ([]HangingTransaction, error) {
	var open []HangingTransaction
	var errs []error
	for _, a := range responses {
		errs = append(errs, a.Failure())
		for _, p := range a.Producers {
			isMirrored := p.ProducerID >= int64(record.MinMirroredProducerID) // its coordinator is in the source
			if !isMirrored && p.CurrentTxnStartOffset >= 0 && p.LastTimestamp < before {
				open = append(open, HangingTransaction{
					a.Topic, a.Partition, p.ProducerID, p.ProducerEpoch, p.CoordinatorEpoch,
					p.CurrentTxnStartOffset, p.LastTimestamp,
				})
			}
		}
	}
	return open, errors.Join(errs...)
}

// withoutCoordinator returns the hanging transactions in open: those whose producer no coordinator knows, and those
// whose partition is not part of the coordinator's current transaction.
func withoutCoordinator(ctx context.Context, adm Client,
	open []HangingTransaction,
) ([]HangingTransaction, error) {
	if len(open) == 0 {
		return []HangingTransaction{}, nil
	}
	producers := map[int64]string{}
	for _, t := range open {
		producers[t.ProducerID] = ""
	}
	listed, err := ListTransactions(ctx, adm, TransactionFilter{
		LongerThan:  -1,
		ProducerIDs: slices.Sorted(maps.Keys(producers)),
	})
	if err != nil {
		return nil, err
	}
	var ids []string
	for _, t := range listed {
		producers[t.ProducerID] = t.TransactionalID
		ids = append(ids, t.TransactionalID)
	}
	described, err := describeTransactions(ctx, adm, ids)
	if err != nil {
		return nil, err
	}
	for id, t := range described {
		if t.err != nil && !errors.Is(t.err, kerr.TransactionalIDNotFound) {
			return nil, fmt.Errorf("transactional id %s: %w", id, t.err)
		}
	}
	hanging := []HangingTransaction{}
	for _, t := range open {
		isKnown := slices.ContainsFunc(described[producers[t.ProducerID]].value.Partitions, func(p TopicPartitions) bool {
			return p.Topic == t.Topic && slices.Contains(p.Partitions, t.Partition)
		})
		if !isKnown {
			hanging = append(hanging, t)
		}
	}
	if len(hanging) > 0 {
		if err := checkAllTransactionsVisible(ctx, adm); err != nil {
			return nil, err
		}
	}
	return hanging, nil
}

// checkAllTransactionsVisible fails unless the client may describe an arbitrary transactional ID. Coordinators omit the
// others without an error, so their live transactions would appear to hang, and an abort would lose committed records.
func checkAllTransactionsVisible(ctx context.Context, adm Client) error {
	req := &kmsg.FindCoordinatorRequest{CoordinatorType: transactionKey, CoordinatorKeys: []string{rand.Text()}}
	resp, err := req.RequestWith(ctx, adm.AnyBroker())
	if err != nil {
		return err
	}
	for _, c := range resp.Coordinators {
		if err := kerr.ErrorForCode(c.ErrorCode); errors.Is(err, kerr.TransactionalIDAuthorizationFailed) {
			return fmt.Errorf("finding hanging transactions needs DESCRIBE on all transactional IDs: %w", err)
		}
	}
	return nil
}
