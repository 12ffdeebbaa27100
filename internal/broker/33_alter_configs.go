package broker

import (
	"context"
	"slices"

	"github.com/travisjeffery/jocko/internal/controller"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// AlterConfigs (key 33) replaces the configs of resources. It is forwarded to the controller; see
// controller.alterConfigs.
func (b *Broker) alterConfigs(ctx context.Context, rq *Request,
	m *protocol.AlterConfigsRequest,
) *protocol.AlterConfigsResponse {
	type resource = protocol.AlterConfigsRequestAlterConfigsResource
	type result = protocol.AlterConfigsResponseAlterConfigsResourceResponse
	invalid := controller.ValidateBrokerConfigs(rq.Image, m, b.Store.Self(), b.config(rq))
	var denied []result
	m.Resources = slices.DeleteFunc(m.Resources, func(r resource) bool {
		err := rq.checkConfigs(r.ResourceType, r.ResourceName, alterConfigPermissions)
		if err == nil {
			err = b.checkTargetBroker(r.ResourceType, r.ResourceName)
		}
		if err == nil {
			err = invalid[metadata.Resource{Type: r.ResourceType, Name: r.ResourceName}]
		}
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
		return &protocol.AlterConfigsResponse{Responses: denied}
	}
	resp := b.Controller.AlterConfigs(ctx, m)
	b.awaitCordon(ctx, rq)
	resp.Responses = append(resp.Responses, denied...)
	return resp
}

// checkTargetBroker rejects changes to another broker's configs or loggers, as Kafka does. Only that broker can
// validate a value against its own configuration.
func (b *Broker) checkTargetBroker(resourceType int8, name string) error {
	if resourceType == metadata.BrokerLoggerResource || resourceType == metadata.BrokerResource && name != "" {
		return b.checkSelf(name)
	}
	return nil
}
