package broker

import (
	"context"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// ElectLeaders (key 43, KIP-460) is forwarded to the controller; see controller.electLeaders.
func (b *Broker) electLeaders(ctx context.Context, rq *Request,
	m *protocol.ElectLeadersRequest,
) *protocol.ElectLeadersResponse {
	if code, text := rq.authError(toAlterCluster); code != 0 {
		return electLeadersError(m, code, text)
	}
	return b.Controller.ElectLeaders(ctx, m)
}

// electLeadersError returns a response with the error at the top level and on each partition.
func electLeadersError(m *protocol.ElectLeadersRequest, code int16,
	text *string,
) *protocol.ElectLeadersResponse {
	resp := &protocol.ElectLeadersResponse{
		ErrorCode:              code,
		ReplicaElectionResults: []protocol.ElectLeadersResponseReplicaElectionResult{},
	}
	for _, t := range m.TopicPartitions {
		result := protocol.ElectLeadersResponseReplicaElectionResult{Topic: t.Topic}
		for _, index := range t.Partitions {
			result.PartitionResult = append(result.PartitionResult,
				protocol.ElectLeadersResponsePartitionResult{
					PartitionId: index, ErrorCode: code, ErrorMessage: text,
				})
		}
		resp.ReplicaElectionResults = append(resp.ReplicaElectionResults, result)
	}
	return resp
}
