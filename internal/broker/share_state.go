package broker

import (
	"context"

	"github.com/travisjeffery/jocko/internal/coordinator/share"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/rpc"
)

// checkClusterAction adapts the handler of a share coordinator API to client listeners. If denied is set, h fails
// every partition with it.
func checkClusterAction[M, R protocol.Message](h func(b *Broker, ctx context.Context, denied error, m M) R,
) func(*Broker, context.Context, *Request, M) R {
	return func(b *Broker, ctx context.Context, rq *Request, m M) R {
		return h(b, ctx, rq.check(toClusterAction, ""), m)
	}
}

// handleShareState registers the handler of a share coordinator API for inter-node requests.
func handleShareState[M, R protocol.Message](h rpc.Handlers, f func(ctx context.Context, denied error, m M) R) {
	handle(h, func(ctx context.Context, m M) R { return f(ctx, nil, m) })
}

// runShareOperation runs op on the entries, or fails them if denied is set. It reports whether the response has
// results: as in Kafka, a request without a group ID gets none.
func runShareOperation(ctx context.Context, denied error, entries []share.Entry,
	op func(context.Context, []share.Entry),
) bool {
	switch {
	case denied != nil:
		for i := range entries {
			entries[i].State, entries[i].Err = share.State{DeliveryCompleteCount: -1}, denied
		}
	case len(entries) == 0 || entries[0].Group == "":
		return false
	default:
		op(ctx, entries)
	}
	return true
}

// CreateShareStateTopic creates the share coordinator's topic and waits until it is in the local image.
func (b *Broker) CreateShareStateTopic(ctx context.Context) error {
	rq := &Request{Image: b.image()}
	_, err := b.createInternal(ctx, rq, shareStateTopic(b.config(rq)))
	return err
}
