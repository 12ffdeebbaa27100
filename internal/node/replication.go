package node

import (
	"context"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/replication"
)

// newReplication makes what moves records between this broker and others.
func newReplication(n *Node) *replication.Replication {
	return replication.New(replication.Options{
		Store: n.store, Nodes: n.env.Calls(n.peers.plane.Bulk()), Logger: n.env.Logger,
		Epoch: func() int64 { return n.decisions.BrokerEpoch() },
		AlterPartition: func(ctx context.Context, m *protocol.AlterPartitionRequest) (
			*protocol.AlterPartitionResponse, error,
		) {
			return n.decisions.AlterPartition(ctx, m)
		},
		Limits: replication.Limits{
			Wait:           config.ReplicaFetchWaitMaxMs.In(n.static),
			Backoff:        config.ReplicaFetchBackoffMs.In(n.static),
			PartitionBytes: int32(config.ReplicaFetchMaxBytes.In(n.static)),
			Bytes:          int32(memoryFor(n.env.Memory, 32, config.ReplicaFetchResponseMaxBytes, n.static)),
		},
	})
}
