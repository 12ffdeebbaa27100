package broker

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/coordinator/group"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// StreamsGroupHeartbeat (key 88, KIP-1071)
//
//   - A member joins with epoch 0 and its topology, reports the tasks it owns, and receives its epoch and its active
//     and standby tasks. It leaves with epoch -1, or -2 if it is static and will return.
//   - Missing or incorrectly partitioned topics are statuses of a successful response. Missing internal topics are
//     created with the client's permissions and quota; the status gives the reason if that fails.
//   - STREAMS_INVALID_TOPOLOGY rejects a topology that is malformed, too large, or has a cycle that leaves a partition
//     count undefined. A topology that differs from the group's returns INVALID_REQUEST, as does a source topic regex.
//   - Returns UNSUPPORTED_VERSION if streams.version is 0 or group.coordinator.rebalance.protocols does not include
//     streams.
//
// v1 64-bit acceptable recovery lag, status for missing client tags.
func (b *Broker) streamsGroupHeartbeat(ctx context.Context, rq *Request,
	m *protocol.StreamsGroupHeartbeatRequest,
) *protocol.StreamsGroupHeartbeatResponse {
	b.noteMember(rq, m.MemberId)
	err := b.checkStreamsGroup(rq, toReadGroup, m.GroupId)
	if err == nil && m.Topology != nil {
		err = checkTopologyTopics(rq, m.Topology)
	}
	var result group.StreamsHeartbeatResult
	if err == nil {
		result, err = b.Groups.StreamsGroupHeartbeat(ctx, rq.clientWithPermissions(), m)
	}
	if err != nil {
		resp := &protocol.StreamsGroupHeartbeatResponse{AcceptableRecoveryLag: -1, Status: []protocol.StreamsGroupHeartbeatResponseStatus{}}
		resp.ErrorCode, resp.ErrorMessage = b.codeAndDetail(err)
		return resp
	}
	// The topics are created here and not by the coordinator, because their creation needs the client's permissions and
	// quota, and must not block the coordinator's goroutine.
	resp := result.Response
	for i := range resp.Status {
		if s := &resp.Status[i]; s.StatusCode == group.StatusMissingInternalTopics && len(result.MissingTopics) > 0 {
			s.StatusDetail += b.createStreamsTopics(ctx, rq, result.MissingTopics, resp.HeartbeatIntervalMs)
		}
	}
	return resp
}

// checkStreamsGroup returns an error unless streams groups are enabled and the client has a permission on the group.
func (b *Broker) checkStreamsGroup(rq *Request, a permission, group string) error {
	if rq.Image.Feature("streams.version") < 1 ||
		!slices.Contains(config.GroupCoordinatorRebalanceProtocols.In(b.config(rq)), "streams") {
		return protocol.ErrUnsupportedVersion
	}
	return rq.check(a, group)
}

// checkTopologyTopics checks the names of a topology's topics and that the client may describe them. The response's
// statuses reveal whether these topics exist and their partition counts. The checks run here because the coordinator
// knows nothing of ACLs.
func checkTopologyTopics(rq *Request, t *protocol.StreamsGroupHeartbeatRequestTopology) error {
	var names, internal, invalid []string
	for _, s := range t.Subtopologies {
		names = append(append(names, s.SourceTopics...), s.RepartitionSinkTopics...)
		for _, topic := range slices.Concat(s.RepartitionSourceTopics, s.StateChangelogTopics) {
			names = append(names, topic.Name)
		}
	}
	slices.Sort(names)
	names = slices.Compact(names)
	for _, name := range names {
		if metadata.IsInternal(name) {
			internal = append(internal, name)
		} else if metadata.CheckTopicName(name) != nil {
			invalid = append(invalid, name)
		}
	}
	switch {
	case len(internal) > 0:
		return protocol.Reject(protocol.ErrStreamsInvalidTopology, fmt.Sprintf(
			"Use of Kafka internal topics %s in a Kafka Streams topology is prohibited.", strings.Join(internal, ",")))
	case len(invalid) > 0:
		return protocol.Reject(protocol.ErrStreamsInvalidTopology, fmt.Sprintf(
			"Topic names %.1000s are not valid topic names.", strings.Join(invalid, ",")))
	}
	return rq.checkAll(toDescribeTopic, names)
}

// maxCreationFailures limits the failures that a status lists.
const maxCreationFailures = 3

// createStreamsTopics creates a streams group's internal topics as a CreateTopics request of the client would, and
// returns the failures as text to append to the status. It waits for at most half a heartbeat interval; the creation
// continues regardless, and the next heartbeat retries it.
func (b *Broker) createStreamsTopics(ctx context.Context, rq *Request,
	topics []protocol.CreateTopicsRequestCreatableTopic, heartbeatIntervalMs int32,
) (detail string) {
	m := &protocol.CreateTopicsRequest{Topics: topics, TimeoutMs: max(1, heartbeatIntervalMs/2)}
	ctx, cancel := context.WithTimeout(ctx, time.Duration(m.TimeoutMs)*time.Millisecond)
	defer cancel()
	resp := b.createPermittedTopics(ctx, rq, m, b.automaticMutations(rq))
	b.logTopicsCreated(rq, m, resp)
	var denied, failed []string
	for _, t := range resp.Topics {
		switch code := protocol.Error(t.ErrorCode); {
		case code == protocol.ErrTopicAuthorizationFailed:
			denied = append(denied, t.Name)
		case code == protocol.ErrRequestTimedOut:
			b.logTimedOutChange(rq, t.Name)
		case code == 0, code == protocol.ErrTopicAlreadyExists: // another member's heartbeat may have created it
		case len(failed) == maxCreationFailures:
		case t.ErrorMessage != nil:
			failed = append(failed, fmt.Sprintf("%s (%.1000s)", t.Name, *t.ErrorMessage))
		default:
			failed = append(failed, fmt.Sprintf("%s (%s)", t.Name, code.Message()))
		}
	}
	if len(denied) > 0 {
		detail += fmt.Sprintf("; Unauthorized to CREATE on topics %.1000s.", strings.Join(denied, ", "))
	}
	if len(failed) > 0 {
		detail += "; Creation failed: " + strings.Join(failed, ", ") + "."
	}
	return detail
}
