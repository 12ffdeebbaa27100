package topiccopy

import (
	"context"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/coordinator/group"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// sendTimeout bounds all attempts of SendOffsets together.
const sendTimeout = 3 * time.Second

// SendOffsets sends a request to its group coordinator, and retries for a few seconds. It returns the coordinator's error, or
// REQUEST_TIMED_OUT. It can be repeated.
func SendOffsets(ctx context.Context, store *metadata.Store, nodes rpc.Caller, req *protocol.CopyGroupOffsetsRequest,
) (result *protocol.CopyGroupOffsetsResponse, err error) {
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	err = rpc.Retry(ctx, func() (retry bool, err error) {
		t := store.Image().Topic(group.Topic)
		if t == nil {
			return false, protocol.ErrCoordinatorNotAvailable
		}
		index := req.OffsetsPartition
		if len(req.LogStarts) == 0 {
			index = coordinator.PartitionFor(req.GroupId, len(t.Partitions))
		}
		resp, err := nodes.Call(ctx, t.Partitions[index].Leader, req)
		if err == nil {
			result = resp.Message.(*protocol.CopyGroupOffsetsResponse)
		}
		return rpc.IsRetriable(err), err
	})
	return result, err
}

// RegisterOffsets makes this node's group coordinator serve the requests of SendOffsets.
func RegisterOffsets(h rpc.Handlers, store *metadata.Store, groups *group.Coordinator) {
	h.Handle(protocol.CopyGroupOffsets, func(ctx context.Context, _ metadata.BrokerID, request protocol.Message) (protocol.Message, error) {
		req := request.(*protocol.CopyGroupOffsetsRequest)
		if store.WaitApplied(ctx, uint64(req.MetadataOffset)) != nil {
			return nil, protocol.ErrRequestTimedOut
		}
		if len(req.LogStarts) > 0 {
			return new(protocol.CopyGroupOffsetsResponse), groups.RaiseOffsets(ctx, req)
		}
		return groups.CopyOffsets(ctx, req)
	})
}
