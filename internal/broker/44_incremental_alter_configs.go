package broker

import (
	"context"
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// Values of ConfigOperation.
const (
	deleteConfig   = 1
	subtractConfig = 3
)

// IncrementalAlterConfigs (key 44, KIP-339) sets, deletes, appends to and subtracts from individual configs. It is
// forwarded to the controller; see controller.alterConfigs.
func (b *Broker) incrementalAlterConfigs(ctx context.Context, rq *Request,
	m *protocol.IncrementalAlterConfigsRequest,
) *protocol.IncrementalAlterConfigsResponse {
	type resource = protocol.IncrementalAlterConfigsRequestAlterConfigsResource
	type result = protocol.IncrementalAlterConfigsResponseAlterConfigsResourceResponse
	alteration := b.newConfigAlteration(rq, m)
	var denied []result
	m.Resources = slices.DeleteFunc(m.Resources, func(r resource) bool {
		configs := make([]configValue, len(r.Configs))
		for i, c := range r.Configs {
			configs[i] = configValue{c.Name, c.Value, c.ConfigOperation == deleteConfig || c.ConfigOperation == subtractConfig}
		}
		err := b.admitConfigs(rq, alteration, metadata.Resource{Type: r.ResourceType, Name: r.ResourceName}, configs)
		if err != nil {
			code, text := protocol.CodeAndText(err)
			denied = append(denied, result{
				ErrorCode: code, ErrorMessage: text, ResourceType: r.ResourceType,
				ResourceName: r.ResourceName,
			})
		}
		return err != nil
	})
	if len(denied) > 0 && len(m.Resources) == 0 {
		return &protocol.IncrementalAlterConfigsResponse{Responses: denied}
	}
	resp := b.Controller.IncrementalAlterConfigs(ctx, m)
	b.awaitCordon(ctx, rq)
	resp.Responses = append(resp.Responses, denied...)
	return resp
}
