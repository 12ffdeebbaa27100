package sim

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/test/chaos"
)

// stickyClient stays with a broker as long as its requests succeed, even if the broker is a stale leader.
type stickyClient struct {
	*replicated
	r    *rand.Rand
	tp   chaos.Partition
	conn *chaos.Client // nil if disconnected
	at   *Machine      // the machine that conn is connected to
}

func (h *replicated) client(partition int32) *stickyClient {
	return h.clientOf(chaos.TP(replicatedTopic, partition))
}

func (h *replicated) clientOf(tp chaos.Partition) *stickyClient {
	return &stickyClient{replicated: h, r: h.newRand(), tp: tp}
}

// try runs f on the client's connection. A new connection goes to the leader, or sometimes to another broker.
func (c *stickyClient) try(f func(*chaos.Client) error) (err error) {
	if c.conn == nil {
		c.at = c.Machines[c.r.IntN(len(c.Machines))]
		if leader := c.leader(c.tp); leader != nil && c.r.IntN(4) > 0 {
			c.at = leader
		}
		if c.conn, err = c.at.connect(); err != nil {
			return err
		}
		c.conn.Timeout = c.upTo(8*time.Second) + time.Second
	}
	if err = f(c.conn); err != nil {
		c.close()
	}
	return err
}

func (c *stickyClient) close() {
	c.conn.Close()
	c.conn = nil
}

func (c *stickyClient) upTo(d time.Duration) time.Duration {
	return time.Duration(c.r.Int64N(int64(d)))
}

func (c *stickyClient) batch(id int64, sequence int32) record.Batch {
	b := record.NewBuilder(record.None, 0)
	if id >= 0 {
		b.SetProducer(record.ProducerID(id), 0, sequence, false)
	}
	for range 1 + c.r.IntN(3) {
		b.Append(time.Now().UnixMilli(), nil, fmt.Append(nil, c.r.Uint64()))
	}
	return b.Build()
}

// produce retries each batch with acks=all until it is acknowledged. It is idempotent except on the trimmed
// partition, where a new replica would not know a producer whose batches were all deleted.
func (c *stickyClient) produce(ctx context.Context, acknowledged func()) {
	defer c.close()
	id, sequence := int64(-1), int32(0)
	for c.tp.Index != trimmedPartition && id < 0 && wait(ctx, 100*time.Millisecond) {
		_ = c.try(func(conn *chaos.Client) (err error) { // the id is -1 with an error
			id, _, err = conn.InitProducerID()
			return err
		})
	}
	for b := c.batch(id, sequence); wait(ctx, c.upTo(400*time.Millisecond)); {
		var at int64
		err := c.try(func(conn *chaos.Client) (err error) {
			at, err = conn.Produce(c.tp, b, -1)
			return err
		})
		if code, ok := errors.AsType[protocol.Error](err); ok && !code.Retriable() {
			c.checker.images.fail("non-retriable produce error for %v: %v", c.tp, err)
		}
		if err != nil {
			continue
		}
		c.acknowledged(b, at)
		acknowledged()
		sequence += b.Count()
		b = c.batch(id, sequence)
	}
}

// acknowledged enters a batch that this client has sent into the ledger.
func (c *stickyClient) acknowledged(b record.Batch, at int64) {
	b.SetBaseOffset(record.Offset(at))
	b.SetLeaderEpoch(-1)
	c.recordCommitted(b, at)
}

// recordCommitted adds batches to the ledger and returns the following offset.
func (c *stickyClient) recordCommitted(batches []byte, from int64) (next int64) {
	c.checker.withLedger(c.tp.Index, func(l *ledger) error {
		end, err := l.enter(batches, record.Offset(from), math.MaxInt64)
		next = int64(end)
		return err
	})
	return next
}

// produceAcksOne writes with acks=1, so that leaders have records that their followers lack.
func (c *stickyClient) produceAcksOne(ctx context.Context) {
	defer c.close()
	for wait(ctx, c.upTo(time.Second)) {
		_ = c.try(c.sendAcksOne) // acks=1 guarantees nothing
	}
}

func (c *stickyClient) sendAcksOne(conn *chaos.Client) error {
	_, err := conn.Produce(c.tp, c.batch(-1, 0), 1)
	return err
}

// consume reads from leaders and followers at both isolation levels, occasionally restarting from the beginning.
func (c *stickyClient) consume(ctx context.Context) {
	defer c.close()
	for next := int64(-1); wait(ctx, c.upTo(time.Second)); {
		err := c.try(func(conn *chaos.Client) (err error) {
			if next < 0 {
				next, err = conn.Offset(c.tp, -2)
				return err
			}
			if c.r.IntN(4) > 0 {
				next, err = c.readCommitted(conn, next)
				return err
			}
			f, err := conn.Fetch(c.tp, next, 1<<20)
			next = c.recordCommitted(f.Records, next)
			return err
		})
		if errors.Is(err, protocol.ErrOffsetOutOfRange) || c.r.IntN(20) == 0 {
			next = -1
		}
	}
}

// administer reassigns and moves partitions, elects leaders, changes min.insync.replicas and deletes records.
func (c *stickyClient) administer(ctx context.Context) {
	defer c.close()
	for wait(ctx, c.upTo(4*time.Second)) {
		all := []func(*chaos.Client) error{c.reassign, c.reassign, c.elect, c.configure, c.deleteRecords, c.moveLogDir}
		_ = c.try(all[c.r.IntN(len(all))]) // the images show the outcome
	}
}

// reassign reassigns a partition to two or more replicas, or cancels its reassignment.
func (c *stickyClient) reassign(conn *chaos.Client) error {
	tp := chaos.TP(replicatedTopic, c.r.Int32N(replicatedPartitions))
	if c.r.IntN(4) == 0 {
		tp = []chaos.Partition{offsetsLog, transactionsLog}[c.r.IntN(2)]
	}
	p := protocol.AlterPartitionReassignmentsRequestReassignablePartition{PartitionIndex: tp.Index}
	if n := []int{0, 2, 3, 3, 3, 4}[c.r.IntN(6)]; n <= len(c.Machines) {
		for _, i := range c.r.Perm(len(c.Machines))[:n] {
			p.Replicas = append(p.Replicas, int32(i+1))
		}
	}
	return conn.Call(&protocol.AlterPartitionReassignmentsRequest{
		TimeoutMs: 1000, AllowReplicationFactorChange: true,
		Topics: []protocol.AlterPartitionReassignmentsRequestReassignableTopic{{
			Name: tp.Topic, Partitions: []protocol.AlterPartitionReassignmentsRequestReassignablePartition{p},
		}},
	}, 1, &protocol.AlterPartitionReassignmentsResponse{})
}

// moveLogDir moves a partition to one of the log directories of the client's broker, which cancels an earlier move to another one.
func (c *stickyClient) moveLogDir(conn *chaos.Client) error {
	dirs := c.at.logDirs()
	return requestMove(conn, chaos.TP(replicatedTopic, c.r.Int32N(replicatedPartitions)), dirs[c.r.IntN(len(dirs))])
}

func (c *stickyClient) elect(conn *chaos.Client) error {
	return conn.Call(&protocol.ElectLeadersRequest{TimeoutMs: 1000}, 2, &protocol.ElectLeadersResponse{})
}

func (c *stickyClient) configure(conn *chaos.Client) error {
	n := []string{"2", "2", "3"}[c.r.IntN(3)]
	c.Note("setting min.insync.replicas to %s", n)
	return conn.SetConfig(replicatedTopic, "min.insync.replicas", n)
}

func (c *stickyClient) deleteRecords(conn *chaos.Client) error {
	before := max(c.checker.end(c.tp.Index)-record.Offset(c.r.IntN(5)), 0)
	c.checker.withLedger(c.tp.Index, func(l *ledger) error {
		l.requestedStart = max(l.requestedStart, before)
		return nil
	})
	_, err := conn.DeleteRecords(c.tp, int64(before))
	c.Note("delete records of %v below %d: %v", c.tp, before, err)
	// As in Kafka, the response does not wait for fenced replicas, so electing an ELR member can bring records back.
	p := c.checker.images.image().Topic(replicatedTopic).Partitions[c.tp.Index]
	if err == nil && len(p.ELR)+len(p.LastKnownELR) == 0 {
		c.checker.withLedger(c.tp.Index, func(l *ledger) error {
			l.confirmedStart = max(l.confirmedStart, before)
			return nil
		})
	}
	return err
}
