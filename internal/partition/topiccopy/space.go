package topiccopy

import (
	"context"
	"fmt"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// measureTimeout bounds the requests of MeasureSpace together.
const measureTimeout = 3 * time.Second

// MeasureSpace returns the bytes up to which the brokers accept new replicas. It returns -1 and an error if one does not respond.
func MeasureSpace(ctx context.Context, img *metadata.Image, nodes rpc.Caller) (total int64, _ error) {
	ctx, cancel := context.WithTimeout(ctx, measureTimeout)
	defer cancel()
	for b := range img.DataBrokers() {
		resp, err := nodes.Call(ctx, b.ID, new(protocol.DescribeReplicaUsageRequest))
		if err != nil {
			return -1, fmt.Errorf("the free space is unknown, because broker %d does not respond", b.ID)
		}
		usage := resp.Message.(*protocol.DescribeReplicaUsageResponse)
		available := usage.CopyLimitBytes
		for _, r := range usage.Replicas {
			available -= r.Bytes
		}
		total += max(available, 0)
	}
	return total, nil
}
