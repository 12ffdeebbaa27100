package broker

import (
	"context"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// StreamsGroupTopologyDescriptionUpdate (key 93, KIP-1331)
//
//   - Kafka passes the description to a Java plugin, and has none by default. Jocko cannot load one, so it responds as
//     Kafka does without a plugin: with UNSUPPORTED_VERSION. Heartbeats never request a description, so clients do
//     not send one.
func (b *Broker) streamsGroupTopologyDescriptionUpdate(_ context.Context, rq *Request,
	m *protocol.StreamsGroupTopologyDescriptionUpdateRequest,
) *protocol.StreamsGroupTopologyDescriptionUpdateResponse {
	err := b.checkStreamsGroup(rq, toReadGroup, m.GroupId)
	if err == nil {
		err = protocol.Reject(protocol.ErrUnsupportedVersion,
			"The broker has no streams group topology description plugin configured.")
	}
	resp := &protocol.StreamsGroupTopologyDescriptionUpdateResponse{}
	resp.ErrorCode, resp.ErrorMessage = b.codeAndDetail(err)
	return resp
}
