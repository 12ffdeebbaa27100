package node

import (
	"context"
	"fmt"
	"strconv"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// publishMinISR makes this node's static min.insync.replicas the cluster-wide default, unless one is set. Leaders
// and the controller must use the same value, so it has to be in the metadata (KIP-966).
func (p *peers) publishMinISR(ctx context.Context) error {
	n, key := p.n, config.MinInsyncReplicas.Name
	static := config.ConfiguredMinISR(config.Inherited{Broker: n.static})
	if static == 0 {
		return nil
	}
	own := strconv.Itoa(static)
	if all, ok := n.store.Image().Config(metadata.Resource{Type: metadata.BrokerResource})[key]; ok {
		if all != own {
			n.env.Logger.Warn("static min.insync.replicas ignored; cluster-wide default takes precedence",
				"node", own, "cluster", all)
		}
		return nil
	}
	resp := n.controllerClient.IncrementalAlterConfigs(ctx, &protocol.IncrementalAlterConfigsRequest{
		Resources: []protocol.IncrementalAlterConfigsRequestAlterConfigsResource{{
			ResourceType: metadata.BrokerResource,
			Configs:      []protocol.IncrementalAlterConfigsRequestAlterableConfig{{Name: key, Value: &own}},
		}},
	})
	if code := resp.Responses[0].ErrorCode; code != 0 {
		return fmt.Errorf("set cluster-wide default %s=%s: %w", key, own, protocol.Error(code))
	}
	n.env.Logger.Info("cluster-wide default min.insync.replicas set from this node's config", "value", own)
	return nil
}
