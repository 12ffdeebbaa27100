package broker

import (
	"context"
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/controller"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// AlterConfigs (key 33) replaces the configs of resources. It is forwarded to the controller; see
// controller.alterConfigs.
func (b *Broker) alterConfigs(ctx context.Context, rq *Request,
	m *protocol.AlterConfigsRequest,
) *protocol.AlterConfigsResponse {
	type resource = protocol.AlterConfigsRequestAlterConfigsResource
	type result = protocol.AlterConfigsResponseAlterConfigsResourceResponse
	alteration := b.newConfigAlteration(rq, m)
	var denied []result
	m.Resources = slices.DeleteFunc(m.Resources, func(r resource) bool {
		configs := make([]configValue, len(r.Configs))
		for i, c := range r.Configs {
			configs[i] = configValue{name: c.Name, value: c.Value}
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
		return &protocol.AlterConfigsResponse{Responses: denied}
	}
	resp := b.Controller.AlterConfigs(ctx, m)
	b.awaitCordon(ctx, rq)
	resp.Responses = append(resp.Responses, denied...)
	return resp
}

// A configAlteration is what the resources of one AlterConfigs or IncrementalAlterConfigs request have in common.
type configAlteration struct {
	invalid     map[metadata.Resource]error // the broker resources that would get an invalid configuration
	next        *config.Broker              // this broker's configuration afterwards; nil if it is unknown
	replacesAll bool                        // the configs that the request omits are deleted
}

// A configValue is a config that a request sets. The value is nil if the request deletes it.
type configValue struct {
	name      string
	value     *string
	isRemoval bool // the value is deleted or subtracted
}

// newConfigAlteration validates the broker configs in m, but only for a client that may change them. Any other is
// rejected without that work.
func (b *Broker) newConfigAlteration(rq *Request, m protocol.Message) configAlteration {
	a := configAlteration{replacesAll: m.Key() == protocol.AlterConfigs}
	if rq.allows(toAlterClusterConfigs, "") {
		a.invalid, a.next = controller.ValidateBrokerConfigs(rq.Image, m, b.Store.Self(), b.config(rq))
	}
	return a
}

// admitConfigs returns an error if the change of one resource's configs must not be forwarded to the controller.
func (b *Broker) admitConfigs(rq *Request, a configAlteration, r metadata.Resource, configs []configValue) error {
	if err := rq.checkConfigs(r.Type, r.Name, alterConfigPermissions); err != nil {
		return err
	}
	for _, c := range configs {
		if err := b.checkDeadLetterQueue(rq, r.Type, c.name, c.value); err != nil {
			return err
		}
	}
	if err := b.checkRegistryConfigs(r, configs, a.replacesAll); err != nil {
		return err
	}
	if err := b.checkTargetBroker(r.Type, r.Name); err != nil {
		return err
	}
	if err := a.invalid[r]; err != nil {
		return err
	}
	return b.checkTLSChange(rq, r.Type, r.Name, a.next)
}

// checkDeadLetterQueue returns an error if a config names a group's dead-letter queue that the client may not write to,
// or may not create although the broker would. The broker later does both for the group without a check.
func (b *Broker) checkDeadLetterQueue(rq *Request, resourceType int8, name string, value *string) error {
	if resourceType != metadata.GroupResource || name != config.GroupErrorsDeadletterqueueTopicName.Name || value == nil {
		return nil
	}
	topic := config.GroupErrorsDeadletterqueueTopicName.In(config.Map{name: *value})
	if topic == "" {
		return nil
	}
	if err := rq.check(toWriteTopic, topic); err != nil {
		return err
	}
	wouldCreate := rq.Image.Topic(topic) == nil && config.ErrorsDeadletterqueueAutoCreateTopicsEnable.In(b.config(rq))
	if !wouldCreate || rq.hasPermission(toCreateInCluster, "") {
		return nil
	}
	return rq.check(toCreateTopic, topic)
}

// checkTargetBroker rejects changes to another broker's configs or loggers, as Kafka does. Only that broker can
// validate a value against its own configuration.
func (b *Broker) checkTargetBroker(resourceType int8, name string) error {
	if resourceType == metadata.BrokerLoggerResource || resourceType == metadata.BrokerResource && name != "" {
		return b.checkSelf(name)
	}
	return nil
}

// checkTLSChange rejects a change of this broker's own configs that would break a TLS listener. It reads the files
// that the request names, so it must run only after authorization (CVE-2026-112375).
func (b *Broker) checkTLSChange(rq *Request, resourceType int8, name string, next *config.Broker) error {
	if b.CheckTLS == nil || next == nil || resourceType != metadata.BrokerResource || name == "" {
		return nil
	}
	if err := b.CheckTLS(b.config(rq), next); err != nil {
		return protocol.Reject(protocol.ErrInvalidRequest, "Invalid TLS configuration: "+err.Error())
	}
	return nil
}
