package broker

import (
	"bytes"
	"context"
	"errors"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/registry"
	"github.com/travisjeffery/jocko/internal/tenant"
)

var errRegistryTopic = protocol.Reject(protocol.ErrInvalidTopicException,
	"The built-in schema registry owns _schemas. To use another registry, remove schema.registry.listener from every broker.")

// isRegistryTopic reports whether a topic is reserved for the built-in schema registry.
func (b *Broker) isRegistryTopic(name string) bool {
	return name == registry.Topic && b.Registry.OwnsTopic()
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

// callRegistry serves a request of the schema registry's REST API as the connection's principal, so that Jocko's tools
// need no second address or login. The registry authorizes and audits it.
func (b *Broker) callRegistry(ctx context.Context, rq *Request, m *protocol.DescribeClusterRequest,
) *protocol.CallSchemaRegistryResponse {
	tenant.EndTurn(ctx)
	c := rq.connection()
	return b.Registry.Call(ctx, &protocol.CallSchemaRegistryRequest{
		Method: m.RegistryMethod, Target: m.RegistryTarget,
		Body:      bytes.Clone(m.RegistryBody), // the call may outlive the frame
		Principal: c.principal.String(), Groups: c.groups, Address: rq.Conn.RemoteAddr().String(),
		IsTrusted: rq.Conn.IsInProcess(),
	})
}
