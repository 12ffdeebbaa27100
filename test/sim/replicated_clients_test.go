package sim

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"net"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/record"
	"github.com/travisjeffery/jocko/test/chaos"
)

// connect returns a client that speaks to the machine's broker alone.
func (m *Machine) connect() (*chaos.Client, error) {
	return chaos.Connect(func() (net.Conn, error) { return m.c.dial(context.Background(), "tcp", m.Addr()) })
}

// stubbornClient stays with a broker for as long as that answers, whether it leads or only thinks so.
type stubbornClient struct {
	*replicated
	r    *rand.Rand
	tp   chaos.Partition
	conn *chaos.Client // nil: it has none
	at   *Machine      // where conn goes
}

func (h *replicated) client(partition int32) *stubbornClient {
	return h.clientOf(chaos.TP(replicatedTopic, partition))
}

func (h *replicated) clientOf(tp chaos.Partition) *stubbornClient {
	return &stubbornClient{replicated: h, r: h.stream(), tp: tp}
}

// try runs f on the client's connection. A new connection goes to the leader, or sometimes to another broker.
func (c *stubbornClient) try(f func(*chaos.Client) error) (err error) {
	if c.conn == nil {
		c.at = c.Machines[c.r.IntN(len(c.Machines))]
		if leader := c.leader(c.tp); leader != nil && c.r.IntN(4) > 0 {
			c.at = leader
		}
		if c.conn, err = c.at.connect(); err != nil {
			return err
		}
		c.conn.Patience = c.upTo(8*time.Second) + time.Second
	}
	if err = f(c.conn); err != nil {
		c.close()
	}
	return err
}

func (c *stubbornClient) close() {
	c.conn.Close()
	c.conn = nil
}

func (c *stubbornClient) upTo(d time.Duration) time.Duration {
	return time.Duration(c.r.Int64N(int64(d)))
}

func (c *stubbornClient) batch(id int64, sequence int32) record.Batch {
	b := record.NewBuilder(record.None, 0)
	if id >= 0 {
		b.SetProducer(record.ProducerID(id), 0, sequence, false)
	}
	for range 1 + c.r.IntN(3) {
		b.Append(time.Now().UnixMilli(), nil, fmt.Append(nil, c.r.Uint64()))
	}
	return b.Build()
}

// produce sends each batch with acks=all until it is acknowledged. The producer is idempotent unless records are
// deleted: a new replica doesn't know a producer whose batches are all gone.
func (c *stubbornClient) produce(ctx context.Context, acknowledged func()) {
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
		if code, answered := errors.AsType[protocol.Error](err); answered && !code.Retriable() {
			c.judge.images.fail("the producer of %v is refused for good: %v", c.tp, err)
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
func (c *stubbornClient) acknowledged(b record.Batch, at int64) {
	b.SetBaseOffset(record.Offset(at))
	b.SetLeaderEpoch(-1)
	c.told(b, at)
}

// told enters batches into the ledger, and returns the offset behind them.
func (c *stubbornClient) told(batches []byte, from int64) (next int64) {
	c.judge.with(c.tp.Index, func(l *ledger) error {
		behind, err := l.enter(batches, record.Offset(from), math.MaxInt64)
		next = int64(behind)
		return err
	})
	return next
}

// scribble writes with acks=1, so that leaders have records which their followers lack.
func (c *stubbornClient) scribble(ctx context.Context) {
	defer c.close()
	for wait(ctx, c.upTo(time.Second)) {
		_ = c.try(func(conn *chaos.Client) error { // nothing is promised
			_, err := conn.Produce(c.tp, c.batch(-1, 0), 1)
			return err
		})
	}
}

// consume reads from leaders and followers in both isolation levels, and begins again now and then.
func (c *stubbornClient) consume(ctx context.Context) {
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
			next = c.told(f.Records, next)
			return err
		})
		if errors.Is(err, protocol.ErrOffsetOutOfRange) || c.r.IntN(20) == 0 {
			next = -1
		}
	}
}

// administer moves partitions and leaders, changes min.insync.replicas, and deletes records.
func (c *stubbornClient) administer(ctx context.Context) {
	defer c.close()
	for wait(ctx, c.upTo(4*time.Second)) {
		all := []func(*chaos.Client) error{c.reassign, c.reassign, c.elect, c.configure, c.trim}
		_ = c.try(all[c.r.IntN(len(all))]) // the images tell what came of it
	}
}

// reassign gives a partition two replicas or more, or cancels that.
func (c *stubbornClient) reassign(conn *chaos.Client) error {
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

func (c *stubbornClient) elect(conn *chaos.Client) error {
	return conn.Call(&protocol.ElectLeadersRequest{TimeoutMs: 1000}, 2, &protocol.ElectLeadersResponse{})
}

func (c *stubbornClient) configure(conn *chaos.Client) error {
	n := []string{"2", "2", "3"}[c.r.IntN(3)]
	c.Note("min.insync.replicas is to be %s", n)
	return conn.SetConfig(replicatedTopic, "min.insync.replicas", n)
}

func (c *stubbornClient) trim(conn *chaos.Client) error {
	before := max(c.judge.end(c.tp.Index)-record.Offset(c.r.IntN(5)), 0)
	c.judge.with(c.tp.Index, func(l *ledger) error {
		l.mayStart = max(l.mayStart, before)
		return nil
	})
	_, err := conn.DeleteRecords(c.tp, int64(before))
	c.Note("records of %v below %d are to go: %v", c.tp, before, err)
	// As in Kafka, the answer doesn't wait for a fenced replica. One that may lead all the same can bring records back.
	p := c.judge.images.image().Topic(replicatedTopic).Partitions[c.tp.Index]
	if err == nil && len(p.ELR)+len(p.LastKnownELR) == 0 {
		c.judge.with(c.tp.Index, func(l *ledger) error {
			l.mustStart = max(l.mustStart, before)
			return nil
		})
	}
	return err
}
