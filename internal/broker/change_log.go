package broker

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/base/redact"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// recordChanges logs the changes that a request made, as its row in the API table declares.
func (b *Broker) recordChanges(ctx context.Context, rq *Request, request, response protocol.Message) {
	a := &rq.api.auditing
	switch {
	case a.logChanges == nil:
	case b.AuditChanges != nil:
		b.logTimedOutChanges(rq, response, rq.change.interrupted || ctx.Err() != nil)
		a.logChanges(b, rq, request, response)
	case a.withoutAuditLog:
		a.logChanges(b, rq, request, response)
	}
}

// changeLogger returns the logger for the changes that a request makes, with fields that identify its sender.
func (b *Broker) changeLogger(rq *Request) *slog.Logger {
	logger := b.Logger
	if b.AuditChanges != nil {
		logger = b.AuditChanges.With("principal", rq.connection().principal.String())
	}
	// A client ID may have 32 KiB, and every line repeats it.
	return logger.With("client", fmt.Sprintf("%.256s", rq.ClientID()), "address", rq.Conn.RemoteAddr().String())
}

func (b *Broker) logBrokerUnregistered(rq *Request, m *protocol.UnregisterBrokerRequest,
	resp *protocol.UnregisterBrokerResponse,
) {
	if resp.ErrorCode == 0 {
		b.changeLogger(rq).Warn("broker unregistered; it will lead no partitions until it restarts", "broker", m.BrokerId)
	}
}

func (b *Broker) logVoterAdded(rq *Request, m *protocol.AddRaftVoterRequest, resp *protocol.AddRaftVoterResponse) {
	if resp.ErrorCode == 0 {
		b.changeLogger(rq).Warn("metadata quorum voter added", "node", m.VoterId, "directory", m.VoterDirectoryId)
	}
}

func (b *Broker) logVoterRemoved(rq *Request, m *protocol.RemoveRaftVoterRequest,
	resp *protocol.RemoveRaftVoterResponse,
) {
	if resp.ErrorCode == 0 {
		b.changeLogger(rq).Warn("metadata quorum voter removed", "node", m.VoterId, "directory", m.VoterDirectoryId)
	}
}

func (b *Broker) logNodeRemoved(rq *Request, m *protocol.UnregisterControllerRequest,
	resp *protocol.UnregisterControllerResponse,
) {
	if resp.ErrorCode == 0 {
		b.changeLogger(rq).Warn("node removed from cluster", "node", m.ControllerId)
	}
}

func (b *Broker) logTopicsCreated(rq *Request, m *protocol.CreateTopicsRequest, resp *protocol.CreateTopicsResponse) {
	if m.ValidateOnly {
		return
	}
	for i := range resp.Topics {
		t := &resp.Topics[i]
		if t.ErrorCode != 0 {
			continue
		}
		fields := []any{"topic", t.Name, "id", t.TopicId}
		if topic := b.image().Topic(t.Name); topic != nil && topic.ID == t.TopicId {
			fields = append(fields, "partitions", len(topic.Partitions), "replication_factor",
				len(topic.Partitions[0].Replicas))
		}
		b.changeLogger(rq).Info("topic created", fields...)
	}
}

// logAutoCreated logs a topic that a Metadata request created.
func (b *Broker) logAutoCreated(rq *Request, t *metadata.Topic) {
	b.changeLogger(rq).Info("topic created automatically", "topic", t.Name, "id", t.ID,
		"partitions", len(t.Partitions))
}

func (b *Broker) logTopicsDeleted(rq *Request, _ *protocol.DeleteTopicsRequest, resp *protocol.DeleteTopicsResponse) {
	for i := range resp.Responses {
		if t := &resp.Responses[i]; t.ErrorCode == 0 && t.Name != nil {
			b.changeLogger(rq).Info("topic deleted", "topic", *t.Name, "id", t.TopicId)
		}
	}
}

func (b *Broker) logPartitionsAdded(rq *Request, m *protocol.CreatePartitionsRequest,
	resp *protocol.CreatePartitionsResponse,
) {
	if m.ValidateOnly {
		return
	}
	counts := make(map[string]int32)
	for i := range m.Topics {
		counts[m.Topics[i].Name] = m.Topics[i].Count
	}
	for i := range resp.Results {
		if r := &resp.Results[i]; r.ErrorCode == 0 {
			b.changeLogger(rq).Info("topic altered", "topic", r.Name, "partitions", counts[r.Name])
		}
	}
}

func (b *Broker) logReplacedConfigs(rq *Request, m *protocol.AlterConfigsRequest, resp *protocol.AlterConfigsResponse) {
	if m.ValidateOnly {
		return
	}
	changes := make(map[metadata.Resource][]string)
	for i := range m.Resources {
		r := &m.Resources[i]
		set := make([]string, 0, len(r.Configs))
		for j := range r.Configs {
			set = append(set, formatConfigChange(r.ResourceType, r.Configs[j].Name, "=", r.Configs[j].Value))
		}
		changes[metadata.Resource{Type: r.ResourceType, Name: r.ResourceName}] = set
	}
	for i := range resp.Responses {
		r := &resp.Responses[i]
		set, ok := changes[metadata.Resource{Type: r.ResourceType, Name: r.ResourceName}]
		if r.ErrorCode == 0 && ok {
			b.logConfigs(rq, r.ResourceType, r.ResourceName, "replaced_by", set)
		}
	}
}

func (b *Broker) logAlteredConfigs(rq *Request, m *protocol.IncrementalAlterConfigsRequest,
	resp *protocol.IncrementalAlterConfigsResponse,
) {
	if m.ValidateOnly {
		return
	}
	changes := make(map[metadata.Resource][]string)
	for i := range m.Resources {
		r := &m.Resources[i]
		set := make([]string, 0, len(r.Configs))
		for j := range r.Configs {
			c := &r.Configs[j]
			set = append(set,
				formatConfigChange(r.ResourceType, c.Name, operators[c.ConfigOperation], c.Value))
		}
		changes[metadata.Resource{Type: r.ResourceType, Name: r.ResourceName}] = set
	}
	for i := range resp.Responses {
		r := &resp.Responses[i]
		set, ok := changes[metadata.Resource{Type: r.ResourceType, Name: r.ResourceName}]
		if r.ErrorCode == 0 && ok {
			b.logConfigs(rq, r.ResourceType, r.ResourceName, "changes", set)
		}
	}
}

// operators maps IncrementalAlterConfigs operations to their notation in the log.
var operators = map[int8]string{0: "=", 1: " deleted", 2: "+=", 3: "-="}

// formatConfigChange formats one config change. It hides passwords and the values of unknown keys.
func formatConfigChange(resource int8, name, operator string, value *string) string {
	sets := map[int8]*config.Set{
		metadata.TopicResource: config.Topics, metadata.BrokerResource: config.Brokers,
		metadata.GroupResource: config.Groups, metadata.ClientMetricsResource: config.Clients,
	}
	s := name + operator
	set := sets[resource]
	known := resource == metadata.BrokerLoggerResource || set != nil && set.Get(name) != nil
	switch {
	case value == nil || strings.HasSuffix(operator, "deleted"):
		return s
	case !known:
		return s + redact.Hidden
	case set != nil:
		return s + set.Get(name).Redact(*value)
	}
	return s + *value
}

// resourceLogKeys maps config resource types to log field keys.
var resourceLogKeys = map[int8]string{
	metadata.TopicResource: "topic", metadata.BrokerResource: "broker",
	metadata.BrokerLoggerResource: "broker_logger", metadata.GroupResource: "group",
	metadata.ClientMetricsResource: "client_metrics",
}

func (b *Broker) logConfigs(rq *Request, kind int8, name, changesKey string, set []string) {
	resourceKey := resourceLogKeys[kind]
	b.changeLogger(rq).Info("configs altered", resourceKey, name, changesKey, joinSorted(set))
}

// joinSorted sorts items in place and joins them with spaces.
func joinSorted(items []string) string {
	slices.Sort(items)
	return strings.Join(items, " ")
}
