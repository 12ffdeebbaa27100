package client

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Aborted is the output of `txn abort --format json`.
type Aborted struct {
	Topic            string `json:"topic"`
	Partition        int32  `json:"partition"`
	ProducerID       int64  `json:"producer_id"`
	ProducerEpoch    int16  `json:"producer_epoch"`
	CoordinatorEpoch int32  `json:"coordinator_epoch"`
	Result           string `json:"result"` // aborted or planned
}

// Find fills in the producer of the open transaction that starts at startOffset, as reported by the partition
// leader. It fails if there is no such transaction or the partition's producers cannot be described.
func (t *Aborted) Find(ctx context.Context, adm Client, startOffset int64) error {
	responses, err := DescribeProducers(ctx, adm, map[string][]int32{t.Topic: {t.Partition}}, -1)
	if err != nil {
		return err
	}
	for _, a := range responses {
		if err := a.Failure(); err != nil {
			return err
		}
		for _, p := range a.Producers {
			if p.CurrentTxnStartOffset == startOffset && startOffset >= 0 {
				t.ProducerID, t.ProducerEpoch, t.CoordinatorEpoch = p.ProducerID,
					int16(p.ProducerEpoch), max(p.CoordinatorEpoch, 0)
				return nil
			}
		}
	}
	return fmt.Errorf("%s: no open transaction starts at offset %d", PartitionName(t.Topic, t.Partition),
		startOffset)
}

// Abort writes an abort marker through the partition leader. It fails with the error of the request or of the
// partition.
func (t *Aborted) Abort(ctx context.Context, adm Client) error {
	topics := kadm.TopicsSet{}
	topics.Add(t.Topic, t.Partition)
	written, err := adm.WriteTxnMarkers(ctx, kadm.TxnMarkers{
		ProducerID: t.ProducerID, ProducerEpoch: t.ProducerEpoch,
		CoordinatorEpoch: t.CoordinatorEpoch, Topics: topics,
	})
	name := PartitionName(t.Topic, t.Partition)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	p, ok := written[t.ProducerID].Topics[t.Topic].Partitions[t.Partition]
	if !ok {
		return fmt.Errorf("%s: %w", name, kerr.UnknownServerError)
	}
	if p.Err != nil {
		return fmt.Errorf("%s: %w", name, p.Err)
	}
	return nil
}

// terminateBackoff is the retry delay while a transaction is still being aborted.
const terminateBackoff = 50 * time.Millisecond

// Terminated is the output of `txn force-terminate --format json`.
type Terminated struct {
	TransactionalID string `json:"transactional_id"`
	ProducerID      int64  `json:"producer_id"`
	ProducerEpoch   int16  `json:"producer_epoch"` // new epoch, which fences the producer
	Result          string `json:"result"`         // terminated or planned
}

// CheckTerminate is the dry run of Terminate. It fills in the producer's ID and current epoch, and fails for an unknown
// transactional ID. Brokers do not report whether the client has WRITE on the ID.
func (t *Terminated) CheckTerminate(ctx context.Context, adm Client) error {
	known, failed, err := DescribeTransactions(ctx, adm, []string{t.TransactionalID})
	if err = errors.Join(err, failed); err != nil {
		return err
	}
	t.ProducerID, t.ProducerEpoch = known[0].ProducerID, known[0].ProducerEpoch
	return nil
}

// Terminate bumps the epoch of the transactional ID. It rejects an unknown ID, because InitProducerId would create
// it. It fails with kerr.TransactionalIDNotFound in that case, or with the coordinator's error. It retries while a
// transaction is completing, until ctx is done.
func (t *Terminated) Terminate(ctx context.Context, adm Client) error {
	known, failed, err := DescribeTransactions(ctx, adm, []string{t.TransactionalID})
	if err = errors.Join(err, failed); err != nil {
		return err
	}
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMillis = &t.TransactionalID, known[0].TimeoutMillis
	for {
		resp, err := req.RequestWith(ctx, adm.Wire)
		if err == nil {
			err = CodeError(resp.ErrorCode, nil)
		}
		switch {
		case err == nil:
			t.ProducerID, t.ProducerEpoch = resp.ProducerID, resp.ProducerEpoch
			return nil
		case !errors.Is(err, kerr.ConcurrentTransactions):
			return fmt.Errorf("transactional id %s: %w", t.TransactionalID, err)
		}
		// The markers of the transaction are being written.
		select {
		case <-time.After(terminateBackoff):
		case <-ctx.Done():
			return fmt.Errorf("transactional id %s: %w", t.TransactionalID, err)
		}
	}
}
