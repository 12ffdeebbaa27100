package broker

import (
	"context"
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/coordinator/group"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// ConsumerGroupHeartbeat (key 68, KIP-848)
//
//   - A member joins with epoch 0, sends its subscription and owned partitions, and receives its epoch and
//     assignment. It leaves with epoch -1, or -2 if it is static and will return.
//   - On FENCED_MEMBER_EPOCH or UNKNOWN_MEMBER_ID, the member releases its partitions and rejoins.
//     UNRELEASED_INSTANCE_ID and FENCED_INSTANCE_ID mean that another member holds its instance ID. Other errors:
//     UNSUPPORTED_ASSIGNOR, GROUP_MAX_SIZE_REACHED, INVALID_REGULAR_EXPRESSION.
//   - A regular expression matches only the topics that the member whose heartbeat starts the resolution may describe.
//   - Returns UNSUPPORTED_VERSION if group.version is 0 or group.coordinator.rebalance.protocols does not include
//     consumer.
//
// v1 regular expression subscriptions; the member generates its ID.
func (b *Broker) consumerGroupHeartbeat(ctx context.Context, rq *Request,
	m *protocol.ConsumerGroupHeartbeatRequest,
) *protocol.ConsumerGroupHeartbeatResponse {
	b.noteMember(rq, m.MemberId)
	if !b.consumerProtocolEnabled(rq) {
		return &protocol.ConsumerGroupHeartbeatResponse{ErrorCode: int16(
			protocol.ErrUnsupportedVersion)}
	}
	err := rq.check(toReadGroup, m.GroupId)
	if err == nil {
		err = rq.checkAll(toDescribeTopic, m.SubscribedTopicNames)
	}
	if err != nil {
		return &protocol.ConsumerGroupHeartbeatResponse{ErrorCode: b.code(err)}
	}
	return b.Groups.ConsumerGroupHeartbeat(ctx, rq.clientWithPermissions(), m)
}

// clientWithPermissions is like client, but also sets CanDescribe.
func (rq *Request) clientWithPermissions() group.Client {
	client := rq.client()
	if authorizer, subject := rq.authorizer, rq.subject; authorizer != nil {
		client.CanDescribe = func(img *metadata.Image, topic string) bool {
			return authorizer.Allows(img.ACLIndex(), subject, toDescribeTopic.op, toDescribeTopic.on(topic))
		}
	}
	return client
}

// consumerProtocolEnabled reports whether groups may use the consumer protocol.
func (b *Broker) consumerProtocolEnabled(rq *Request) bool {
	return rq.Image.Feature("group.version") >= 1 &&
		slices.Contains(config.GroupCoordinatorRebalanceProtocols.In(b.config(rq)), "consumer")
}
