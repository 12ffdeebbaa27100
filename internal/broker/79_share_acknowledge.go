package broker

import (
	"context"
	"slices"

	"github.com/travisjeffery/jocko/internal/coordinator/sharepartition"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// ShareAcknowledge (key 79)
//
//   - Accepts, releases or rejects acquired records, or renews their locks, within a share session (KIP-932).
//   - A partition's acknowledgements are applied together or not at all. The response is sent once the share
//     coordinator has committed them.
//   - Session epoch -1 closes the session and releases the member's other records.
//
// v2 lock renewal (KIP-1222).
func (b *Broker) shareAcknowledge(ctx context.Context, rq *Request,
	m *protocol.ShareAcknowledgeRequest,
) *protocol.ShareAcknowledgeResponse {
	resp := new(protocol.ShareAcknowledgeResponse)
	var session *sharepartition.Session
	err := rq.checkShareMember(m.GroupId, m.MemberId)
	if err == nil {
		session, err = b.Shares.ContinueSession(*m.GroupId, *m.MemberId, m.ShareSessionEpoch)
	}
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = protocol.CodeAndText(err)
		return resp
	}
	// Apply all partitions before waiting for any, so that their commits overlap.
	var results []acknowledgeResult
	for _, t := range m.Topics {
		for _, p := range t.Partitions {
			tp := protocol.TopicIDPartition{TopicID: t.TopicId, Partition: p.PartitionIndex}
			results = append(results, rq.acknowledge(session, tp, p.AcknowledgementBatches, m.IsRenewAck))
		}
	}
	resp.AcquisitionLockTimeoutMs = int32(session.LockDuration().Milliseconds())
	// Closing releases the member's remaining records, so it must follow the acknowledgements.
	if m.ShareSessionEpoch == sharepartition.FinalEpoch {
		session.Close()
	}
	var endpoints shareEndpoints
	for _, t := range m.Topics {
		topic := protocol.ShareAcknowledgeResponseShareAcknowledgeTopicResponse{TopicId: t.TopicId}
		for i, r := range results[:len(t.Partitions)] {
			err := r.wait(ctx)
			if err == nil && len(t.Partitions[i].AcknowledgementBatches) == 0 {
				continue
			}
			p := protocol.ShareAcknowledgeResponsePartitionData{PartitionIndex: r.Partition}
			p.ErrorCode, p.ErrorMessage = protocol.CodeAndText(err)
			p.CurrentLeader = protocol.ShareAcknowledgeResponseLeaderIdAndEpoch(endpoints.addLeader(b, rq, r.TopicIDPartition, err))
			topic.Partitions = append(topic.Partitions, p)
		}
		results = results[len(t.Partitions):]
		if len(topic.Partitions) > 0 {
			resp.Responses = append(resp.Responses, topic)
		}
	}
	for _, e := range endpoints {
		resp.NodeEndpoints = append(resp.NodeEndpoints, protocol.ShareAcknowledgeResponseNodeEndpoint(e))
	}
	return resp
}

// checkShareMember returns an error unless the client may read in the share group and the IDs are valid.
func (rq *Request) checkShareMember(group, member *string) error {
	if group == nil {
		return protocol.Reject(protocol.ErrInvalidRequest, "The group ID is null.")
	}
	if err := checkShareGroup(rq, toReadGroup, *group); err != nil {
		return err
	}
	if *group == "" || member == nil || *member == "" || len(*member) > maxShareMemberID {
		return protocol.Reject(protocol.ErrInvalidRequest,
			"The group ID is empty, or the member ID is not 1 to 36 characters long.")
	}
	return nil
}

// acknowledgeResult is the outcome of one partition's acknowledgements.
type acknowledgeResult struct {
	protocol.TopicIDPartition
	commit *sharepartition.Commit
	err    error
}

// wait returns the result once the acknowledgements are durable.
func (a *acknowledgeResult) wait(ctx context.Context) error {
	if a.err != nil {
		return a.err
	}
	return a.commit.Wait(ctx.Done())
}

// acknowledge validates and applies one partition's acknowledgements.
func (rq *Request) acknowledge(s *sharepartition.Session, tp protocol.TopicIDPartition,
	acks []sharepartition.Acknowledgement, renew bool,
) acknowledgeResult {
	a := acknowledgeResult{TopicIDPartition: tp}
	topic := rq.Image.TopicByID(tp.TopicID)
	// A topic ID that the image lacks cannot be authorized, although the replica may already exist; see checkTopicID.
	if topic == nil {
		a.err = protocol.ErrUnknownTopicId
		return a
	}
	if a.err = sharepartition.CheckAcknowledgements(acks, renew); a.err == nil {
		a.err = rq.check(toReadTopic, topic.Name)
	}
	switch {
	case a.err != nil:
	case tp.Partition < 0 || int(tp.Partition) >= len(topic.Partitions):
		a.err = protocol.ErrUnknownTopicOrPartition
	case len(acks) > 0:
		a.commit, a.err = s.Acknowledge(tp, acks)
	}
	return a
}

// shareEndpoints holds the addresses of the leaders that a response names.
type shareEndpoints []protocol.ShareFetchResponseNodeEndpoint

// addLeader returns a partition's leader, and adds its address, if err means that the client's leader is stale.
func (e *shareEndpoints) addLeader(b *Broker, rq *Request, tp protocol.TopicIDPartition,
	err error,
) protocol.ShareFetchResponseLeaderIdAndEpoch {
	if err == nil {
		return protocol.ShareFetchResponseLeaderIdAndEpoch{}
	}
	part, _ := b.Replicas.VisibleByID(tp.TopicID, tp.Partition)
	at, moved := rq.currentLeader(err, topicKey{id: tp.TopicID}, true, tp.Partition, part)
	if !moved { // Kafka leaves 0, which franz-go takes for a broker ID, and stops fetching
		return protocol.ShareFetchResponseLeaderIdAndEpoch{LeaderId: -1, LeaderEpoch: -1}
	}
	known := slices.ContainsFunc(*e, func(n protocol.ShareFetchResponseNodeEndpoint) bool { return n.NodeId == int32(at.leader) })
	if at.address.Port != 0 && !known {
		*e = append(*e, protocol.ShareFetchResponseNodeEndpoint{
			NodeId: int32(at.leader), Host: at.address.Host, Port: at.address.Port, Rack: at.rack,
		})
	}
	return protocol.ShareFetchResponseLeaderIdAndEpoch{LeaderId: int32(at.leader), LeaderEpoch: int32(at.epoch)}
}
