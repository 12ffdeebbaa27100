package broker

import (
	"context"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// OffsetForLeaderEpoch (key 23)
//
//   - Returns the end offset of a leader epoch in the leader's log: the start of the next epoch, or the log end
//     offset for the latest. Clients compare it with their position to detect truncation (KIP-101, KIP-279,
//     KIP-320).
//   - An epoch outside the range known to the log returns -1.
//
// v2 current leader epoch. v3 replica ID. v4 flexible.
func (b *Broker) offsetForLeaderEpoch(_ context.Context, rq *Request,
	m *protocol.OffsetForLeaderEpochRequest,
) *protocol.OffsetForLeaderEpochResponse {
	resp := &protocol.OffsetForLeaderEpochResponse{}
	all := rq.hasPermission(toClusterAction, "")
	for i := range m.Topics {
		t := &m.Topics[i]
		denied := !all && !rq.authorized(toDescribeTopic, t.Topic)
		out := protocol.OffsetForLeaderEpochResponseOffsetForLeaderTopicResult{Topic: t.Topic}
		for j := range t.Partitions {
			p := &t.Partitions[j]
			result := protocol.OffsetForLeaderEpochResponseEpochEndOffset{
				Partition:   p.Partition,
				LeaderEpoch: -1, EndOffset: -1,
			}
			part, err := b.Replicas.ByName(t.Topic, p.Partition)
			if denied {
				err = protocol.ErrTopicAuthorizationFailed
			}
			if err == nil {
				end, e := part.EpochEnd(record.LeaderEpoch(p.CurrentLeaderEpoch),
					record.LeaderEpoch(p.LeaderEpoch))
				if err = e; err == nil {
					result.LeaderEpoch, result.EndOffset = int32(end.Epoch), int64(end.End)
				}
			}
			result.ErrorCode = b.code(err)
			out.Partitions = append(out.Partitions, result)
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}
