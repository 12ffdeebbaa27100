package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/test/chaos"
)

// The coordinators' topics have one partition each, so its leader is the coordinator.
var (
	offsetsLog      = chaos.TP("__consumer_offsets", 0)
	transactionsLog = chaos.TP("__transaction_state", 0)
)

// txnPartitions are the partitions that each transaction writes to.
var txnPartitions = [...]int32{1, 2}

// callWithRetry retries f until it succeeds, fails with a non-retriable error, or ctx is done.
func (c *stickyClient) callWithRetry(ctx context.Context, f func(*chaos.Client) error) error {
	for wait(ctx, c.upTo(200*time.Millisecond)) {
		err := c.try(f)
		if code, ok := errors.AsType[protocol.Error](err); err == nil || ok && !code.Retriable() {
			return err
		}
	}
	return ctx.Err()
}

// transactor is a transactional producer using transactions version 2 (KIP-890). Each numbered transaction writes a
// record to two partitions and commits its number as an offset of the group named after the producer.
type transactor struct {
	name                string
	coordinator, groups *stickyClient
	partitions          [len(txnPartitions)]*stickyClient

	id    int64 // -1 forces InitProducerId, as after a restart
	epoch int16
}

func (h *replicated) transactor(name string) *transactor {
	t := &transactor{name: name, coordinator: h.clientOf(transactionsLog), groups: h.clientOf(offsetsLog), id: -1}
	for i, index := range txnPartitions {
		t.partitions[i] = h.client(index)
	}
	return t
}

// run commits, aborts and abandons transactions until ctx ends.
func (t *transactor) run(ctx context.Context, committed func()) {
	c := t.coordinator
	for _, c := range append(t.partitions[:], t.coordinator, t.groups) {
		defer c.close()
	}
	// A timed-out transaction is rejected with one of these errors.
	fenced := []error{
		protocol.ErrProducerFenced, protocol.ErrInvalidProducerEpoch, protocol.ErrInvalidTxnState,
		protocol.ErrTransactionAbortable,
	}
	for n := int64(0); ctx.Err() == nil; n++ {
		txn := transaction{t.name, n}
		err := t.write(ctx, txn)
		switch choice := c.r.IntN(8); {
		case err != nil:
		case choice == 0:
			t.id = -1
		case choice < 3:
			err = c.callWithRetry(ctx, t.end(false))
		default:
			c.outcomes.requestCommit(txn)
			if err = c.callWithRetry(ctx, t.end(true)); err == nil {
				c.outcomes.observe(txn, true, "its coordinator")
				committed()
			}
		}
		if err != nil && ctx.Err() == nil {
			c.Note("transaction %v of producer %d in epoch %d fails: %v", txn, t.id, t.epoch, err)
			if !slices.Contains(fenced, err) {
				c.checker.images.fail("transaction %v failed with a non-retriable error: %v", txn, err)
			}
			t.id = -1
		}
		t.checkOffset()
	}
}

// write performs a transaction up to, but not including, EndTxn.
func (t *transactor) write(ctx context.Context, txn transaction) error {
	if t.id < 0 {
		if err := t.coordinator.callWithRetry(ctx, t.init); err != nil {
			return fmt.Errorf("InitProducerId: %w", err)
		}
	}
	for _, c := range t.partitions {
		b := record.NewBuilder(record.None, 0)
		b.SetProducer(record.ProducerID(t.id), record.ProducerEpoch(t.epoch), 0, true)
		b.Append(time.Now().UnixMilli(), []byte(txn.producer), fmt.Append(nil, txn.number))
		if err := c.callWithRetry(ctx, t.produce(c, b.Build())); err != nil {
			return err
		}
	}
	return t.groups.callWithRetry(ctx, t.commitOffset(txn.number))
}

func (t *transactor) init(conn *chaos.Client) error {
	var rs protocol.InitProducerIdResponse
	err := conn.Call(&protocol.InitProducerIdRequest{
		TransactionalId: &t.name, TransactionTimeoutMs: []int32{3000, 60_000}[t.coordinator.r.IntN(2)],
		ProducerId: -1, ProducerEpoch: -1,
	}, 5, &rs)
	if err = cmp.Or(err, chaos.CodeError(rs.ErrorCode)); err == nil {
		t.id, t.epoch = rs.ProducerId, rs.ProducerEpoch
	}
	return err
}

func (t *transactor) produce(c *stickyClient, b record.Batch) func(*chaos.Client) error {
	return func(conn *chaos.Client) error {
		var rs protocol.ProduceResponse
		if err := conn.Call(&protocol.ProduceRequest{
			TransactionalId: &t.name, Acks: -1, TimeoutMs: 5000,
			TopicData: []protocol.ProduceRequestTopicProduceData{{
				Name: c.tp.Topic, PartitionData: []protocol.ProduceRequestPartitionProduceData{{
					Index: c.tp.Index, Records: b,
				}},
			}},
		}, 12, &rs); err != nil {
			return err
		}
		p := rs.Responses[0].PartitionResponses[0]
		if p.ErrorCode == 0 {
			c.acknowledged(b, p.BaseOffset)
		}
		return chaos.CodeError(p.ErrorCode)
	}
}

func (t *transactor) commitOffset(offset int64) func(*chaos.Client) error {
	return func(conn *chaos.Client) error {
		var rs protocol.TxnOffsetCommitResponse
		rq := protocol.NewTxnOffsetCommitRequest()
		rq.TransactionalId, rq.GroupId, rq.ProducerId, rq.ProducerEpoch = t.name, t.name, t.id, t.epoch
		rq.Topics = []protocol.TxnOffsetCommitRequestTopic{{
			Name: replicatedTopic, Partitions: []protocol.TxnOffsetCommitRequestPartition{{CommittedOffset: offset}},
		}}
		if err := conn.Call(rq, 5, &rs); err != nil {
			return err
		}
		return chaos.CodeError(rs.Topics[0].Partitions[0].ErrorCode)
	}
}

func (t *transactor) end(commit bool) func(*chaos.Client) error {
	return func(conn *chaos.Client) error {
		var rs protocol.EndTxnResponse
		err := conn.Call(&protocol.EndTxnRequest{
			TransactionalId: t.name, ProducerId: t.id, ProducerEpoch: t.epoch, Committed: commit,
		}, 5, &rs)
		if err = cmp.Or(err, chaos.CodeError(rs.ErrorCode)); err == nil {
			t.id, t.epoch = rs.ProducerId, rs.ProducerEpoch
		}
		return err
	}
}

// checkOffset verifies that the group's offset is at least the number of the last committed transaction.
func (t *transactor) checkOffset() {
	c := t.groups
	least := c.outcomes.lastCommitted(t.name)
	offset, ok := c.stableOffset(t.name)
	switch {
	case ok && offset < least:
		c.checker.images.fail("group %s has the offset %d, and transaction %d was committed", t.name, offset, least)
	case ok && offset >= 0:
		c.outcomes.observe(transaction{t.name, offset}, true, "its group")
	}
}

// stableOffset returns a group's stable offset, or -1 if it has none. ok is true only if the current coordinator
// responded: as in Kafka, one that was just replaced may not know it yet.
func (c *stickyClient) stableOffset(group string) (offset int64, ok bool) {
	coordinator := c.checker.currentLeader(offsetsLog)
	err := c.try(func(conn *chaos.Client) error {
		var rs protocol.OffsetFetchResponse
		err := conn.Call(&protocol.OffsetFetchRequest{
			GroupId: group, RequireStable: true,
			Topics: []protocol.OffsetFetchRequestTopic{{Name: replicatedTopic, PartitionIndexes: []int32{0}}},
		}, 7, &rs)
		if err = cmp.Or(err, chaos.CodeError(rs.ErrorCode)); err != nil {
			return err
		}
		offset = rs.Topics[0].Partitions[0].CommittedOffset
		return chaos.CodeError(rs.Topics[0].Partitions[0].ErrorCode)
	})
	return offset, err == nil && c.at.Number == int(coordinator)
}

// commit commits offsets outside transactions, without retries. The group's offset must be the last acknowledged one
// or one with an unknown outcome.
func (c *stickyClient) commit(ctx context.Context, committed func()) {
	defer c.close()
	last, unknown := int64(-1), map[int64]bool{}
	for n := int64(0); wait(ctx, c.upTo(time.Second)); n++ {
		if offset, ok := c.stableOffset("plain"); ok && offset != last && !unknown[offset] {
			c.checker.images.fail("a group has the offset %d, and %d was committed", offset, last)
		}
		err := c.try(func(conn *chaos.Client) error {
			var rs protocol.OffsetCommitResponse
			rq := protocol.NewOffsetCommitRequest()
			rq.GroupId, rq.Topics = "plain", []protocol.OffsetCommitRequestTopic{{
				Name: replicatedTopic, Partitions: []protocol.OffsetCommitRequestPartition{{CommittedOffset: n}},
			}}
			if err := conn.Call(rq, 8, &rs); err != nil {
				return err
			}
			return chaos.CodeError(rs.Topics[0].Partitions[0].ErrorCode)
		})
		unknown[n] = err != nil
		if err == nil {
			last = n
			committed()
		}
	}
}

// readCommitted fetches with read_committed from an offset and returns the next offset.
func (c *stickyClient) readCommitted(conn *chaos.Client, from int64) (next int64, err error) {
	f, err := conn.FetchCommitted(c.tp, from, 1<<20)
	c.outcomes.read(f, fmt.Sprintf("broker %d, read from offset %d of %v,", c.at.Number, from, c.tp))
	return c.recordCommitted(f.Records, from), err
}
