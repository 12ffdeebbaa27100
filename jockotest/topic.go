package jockotest

import (
	"context"
	"errors"
	"math"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/node"
)

// createTimeout bounds CreateTopic.
const createTimeout = 30 * time.Second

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
	brokers := []*Broker{b}
	if b.cluster != nil {
		brokers = b.cluster.Brokers
	}
	if b.runningNode() == nil {
		b.tb.Fatalf("jockotest: creating topic %s: the broker is stopped", name)
	}
	createTopic(b.tb, brokers, name, partitions, opts)
}

// CreateTopic creates a topic through any available broker; see Broker.CreateTopic.
func (c *Cluster) CreateTopic(name string, partitions int, opts ...TopicOption) {
	c.tb.Helper()
	createTopic(c.tb, c.Brokers, name, partitions, opts)
}

func createTopic(tb testing.TB, brokers []*Broker, name string, partitions int, opts []TopicOption) {
	tb.Helper()
	o := topicOptions{replicationFactor: -1, configs: make(map[string]string)}
	for _, opt := range opts {
		opt(&o)
	}
	// Counts are clamped, so that the controller rejects one that is out of range instead of seeing it wrapped.
	err := createOnAvailable(brokers, node.TopicSpec{
		Name:              name,
		Partitions:        int32(min(max(partitions, math.MinInt32), math.MaxInt32)),
		ReplicationFactor: int16(min(max(o.replicationFactor, math.MinInt16), math.MaxInt16)),
		Configs:           o.configs,
	})
	if err != nil {
		tb.Fatalf("jockotest: creating topic %s: %v", name, err)
	}
}

// createOnAvailable creates a topic and waits for the brokers that can receive it.
func createOnAvailable(brokers []*Broker, spec node.TopicSpec) error {
	var nodes []*node.Node
	for _, b := range brokers {
		if n := b.runningNode(); n != nil && (b.host == nil || b.host.reachable()) {
			nodes = append(nodes, n)
		}
	}
	if len(nodes) == 0 {
		return errors.New("every broker is stopped, paused or isolated")
	}
	ctx, cancel := context.WithTimeout(context.Background(), createTimeout)
	defer cancel()
	return nodes[0].CreateTopic(ctx, spec, nodes[1:]...)
}
