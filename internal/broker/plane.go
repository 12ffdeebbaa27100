package broker

import (
	"context"

	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/rpc"
)

// Register has the broker answer what other nodes ask of it: markers for partitions that it leads,
// whether partitions are part of transactions that it coordinates, and the state of the metadata
// quorum if it leads that.
func (b *Broker) Register(h rpc.Handlers) {
	h.Handle(protocol.DescribeQuorum, func(context.Context, metadata.BrokerID, protocol.Message) (
		protocol.Message, error,
	) {
		return ledQuorum(b)
	})
	handle(h, b.writeMarkers)
	handle(h, b.addForNode)
}

// handle has requests of a type from other nodes answered by f.
func handle[M, R protocol.Message](h rpc.Handlers, f func(context.Context, M) R) {
	var kind M
	h.Handle(kind.Key(), func(ctx context.Context, _ metadata.BrokerID,
		request protocol.Message,
	) (protocol.Message, error) {
		return f(ctx, request.(M)), nil
	})
}
