package node

import (
	"context"
	"fmt"
	"strconv"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// shareMinISR makes the min.insync.replicas that this node was started with the cluster-wide default, unless there is
// one. Leaders and the controller have to count alike, so the value has to be in the metadata (KIP-966).
func (p *peers) shareMinISR(ctx context.Context) error {
	n, key := p.n, config.MinInsyncReplicas.Name
	static := config.MinISRSet(config.Inherited{Broker: n.static})
	if static == 0 {
		return nil
	}
	own := strconv.Itoa(static)
	if all, ok := n.store.Image().Config(metadata.Resource{Type: metadata.BrokerResource})[key]; ok {
		if all != own {
			n.env.Logger.Warn("this node's min.insync.replicas has no effect: the cluster-wide default counts",
				"node", own, "cluster", all)
		}
		return nil
	}
	resp := n.decisions.IncrementalAlterConfigs(ctx, &protocol.IncrementalAlterConfigsRequest{
		Resources: []protocol.IncrementalAlterConfigsRequestAlterConfigsResource{{
			ResourceType: metadata.BrokerResource,
			Configs:      []protocol.IncrementalAlterConfigsRequestAlterableConfig{{Name: key, Value: &own}},
		}},
	})
	if code := resp.Responses[0].ErrorCode; code != 0 {
		return fmt.Errorf("making %s=%s the cluster-wide default: %w", key, own, protocol.Error(code))
	}
	n.env.Logger.Info("this node's min.insync.replicas is the cluster-wide default now", "value", own)
	return nil
}
