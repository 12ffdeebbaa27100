package broker

import (
	"context"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// clusterMetadataTopic is the name that Kafka's tools use for the metadata log.
const clusterMetadataTopic = "__cluster_metadata"

// DescribeQuorum (key 55, KIP-595, KIP-853)
//
//   - Describes the metadata quorum from Raft's state: the leader, the term as leader epoch, the commit index as
//     high watermark, voters and observers. Only partition 0 of __cluster_metadata is valid.
//   - Only the leader knows the progress of the others, so other nodes forward the request to it.
//   - A Jocko-specific tagged field marks the observers that an even number of voters is waiting for.
//
// v1 fetch times (KIP-836). v2 error messages, directories, nodes.
func (b *Broker) describeQuorum(ctx context.Context, rq *Request,
	m *protocol.DescribeQuorumRequest,
) *protocol.DescribeQuorumResponse {
	resp := &protocol.DescribeQuorumResponse{}
	if resp.ErrorCode, resp.ErrorMessage = rq.authError(toDescribeCluster); resp.ErrorCode != 0 {
		return resp
	}
	if len(m.Topics) != 1 || m.Topics[0].TopicName != clusterMetadataTopic ||
		len(m.Topics[0].Partitions) != 1 || m.Topics[0].Partitions[0].PartitionIndex != 0 {
		resp.Topics = unknownQuorums(m)
		return resp
	}
	leaderResp, err := b.Controller.DescribeQuorum(ctx, m)
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = protocol.CodeAndText(err)
		return resp
	}
	return leaderResp
}

// unknownQuorums returns UNKNOWN_TOPIC_OR_PARTITION for each requested partition.
func unknownQuorums(m *protocol.DescribeQuorumRequest) (
	topics []protocol.DescribeQuorumResponseTopicData,
) {
	for i := range m.Topics {
		t := &m.Topics[i]
		out := protocol.DescribeQuorumResponseTopicData{TopicName: t.TopicName}
		for j := range t.Partitions {
			out.Partitions = append(out.Partitions, protocol.DescribeQuorumResponsePartitionData{
				PartitionIndex: t.Partitions[j].PartitionIndex,
				ErrorCode:      int16(protocol.ErrUnknownTopicOrPartition),
			})
		}
		topics = append(topics, out)
	}
	return topics
}

// describeQuorumAsLeader describes the quorum. It returns ErrNotController if this node is not the leader.
func describeQuorumAsLeader(b *Broker) (*protocol.DescribeQuorumResponse, error) {
	st := b.Quorum()
	if !st.IsLeader {
		return nil, protocol.ErrNotController
	}
	data := protocol.DescribeQuorumResponsePartitionData{
		LeaderId: int32(st.Leader), LeaderEpoch: int32(st.Epoch),
		HighWatermark: st.CommitIndex,
		CurrentVoters: []protocol.DescribeQuorumResponseReplicaState{},
		Observers:     []protocol.DescribeQuorumResponseReplicaState{},
	}
	for _, s := range st.Voters {
		data.CurrentVoters = append(data.CurrentVoters, b.quorumMember(s, st.Leader))
	}
	for _, s := range st.Observers {
		observer := b.quorumMember(s, st.Leader)
		observer.AwaitsPromotion = st.AwaitsPromotion(b.image(), s.Directory)
		data.Observers = append(data.Observers, observer)
	}
	resp := &protocol.DescribeQuorumResponse{
		Topics: []protocol.DescribeQuorumResponseTopicData{{
			TopicName:  clusterMetadataTopic,
			Partitions: []protocol.DescribeQuorumResponsePartitionData{data},
		}},
	}
	for _, s := range slices.Concat(st.Voters, st.Observers) {
		resp.Nodes = append(resp.Nodes, protocol.DescribeQuorumResponseNode{
			NodeId: int32(s.ID), Listeners: clusterListener(b.image(), s),
		})
	}
	return resp, nil
}

// clusterListenerName is the name reported for the inter-node listener, which has no configured name.
const clusterListenerName = "CLUSTER"

// clusterListener returns the inter-node listener of a quorum member, or nil for a standalone node.
func clusterListener(img *metadata.Image,
	s metadata.QuorumMember,
) []protocol.DescribeQuorumResponseListener {
	n := img.NodeOf(s.Directory)
	if n == nil {
		return nil
	}
	host, text, err := net.SplitHostPort(n.Address)
	if err != nil {
		return nil
	}
	port, err := strconv.ParseUint(text, 10, 16)
	if err != nil {
		return nil
	}
	return []protocol.DescribeQuorumResponseListener{{
		Name: clusterListenerName, Host: host, Port: uint16(port),
	}}
}

// quorumMember describes one server of the quorum. The leader is always caught up with itself.
func (b *Broker) quorumMember(s metadata.QuorumMember,
	leader metadata.BrokerID,
) protocol.DescribeQuorumResponseReplicaState {
	out := protocol.DescribeQuorumResponseReplicaState{
		ReplicaId: int32(s.ID), ReplicaDirectoryId: s.Directory, LogEndOffset: s.LastIndex,
		LastFetchTimestamp: timestamp(b, s.Contact), LastCaughtUpTimestamp: timestamp(b, s.CaughtUp),
	}
	if s.ID == leader {
		now := b.Now().UnixMilli()
		out.LastFetchTimestamp, out.LastCaughtUpTimestamp = now, now
	}
	return out
}

// timestamp converts a monotonic time to Unix milliseconds on the broker's wall clock. The zero time becomes -1.
func timestamp(b *Broker, t time.Time) int64 {
	if t.IsZero() {
		return -1
	}
	return b.Now().Add(-time.Since(t)).UnixMilli()
}
