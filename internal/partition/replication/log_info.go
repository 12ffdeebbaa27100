package replication

import (
	"context"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// handleGetReplicaLogInfo serves GetReplicaLogInfo, which the active controller uses to find the longest log among
// replicas outside the ISR.
func (r *Replication) handleGetReplicaLogInfo(_ context.Context, _ metadata.BrokerID,
	m protocol.Message,
) (protocol.Message, error) {
	r.sessions.mu.Lock()
	replicas := r.sessions.replicas
	r.sessions.mu.Unlock()
	if replicas == nil {
		return nil, protocol.ErrNotLeaderOrFollower
	}
	resp := &protocol.GetReplicaLogInfoResponse{}
	for _, t := range m.(*protocol.GetReplicaLogInfoRequest).TopicPartitions {
		info := protocol.GetReplicaLogInfoResponseTopicPartitionLogInfo{TopicId: t.TopicId}
		for _, index := range t.Partitions {
			p, err := replicas.ByID(t.TopicId, index)
			info.PartitionLogInfo = append(info.PartitionLogInfo, logInfoOf(p, index, err))
		}
		resp.TopicPartitionLogInfoList = append(resp.TopicPartitionLogInfoList, info)
	}
	return resp, nil
}

func logInfoOf(p *replica.Partition, index int32,
	err error,
) (info protocol.GetReplicaLogInfoResponsePartitionLogInfo) {
	info.Default()
	info.Partition = index
	switch {
	case err != nil:
		info.ErrorCode = protocol.CodeOf(err)
	case p.Log() == nil && p.Fault() != replica.FaultLost:
		info.ErrorCode = int16(protocol.ErrReplicaNotAvailable)
	case p.Log() == nil || p.Offline():
		info.ErrorCode = int16(protocol.ErrKafkaStorageError)
		info.Missing = p.Log() == nil
	default:
		end := p.Log().End()
		info.LogEndOffset = int64(end)
		if end > p.Log().Start() {
			info.LastWrittenLeaderEpoch = int32(p.Log().EpochFor(end - 1))
		}
	}
	return info
}
