package group

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/testing/coordtest"
)

// benchConsumers returns a coordinator backed by an in-memory log, with topics t0, t1, ... of 100 partitions each.
func benchConsumers(b *testing.B, topics int, interval string) *Coordinator {
	records := []metadata.Record{
		&protocol.TopicRecord{Name: Topic, TopicId: protocol.UUID{1}},
		&protocol.PartitionRecord{
			TopicId: protocol.UUID{1}, Replicas: []int32{1}, Isr: []int32{1},
			Leader: 1, LeaderEpoch: 1,
		},
	}
	for i := range topics {
		id := topicID(fmt.Sprintf("t%d", i))
		records = append(records, &protocol.TopicRecord{Name: topicName(id), TopicId: id})
		for p := range int32(100) {
			records = append(records, &protocol.PartitionRecord{
				TopicId: id, PartitionId: p,
				Replicas: []int32{1}, Isr: []int32{1}, Leader: 1,
			})
		}
	}
	img, _, err := metadata.Empty().Apply(records)
	if err != nil {
		b.Fatal(err)
	}
	log := &coordtest.Log{MaxBytes: 1 << 20}
	cfg := config.NewBroker(config.Map{"group.consumer.assignment.interval.ms": interval})
	c := New(Options{
		Store: coordtest.Store(1, img),
		Log:   func(int32) (coordinator.Log, error) { return log, nil },
		Config: func() *config.Broker {
			return cfg
		}, Now: time.Now, Logger: slog.New(slog.DiscardHandler),
		NewID: func() protocol.UUID {
			return protocol.UUID{1}
		}, Metrics: new(metrics.Groups), Offsets: new(metrics.Offsets),
	})
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() { defer close(done); _ = c.Run(ctx) }()
	b.Cleanup(func() { cancel(); <-done })
	for {
		if _, err := c.List(ctx, nil, nil, nil); err == nil && len(c.Shards()) > 0 {
			return c
		}
	}
}

// benchConsumer simulates a consumer's heartbeats.
type benchConsumer struct {
	id     string
	topics []string
	epoch  int32
	owned  []protocol.ConsumerGroupHeartbeatRequestTopicPartitions
}

// heartbeat sends a heartbeat and applies the response.
func (m *benchConsumer) heartbeat(b *testing.B, c *Coordinator, group string) {
	rq := &protocol.ConsumerGroupHeartbeatRequest{
		GroupId: group, MemberId: m.id,
		MemberEpoch: m.epoch, RebalanceTimeoutMs: -1,
	}
	if m.epoch == 0 {
		rq.RebalanceTimeoutMs, rq.SubscribedTopicNames = 60_000, m.topics
	}
	rq.TopicPartitions = m.owned
	if rq.TopicPartitions == nil {
		rq.TopicPartitions = []protocol.ConsumerGroupHeartbeatRequestTopicPartitions{}
	}
	resp := c.ConsumerGroupHeartbeat(context.Background(), Client{ID: "c", Host: "/h", Version: 1},
		rq)
	if resp.ErrorCode != 0 {
		b.Fatal(codeName(resp.ErrorCode), orEmpty(resp.ErrorMessage))
	}
	m.epoch = resp.MemberEpoch
	if resp.Assignment != nil {
		m.owned = m.owned[:0]
		for _, tp := range resp.Assignment.TopicPartitions {
			m.owned = append(m.owned, protocol.ConsumerGroupHeartbeatRequestTopicPartitions(tp))
		}
	}
}

func consumersOf(n, topics int) []*benchConsumer {
	var names []string
	for i := range topics {
		names = append(names, fmt.Sprintf("t%d", i))
	}
	members := make([]*benchConsumer, n)
	for i := range members {
		members[i] = &benchConsumer{id: fmt.Sprintf("member-%04d", i), topics: names}
	}
	return members
}

// BenchmarkConsumerHeartbeat measures a no-op heartbeat in a group of 200 members and 2,000 partitions.
func BenchmarkConsumerHeartbeat(b *testing.B) {
	c := benchConsumers(b, 20, "0")
	members := consumersOf(200, 20)
	heartbeatUntilStable(b, c, "g", members)
	rq := &protocol.ConsumerGroupHeartbeatRequest{
		GroupId: "g", MemberId: members[7].id,
		MemberEpoch: members[7].epoch, RebalanceTimeoutMs: -1,
	}
	cl := Client{ID: "c", Host: "/h", Version: 1}
	b.ReportAllocs()
	for b.Loop() {
		if resp := c.ConsumerGroupHeartbeat(context.Background(), cl, rq); resp.ErrorCode != 0 {
			b.Fatal(codeName(resp.ErrorCode))
		}
	}
}

// heartbeatUntilStable makes all members heartbeat concurrently until the group is stable.
func heartbeatUntilStable(b *testing.B, c *Coordinator, group string,
	members []*benchConsumer,
) (rounds int) {
	for {
		var wg sync.WaitGroup
		for _, m := range members {
			wg.Go(func() { m.heartbeat(b, c, group) })
		}
		wg.Wait()
		rounds++
		d := c.ConsumerGroupDescribe(context.Background(), group)
		if d.GroupState == stateStable && len(d.Members) == len(members) {
			return rounds
		}
	}
}

// BenchmarkConsumerGroupConvergence measures how long 200 simultaneously joining members take to share 2,000
// partitions, without heartbeat intervals.
func BenchmarkConsumerGroupConvergence(b *testing.B) {
	c := benchConsumers(b, 20, "10")
	for i := 0; b.Loop(); i++ {
		rounds := heartbeatUntilStable(b, c, fmt.Sprintf("g%d", i), consumersOf(200, 20))
		b.ReportMetric(float64(rounds), "rounds")
	}
}

// BenchmarkConsumerAssignment measures a heartbeat that adds one member and recomputes the assignment of 1,000
// members and 10,000 partitions.
func BenchmarkConsumerAssignment(b *testing.B) {
	c := benchConsumers(b, 100, "3600000")
	members := consumersOf(1000, 100)
	for _, m := range members {
		m.heartbeat(b, c, "g")
	}
	sh := c.Shards()[0]
	for i := 0; b.Loop(); i++ {
		_, err := coordinator.Read(context.Background(), sh, func() bool {
			sh.StateMachine().(*StateMachine).groups["g"].(*consumerGroup).assignedAt = 0
			return true
		})
		if err != nil {
			b.Fatal(err)
		}
		extra := &benchConsumer{id: fmt.Sprintf("extra-%d", i), topics: members[0].topics}
		extra.heartbeat(b, c, "g")
	}
}
