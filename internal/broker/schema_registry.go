package broker

import (
	"context"
	"errors"
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/registry"
)

var errRegistryTopic = protocol.Reject(protocol.ErrInvalidTopicException,
	"The built-in schema registry owns _schemas. To use another registry, remove schema.registry.listener from every broker.")

// isRegistryTopic reports whether a topic is reserved for the built-in schema registry.
func (b *Broker) isRegistryTopic(name string) bool {
	return name == registry.Topic && b.Registry.OwnsTopic()
}

// checkRegistryConfigs rejects a change that would let retention delete schemas. replacesAll is set for AlterConfigs.
func (b *Broker) checkRegistryConfigs(r metadata.Resource, configs []configValue, replacesAll bool) error {
	if r.Type != metadata.TopicResource || !b.isRegistryTopic(r.Name) {
		return nil
	}
	staysCompacted := !replacesAll
	for _, c := range configs {
		if c.name == config.CleanupPolicy.Name {
			staysCompacted = !c.isRemoval && c.value != nil && *c.value == "compact"
		}
	}
	if staysCompacted {
		return nil
	}
	return protocol.Reject(protocol.ErrPolicyViolation, "The built-in schema registry needs cleanup.policy=compact on _schemas.")
}

// filterRegistryTopic removes _schemas from a DeleteTopics request and returns its results. A new topic would assign the
// IDs in existing records to other schemas. The exception is a topic that a mirror is waiting to replace, as on a standby that
// registered its declared schemas before it had the mirror.
func (b *Broker) filterRegistryTopic(ctx context.Context, rq *Request, m *protocol.DeleteTopicsRequest,
) (rejected []protocol.DeleteTopicsResponseDeletableTopicResult) {
	t := rq.Image.Topic(registry.Topic)
	if t == nil || !b.Registry.OwnsTopic() || rq.Image.IsBeingCopied(t.ID) { // a mirror or a restore copies the IDs again
		return nil
	}
	matches := func(e protocol.DeleteTopicsRequestDeleteTopicState) bool {
		return e.TopicId == t.ID || e.Name != nil && *e.Name == t.Name
	}
	isRequested := slices.Contains(m.TopicNames, t.Name) || slices.ContainsFunc(m.Topics, matches)
	if !isRequested || b.blocksMirror(ctx, t.Name) {
		return nil
	}
	m.TopicNames = slices.DeleteFunc(m.TopicNames, func(name string) bool { return name == t.Name })
	m.Topics = slices.DeleteFunc(m.Topics, matches)
	code, text := protocol.CodeAndText(protocol.Reject(protocol.ErrPolicyViolation,
		"The built-in schema registry owns _schemas. To delete every schema, first remove schema.registry.listener from every broker."))
	return append(rejected, protocol.DeleteTopicsResponseDeletableTopicResult{Name: new(t.Name), TopicId: t.ID, ErrorCode: code, ErrorMessage: text})
}

// CreateSchemasTopic creates the schema registry's topic, unless it exists, and waits until it is in the local image. It
// returns the controller's reason for a rejection. Any other failure is COORDINATOR_NOT_AVAILABLE, and can be retried.
func (b *Broker) CreateSchemasTopic(ctx context.Context) error {
	b.failedCreations.Delete(registry.Topic)
	_, err := b.createInternal(ctx, &Request{Image: b.image()}, internalTopic{
		name: registry.Topic, partitions: 1, replicationFactor: config.OffsetsTopicReplicationFactor,
		configs: [][2]string{{"cleanup.policy", "compact"}, {"unclean.leader.election.enable", "false"}},
	})
	if failure, isRejected := b.failedCreations.Load(registry.Topic); isRejected && err != nil {
		return errors.New("it cannot be created: " + failure.(failedCreation).reason)
	}
	return err
}
