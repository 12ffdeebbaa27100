package node

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// TopicSpec describes a topic to create. A count of -1 selects the broker's default.
type TopicSpec struct {
	Name              string
	Partitions        int32
	ReplicationFactor int16
	Configs           map[string]string
}

// CreateTopic creates a topic on behalf of the embedding process, without authentication, ACLs or quotas. It returns
// when the topic is in the metadata of this node and of others, and their replicas are open. The nodes must be ready.
//
// If the controller rejects the topic or does not respond, the error wraps a protocol.Error. If ctx ends after the
// topic was created, the error wraps that of ctx.
func (n *Node) CreateTopic(ctx context.Context, spec TopicSpec, others ...*Node) error {
	topic := protocol.CreateTopicsRequestCreatableTopic{
		Name: spec.Name, NumPartitions: spec.Partitions, ReplicationFactor: spec.ReplicationFactor,
	}
	for _, key := range slices.Sorted(maps.Keys(spec.Configs)) {
		topic.Configs = append(topic.Configs,
			protocol.CreateTopicsRequestCreatableTopicConfig{Name: key, Value: new(spec.Configs[key])})
	}
	request := protocol.NewCreateTopicsRequest()
	request.Topics = append(request.Topics, topic)
	result := n.controllerClient.CreateTopics(ctx, request).Topics[0]
	if code := protocol.Error(result.ErrorCode); code != 0 {
		if result.ErrorMessage == nil {
			return code
		}
		return protocol.Reject(code, *result.ErrorMessage)
	}
	created := n.store.Image().Index()
	for _, m := range append([]*Node{n}, others...) {
		if err := m.AwaitTopics(ctx, created, spec.Name); err != nil {
			return err
		}
	}
	return nil
}

// UpdateForTest commits the metadata records that decide returns for the latest image, and waits until this node has applied them.
// The node must be the active controller. It fails like controller.Controller.UpdateForTest.
func (n *Node) UpdateForTest(ctx context.Context, decide func(*metadata.Image) ([]metadata.Record, error)) error {
	return n.controller.UpdateForTest(ctx, decide)
}

// ID returns the node's ID.
func (n *Node) ID() metadata.BrokerID { return n.store.Self() }

// IsController reports whether the node believes that it is the active controller.
func (n *Node) IsController() bool { return n.controllerClient.Active() == n.ID() }

// AwaitTopics waits until the node has applied the metadata up to index, and has opened its replicas of topics. It fails when
// ctx ends.
func (n *Node) AwaitTopics(ctx context.Context, index uint64, topics ...string) error {
	if err := n.store.WaitApplied(ctx, index); err != nil {
		return fmt.Errorf("waiting for the metadata of broker %d: %w", n.store.Self(), err)
	}
	for _, name := range topics {
		if t := n.store.Image().Topic(name); t != nil {
			n.replicas.Wait(ctx, t.ID, time.Minute)
		}
	}
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("waiting for the replicas of broker %d: %w", n.store.Self(), err)
	}
	return nil
}

// LogEnd returns the end offset of this broker's replica of a partition, including the records that are not replicated yet. It
// fails if the broker has no open replica.
func (n *Node) LogEnd(topic string, partition int32) (int64, error) {
	p, err := n.replicas.ByName(topic, partition)
	if err != nil {
		return 0, err
	}
	log := p.Log()
	if log == nil {
		return 0, protocol.ErrReplicaNotAvailable
	}
	return int64(log.End()), nil
}
