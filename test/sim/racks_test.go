package sim

import (
	"context"
	"fmt"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// fetched counts the bytes that a client fetched from each broker.
type fetched struct {
	mu sync.Mutex
	by map[int32]int
}

// OnBrokerE2E implements kgo.HookBrokerE2E.
func (f *fetched) OnBrokerE2E(meta kgo.BrokerMetadata, key int16, e kgo.BrokerE2E) {
	if key != int16(protocol.Fetch) {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.by[meta.NodeID] += e.BytesRead
}

func (f *fetched) reset() map[int32]int {
	f.mu.Lock()
	defer f.mu.Unlock()
	by := f.by
	f.by = make(map[int32]int)
	return by
}

// TestConsumersReadInTheirRack checks that a consumer with a rack fetches from the replica in that rack, and from
// another one if it dies (KIP-392).
func TestConsumersReadInTheirRack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := New(t, 1, 3, config.Map{"replica.selector.class": config.RackAware})
		defer c.Close()
		for _, m := range c.Machines {
			m.Configs = config.Map{"broker.rack": fmt.Sprint("rack ", m.Number)}
			m.Start()
		}
		c.awaitServing(t)
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
		defer cancel()
		producer := c.Client(c.Machines, kgo.DisableIdempotentWrite(), kgo.DefaultProduceTopic("t"),
			kgo.ProducerBatchCompression(kgo.NoCompression()))
		defer producer.Close()
		if _, err := kadm.NewClient(producer).CreateTopic(ctx, 1, 3, nil, "t"); err != nil {
			t.Fatal(err)
		}
		leader, followers := c.awaitReplicas(t, producer, "t")
		near := followers[0]
		ids := map[*Machine]int32{leader: c.id(t, producer, leader), near: c.id(t, producer, near)}
		f := &fetched{by: make(map[int32]int)}
		consumer := c.Client(c.Machines, kgo.Rack(fmt.Sprint("rack ", near.Number)),
			kgo.ConsumeTopics("t"), kgo.WithHooks(f),
			// how long the client sticks to an unresponsive replica
			kgo.RecheckPreferredReplicaInterval(20*time.Second))
		defer consumer.Close()
		next := 0
		exchange := func() {
			t.Helper()
			for range 10 {
				value := fmt.Sprintf("%01000d", next)
				if err := producer.ProduceSync(ctx, kgo.StringRecord(value)).FirstErr(); err != nil {
					t.Fatal(err)
				}
				var records []*kgo.Record
				for len(records) == 0 && ctx.Err() == nil {
					records = consumer.PollFetches(ctx).Records()
				}
				if len(records) != 1 || string(records[0].Value) != value {
					t.Fatalf("got %d records, want only record %d", len(records), next)
				}
				next++
			}
		}
		exchange()
		f.reset()
		exchange()
		if by := f.reset(); by[ids[near]] < 10_000 || by[ids[leader]] > 1000 {
			t.Errorf("got bytes fetched by broker %v, want most from the same-rack replica", by)
		}
		near.Kill()
		exchange()
		exchange()
		if by := f.reset(); by[ids[leader]] < 10_000 {
			t.Errorf("without the same-rack replica: got bytes fetched by broker %v, want at least 10000 from the leader", by)
		}
	})
}

// id is the broker that runs on a machine.
func (c *Cluster) id(t *testing.T, client *kgo.Client, m *Machine) int32 {
	t.Helper()
	for id, at := range c.byID(t, client) {
		if at == m {
			return id
		}
	}
	return -1
}

// byID maps broker IDs to machines according to Metadata.
func (c *Cluster) byID(t *testing.T, client *kgo.Client) map[int32]*Machine {
	t.Helper()
	brokers, err := kadm.NewClient(client).ListBrokers(context.Background())
	if err != nil {
		t.Fatal(err)
	}
	by := make(map[int32]*Machine)
	for _, b := range brokers {
		for _, m := range c.Machines {
			if m.Addr() == net.JoinHostPort(b.Host, fmt.Sprint(b.Port)) {
				by[b.NodeID] = m
			}
		}
	}
	return by
}

// awaitReplicas waits until a topic's only partition has a full ISR and returns its leader and followers.
func (c *Cluster) awaitReplicas(t *testing.T, client *kgo.Client, topic string) (leader *Machine,
	followers []*Machine,
) {
	t.Helper()
	for range 600 {
		topics, err := kadm.NewClient(client).ListTopics(context.Background(), topic)
		if err != nil {
			t.Fatal(err)
		}
		p := topics[topic].Partitions[0]
		if len(p.Replicas) > 0 && len(p.ISR) == len(p.Replicas) && p.Leader >= 0 {
			by := c.byID(t, client)
			for _, id := range p.Replicas {
				if id != p.Leader {
					followers = append(followers, by[id])
				}
			}
			return by[p.Leader], followers
		}
		time.Sleep(100 * time.Millisecond)
	}
	t.Fatalf("not all replicas of %s are in sync", topic)
	return nil, nil
}
