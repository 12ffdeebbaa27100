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

// WholeLimit is the percentage for a copy that may use all of the space.
const WholeLimit = 100

// MeasureSpace returns the bytes that new replicas may add, until the logs reach a percentage of the size up to which the brokers accept
// such replicas. It returns -1 and an error if a broker does not respond.
func MeasureSpace(ctx context.Context, img *metadata.Image, nodes rpc.Caller, percent int64) (total int64, _ error) {
	ctx, cancel := context.WithTimeout(ctx, measureTimeout)
	defer cancel()
	for b := range img.DataBrokers() {
		resp, err := nodes.Call(ctx, b.ID, new(protocol.DescribeReplicaUsageRequest))
		if err != nil {
			return -1, fmt.Errorf("the free space is unknown, because broker %d does not respond", b.ID)
		}
		usage := resp.Message.(*protocol.DescribeReplicaUsageResponse)
		available := usage.CopyLimitBytes - usage.CopyLimitBytes/100*(WholeLimit-percent)
		for _, r := range usage.Replicas {
			available -= r.Bytes
		}
		total += max(available, 0)
	}
	return total, nil
}
