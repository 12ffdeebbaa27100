package jockotest

import (
	"context"
	"math"

	"github.com/travisjeffery/jocko/internal/node"
)

// A TopicOption configures a topic.
type TopicOption func(*topicOptions)

type topicOptions struct {
	replicationFactor int // -1 for the default
	configs           map[string]string
}

// TopicConfig sets a topic config, such as retention.ms.
func TopicConfig(key, value string) TopicOption {
	return func(o *topicOptions) { o.configs[key] = value }
}

// ReplicationFactor sets the number of replicas of each partition. The default is default.replication.factor, which
// is the number of brokers, up to three.
func ReplicationFactor(n int) TopicOption { return func(o *topicOptions) { o.replicationFactor = n } }

// CreateTopic creates a topic. When it returns, the topic is ready for clients: the broker and the other brokers of
// its cluster know the leaders and have opened their replicas. Stopped, paused and isolated brokers are not awaited.
//
// It does not use a client listener, so it needs no credentials or ACLs. It fails the test if the topic exists, an
// argument is invalid, the broker is stopped, or the cluster has no majority.
func (b *Broker) CreateTopic(name string, partitions int, opts ...TopicOption) {
	b.tb.Helper()
	if b.local.Node() == nil {
		b.tb.Fatalf("jockotest: creating topic %s: the broker is stopped", name)
	}
	b.cluster.CreateTopic(name, partitions, opts...)
}

// CreateTopic creates a topic through any available broker; see Broker.CreateTopic.
func (c *Cluster) CreateTopic(name string, partitions int, opts ...TopicOption) {
	c.tb.Helper()
	o := topicOptions{replicationFactor: -1, configs: make(map[string]string)}
	for _, opt := range opts {
		opt(&o)
	}
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	// Counts are clamped, so that the controller rejects one that is out of range instead of seeing it wrapped.
	err := c.local.CreateTopic(ctx, node.TopicSpec{
		Name:              name,
		Partitions:        int32(min(max(partitions, math.MinInt32), math.MaxInt32)),
		ReplicationFactor: int16(min(max(o.replicationFactor, math.MinInt16), math.MaxInt16)),
		Configs:           o.configs,
	})
	if err != nil {
		c.tb.Fatalf("jockotest: creating topic %s: %v", name, err)
	}
}

// DeleteTopic deletes a topic, and returns when the available brokers have noticed. It fails the test if the topic does not exist,
// or if the cluster has no majority.
func (c *Cluster) DeleteTopic(name string) {
	c.tb.Helper()
	withWaitTimeout(c.tb, func(ctx context.Context) error { return c.api.DeleteTopic(ctx, name) })
}

// DeleteTopic is Cluster.DeleteTopic for the broker's cluster.
func (b *Broker) DeleteTopic(name string) {
	b.tb.Helper()
	b.cluster.DeleteTopic(name)
}
