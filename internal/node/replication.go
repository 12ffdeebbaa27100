package node

import (
	"context"
	"runtime"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/partition/replication"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// newReplication creates the component that replicates records between this broker and others.
func newReplication(n *Node) *replication.Replication {
	return replication.New(replication.Options{
		Store: n.store, Transport: n.env.Fetches(n.peers.transport), Logger: n.env.Logger,
		Epoch: func() int64 { return n.controllerClient.BrokerEpoch() },
		AlterPartition: func(ctx context.Context, m *protocol.AlterPartitionRequest) (
			*protocol.AlterPartitionResponse, error,
		) {
			return n.controllerClient.AlterPartition(ctx, m)
		},
		Limits: replicationLimits(n.env.Memory, n.env.Files, n.static), Pacer: n.dirs.Pacer(),
	})
}

// replicationLimits returns the fetch limits for a process that may use memory bytes and fdLimit file descriptors. Kafka
// accepts a wait time or partition size of 0, but between nodes those values request no records, so they are raised to 1.
func replicationLimits(memory int64, fdLimit int, l config.Lookup) replication.Limits {
	limits := replication.Limits{
		Wait:           max(config.ReplicaFetchWaitMaxMs.In(l), time.Millisecond),
		Backoff:        config.ReplicaFetchBackoffMs.In(l),
		PartitionBytes: int32(max(config.ReplicaFetchMaxBytes.In(l), 1)),
		Bytes:          int32(config.ReplicaFetchResponseMaxBytes.In(l)),
		CPUs:           runtime.GOMAXPROCS(0),
		Descriptors:    fetchDescriptors(fdLimit),
		FollowerReads:  config.ReplicaSelectorClass.In(l) == config.RackAware,
	}
	if !config.ReplicaFetchResponseMaxBytes.IsSet(l) {
		limits.BytesPerLeader = max(memory, 0) / 32
	}
	return limits
}
