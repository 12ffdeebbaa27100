package broker

import (
	"context"
	"strconv"
	"strings"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// The types of coordinators.
const (
	groupCoordinator       = 0
	transactionCoordinator = 1
	shareCoordinator       = 2
)

// FindCoordinator (key 10)
//
//   - Returns the leader of the internal topic partition that a group ID, transactional ID or share partition maps to.
//   - The topic is created on first use, before the response. Kafka instead returns COORDINATOR_NOT_AVAILABLE and
//     lets the client retry.
//
// v1 key types, error message. v4 multiple keys (KIP-699). v6 share groups.
func (b *Broker) findCoordinator(ctx context.Context, rq *Request,
	m *protocol.FindCoordinatorRequest,
) *protocol.FindCoordinatorResponse {
	resp := &protocol.FindCoordinatorResponse{NodeId: -1, Port: -1}
	if rq.Version() < 4 {
		id, l, err := b.coordinatorOf(ctx, rq, m.KeyType, m.CoordinatorKey)
		code, text := protocol.CodeAndText(err)
		if err == nil {
			none := "NONE" // Kafka's message for success
			text = &none
		}
		resp.ErrorCode, resp.ErrorMessage, resp.NodeId, resp.Host, resp.Port = code, text,
			int32(id), l.Host, l.Port
		return resp
	}
	for _, key := range m.CoordinatorKeys {
		id, l, err := b.coordinatorOf(ctx, rq, m.KeyType, key)
		none := ""
		resp.Coordinators = append(resp.Coordinators, protocol.FindCoordinatorResponseCoordinator{
			Key: key, NodeId: int32(id), Host: l.Host, Port: l.Port, ErrorCode: b.code(err),
			ErrorMessage: &none,
		})
	}
	return resp
}

// coordinatorOf returns the coordinator of key and its address on the client's listener.
func (b *Broker) coordinatorOf(ctx context.Context, rq *Request, keyType int8,
	key string,
) (metadata.BrokerID, metadata.Listener, error) {
	none := metadata.Listener{Port: -1}
	var spec internalTopic
	var authErr error
	switch cfg := b.config(rq); {
	case keyType == groupCoordinator:
		spec, authErr = offsetsTopic(cfg), rq.check(toDescribeGroup, key)
	case keyType == transactionCoordinator:
		spec, authErr = transactionTopic(cfg), rq.check(toDescribeTxnID, key)
	case keyType == shareCoordinator && !rq.authorized(toClusterAction, ""):
		authErr = protocol.ErrClusterAuthorizationFailed
	case keyType == shareCoordinator && rq.Version() >= 6:
		if !isShareKey(key) {
			return -1, none, protocol.ErrInvalidRequest
		}
		spec = shareStateTopic(cfg)
	default:
		return -1, none, protocol.ErrInvalidRequest
	}
	if authErr != nil {
		return -1, none, authErr
	}
	t := rq.Image.Topic(spec.name)
	if t == nil {
		var err error
		if t, err = b.createInternal(ctx, rq, spec); err != nil {
			return -1, none, err
		}
	}
	p := t.Partitions[coordinator.PartitionFor(key, len(t.Partitions))]
	if a := b.partitionAvailability(rq, t, p); a.err == nil {
		return a.leader, a.address, nil
	}
	return -1, none, protocol.ErrCoordinatorNotAvailable
}

// isShareKey reports whether key has the form group:topic-id:partition. The group may contain colons.
func isShareKey(key string) bool {
	rest, index := cutLast(key)
	group, id := cutLast(rest)
	_, idErr := protocol.ParseUUID(id)
	_, indexErr := strconv.ParseInt(index, 10, 32)
	return strings.TrimSpace(group) != "" && idErr == nil && indexErr == nil
}

// cutLast cuts a string at its last colon.
func cutLast(s string) (before, after string) {
	i := strings.LastIndexByte(s, ':')
	if i < 0 {
		return "", s
	}
	return s[:i], s[i+1:]
}
