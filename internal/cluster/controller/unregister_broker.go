package controller

import (
	"context"
	"fmt"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// UnregisterBroker removes a broker's registration, whether or not it is alive. The broker registers again when it
// next starts.
func (c *Client) UnregisterBroker(ctx context.Context,
	m *protocol.UnregisterBrokerRequest,
) *protocol.UnregisterBrokerResponse {
	resp, err := send[*protocol.UnregisterBrokerResponse](ctx, c, m, defaultTimeoutMs)
	if err != nil {
		resp = &protocol.UnregisterBrokerResponse{}
		resp.ErrorCode, resp.ErrorMessage = protocol.CodeAndText(err)
	}
	return resp
}

// decideUnregisterBroker processes an UnregisterBroker request.
func decideUnregisterBroker(img *metadata.Image,
	m *protocol.UnregisterBrokerRequest,
) ([]metadata.Record, *protocol.UnregisterBrokerResponse) {
	resp := &protocol.UnregisterBrokerResponse{ErrorMessage: new("")}
	records, err := unregisterBroker(img, metadata.BrokerID(m.BrokerId))
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = protocol.CodeAndText(err)
	}
	return records, resp
}

// unregisterBroker removes the broker from all leaderships and ISRs, and then unregisters it.
func unregisterBroker(img *metadata.Image, id metadata.BrokerID) ([]metadata.Record, error) {
	broker := img.Broker(id)
	if broker == nil || img.IsDedicatedController(id) {
		return nil, protocol.Reject(protocol.ErrBrokerIdNotRegistered,
			fmt.Sprintf("Broker ID %d is not currently registered", id))
	}
	return append(removeFromAllISRs(img, id, cleanShutdown), &protocol.UnregisterBrokerRecord{
		BrokerId: int32(id), BrokerEpoch: broker.Epoch,
	}), nil
}
