package broker

import (
	"context"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// Register registers the broker's inter-node RPC handlers.
func (b *Broker) Register(h rpc.Handlers) {
	h.Handle(protocol.DescribeQuorum, func(context.Context, metadata.BrokerID, protocol.Message) (
		protocol.Message, error,
	) {
		return describeQuorumAsLeader(b)
	})
	handle(h, b.writeMarkers)
	handle(h, b.addPartitionsFromBroker)
	handle(h, b.produceFromBroker)
	handleShareState(h, b.Tenants, b.initializeShareGroupState)
	handleShareState(h, b.Tenants, b.readShareGroupState)
	handleShareState(h, b.Tenants, b.writeShareGroupState)
	handleShareState(h, b.Tenants, b.deleteShareGroupState)
	handleShareState(h, b.Tenants, b.readShareGroupStateSummary)
}

// handle registers f as the handler for inter-node requests of type M.
func handle[M, R protocol.Message](h rpc.Handlers, f func(context.Context, M) R) {
	var kind M
	h.Handle(kind.Key(), func(ctx context.Context, _ metadata.BrokerID,
		request protocol.Message,
	) (protocol.Message, error) {
		return f(ctx, request.(M)), nil
	})
}
