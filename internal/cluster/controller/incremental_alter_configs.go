package controller

import (
	"context"
	"strconv"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// The operations of IncrementalAlterConfigs (KIP-339).
const (
	setConfig      = 0
	deleteConfig   = 1
	appendConfig   = 2
	subtractConfig = 3
)

// IncrementalAlterConfigs changes individual configs of resources.
func (c *Client) IncrementalAlterConfigs(ctx context.Context,
	m *protocol.IncrementalAlterConfigsRequest,
) *protocol.IncrementalAlterConfigsResponse {
	resp, err := send[*protocol.IncrementalAlterConfigsResponse](ctx, c, m, defaultTimeoutMs)
	if err != nil {
		return incrementalAlterConfigsResponse(rejectChanges(incrementalChanges(m), err))
	}
	return resp
}

func (c *Controller) decideIncrementalAlterConfigs(img *metadata.Image,
	m *protocol.IncrementalAlterConfigsRequest,
) ([]metadata.Record, *protocol.IncrementalAlterConfigsResponse) {
	records, results := alterConfigs(img, incrementalChanges(m), c.Broker(img))
	if m.ValidateOnly {
		records = nil
	}
	return records, incrementalAlterConfigsResponse(results)
}

// incrementalAlterConfigsResponse converts results to an IncrementalAlterConfigs response.
func incrementalAlterConfigsResponse(results []resourceResult) *protocol.IncrementalAlterConfigsResponse {
	resp := protocol.IncrementalAlterConfigsResponse{
		Responses: []protocol.IncrementalAlterConfigsResponseAlterConfigsResourceResponse{},
	}
	for _, r := range results {
		resp.Responses = append(resp.Responses,
			protocol.IncrementalAlterConfigsResponseAlterConfigsResourceResponse{
				ErrorCode: r.code, ErrorMessage: r.message, ResourceType: r.resource.Type,
				ResourceName: r.resource.Name,
			})
	}
	return &resp
}

func incrementalChanges(m *protocol.IncrementalAlterConfigsRequest) []resourceChange {
	changes := make([]resourceChange, 0, len(m.Resources))
	for i := range m.Resources {
		r := &m.Resources[i]
		ch := resourceChange{resource: metadata.Resource{
			Type: r.ResourceType,
			Name: r.ResourceName,
		}}
		for j := range r.Configs {
			ch.ops = append(ch.ops, configOp{
				r.Configs[j].Name, r.Configs[j].ConfigOperation,
				r.Configs[j].Value,
			})
		}
		changes = append(changes, ch)
	}
	return changes
}

// apply applies one operation to after.
func (k *resourceKind) apply(after map[string]string, op configOp, before map[string]string,
	broker *config.Broker,
) error {
	switch op.op {
	case setConfig:
		after[op.name] = *op.value
	case deleteConfig:
		delete(after, op.name)
	case appendConfig, subtractConfig:
		return k.applyToList(after, op, before, broker)
	default:
		return protocol.Reject(protocol.ErrInvalidRequest, "Unknown operation type id "+
			strconv.Itoa(int(op.op)))
	}
	return nil
}

// applyToList appends elements to a list or subtracts them. If the resource does not set the key, it starts from the
// effective value.
func (k *resourceKind) applyToList(after map[string]string, op configOp, before map[string]string,
	broker *config.Broker,
) error {
	var key *config.Key
	if k.keys != nil {
		key = k.keys.Get(op.name)
	}
	if key == nil || key.Type != config.TypeList || !k.lists {
		return k.notAListError(op)
	}
	if op.op == appendConfig {
		after[op.name] = key.Append(k.effective(before, broker), *op.value)
	} else {
		after[op.name] = key.Subtract(k.effective(before, broker), *op.value)
	}
	return nil
}

// notAListError returns the error for APPEND or SUBTRACT on a key that does not support it.
func (k *resourceKind) notAListError(op configOp) error {
	upper, lower := "APPEND", "append"
	if op.op == subtractConfig {
		upper, lower = "SUBTRACT", "subtract"
	}
	switch k.keys {
	case nil:
		return protocol.Reject(protocol.ErrInvalidRequest,
			upper+" operation is not allowed for the BROKER_LOGGER resource")
	case config.Brokers:
		return protocol.Reject(protocol.ErrInvalidConfig, "Config value "+lower+
			" is not allowed for config key: "+op.name)
	}
	return protocol.Reject(protocol.ErrInvalidConfig, "Can't "+upper+" to key "+op.name+
		" because its type is not LIST.")
}
