package broker

import (
	"context"

	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/coordinator/share"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/tenant"
)

// checkClusterAction adapts the handler of a share coordinator API to client listeners. If denied is set, h fails
// every partition with it.
func checkClusterAction[M, R protocol.Message](h func(b *Broker, ctx context.Context, denied error, m M) R,
) func(*Broker, context.Context, *Request, M) R {
	return func(b *Broker, ctx context.Context, rq *Request, m M) R {
		return h(b, ctx, rq.check(toClusterAction, ""), m)
	}
}

// handleShareState registers the handler of a share coordinator API for inter-node requests. They run on behalf of the
// tenant that they name.
func handleShareState[M, R protocol.Message](h rpc.Handlers, tenants *tenant.Ledger,
	f func(ctx context.Context, denied error, m M) R,
) {
	handle(h, func(ctx context.Context, m M) R {
		// A call from this node has the context of the client's request, whose authorization is not safe for concurrent
		// use. The group coordinator has repeated it.
		ctx = coordinator.WithAuthorization(ctx, func() error { return nil })
		if owner := rpc.TenantOf(ctx); owner != "" {
			ctx = tenant.NewContext(ctx, tenants.Account(owner))
		}
		return f(ctx, nil, m)
	})
}

// A shareStateRequest is a request to one of the five share coordinator APIs. They have the same structure and rules,
// but unrelated generated types, so each handler only converts from and to its own.
type shareStateRequest struct {
	group  string
	topics []shareStateEntries
}

// shareStateEntries holds the partitions of one topic in a request.
type shareStateEntries struct {
	id      protocol.UUID
	entries []share.Entry
}

func (r *shareStateRequest) addTopic(id protocol.UUID) {
	r.topics = append(r.topics, shareStateEntries{id: id})
}

// addPartition adds a partition to the topic that was added last.
func (r *shareStateRequest) addPartition(index int32, state share.State) {
	r.addChange(index, state, -1)
}

// addChange is like addPartition for a request of a group coordinator.
func (r *shareStateRequest) addChange(index int32, state share.State, coordinatorEpoch int32) {
	t := &r.topics[len(r.topics)-1]
	key := share.Key{Group: r.group, TopicID: t.id, Partition: index}
	t.entries = append(t.entries, share.Entry{Key: key, State: state, CoordinatorEpoch: coordinatorEpoch})
}

// run runs op on all partitions, or fails them if denied is set, and returns the results in request order. As in
// Kafka, an authorized request gets no results at all if it lacks a group ID or has a topic without partitions.
func (r *shareStateRequest) run(ctx context.Context, denied error,
	op func(context.Context, []share.Entry),
) []shareStateEntries {
	if denied != nil {
		for _, t := range r.topics {
			for i := range t.entries {
				t.entries[i].State = share.State{DeliveryCompleteCount: -1}
				t.entries[i].Err = denied
			}
		}
		return r.topics
	}
	var all []share.Entry
	for _, t := range r.topics {
		if len(t.entries) == 0 {
			return nil
		}
		all = append(all, t.entries...)
	}
	if r.group == "" || len(all) == 0 {
		return nil
	}
	op(ctx, all) // one call, so that the topics share appends and the wait for replication
	for _, t := range r.topics {
		n := copy(t.entries, all)
		all = all[n:]
	}
	return r.topics
}

// CreateShareStateTopic creates the share coordinator's topic, unless it exists, and waits until it is in the local
// image. Every failure is COORDINATOR_NOT_AVAILABLE, and can be retried.
func (b *Broker) CreateShareStateTopic(ctx context.Context) error {
	rq := &Request{Image: b.image()}
	_, err := b.createInternal(ctx, rq, shareStateTopic(b.config(rq)))
	return err
}
