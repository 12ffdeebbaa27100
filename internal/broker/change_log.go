package broker

import (
	"encoding/json"
	"log/slog"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/balance"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// logChange logs each metadata change that a request made, with the client that sent it.
func (b *Broker) logChange(rq *Request, request, response protocol.Message) {
	if b.AuditChanges != nil {
		b.logTimedOutChange(rq, response)
	}
	switch m := request.(type) {
	case *protocol.CreateTopicsRequest:
		if !m.ValidateOnly {
			b.logCreated(rq, response.(*protocol.CreateTopicsResponse))
		}
	case *protocol.DeleteTopicsRequest:
		b.logDeleted(rq, response.(*protocol.DeleteTopicsResponse))
	case *protocol.CreatePartitionsRequest:
		if !m.ValidateOnly {
			b.logPartitionsAdded(rq, m, response.(*protocol.CreatePartitionsResponse))
		}
	case *protocol.AlterConfigsRequest:
		if !m.ValidateOnly {
			b.logReplacedConfigs(rq, m, response.(*protocol.AlterConfigsResponse))
		}
	case *protocol.IncrementalAlterConfigsRequest:
		if !m.ValidateOnly {
			b.logAlteredConfigs(rq, m, response.(*protocol.IncrementalAlterConfigsResponse))
		}
	case *protocol.UnregisterBrokerRequest:
		if response.(*protocol.UnregisterBrokerResponse).ErrorCode == 0 {
			b.changeLogger(rq).Warn("broker unregistered; it will lead no partitions until it restarts",
				"broker", m.BrokerId)
		}
	case *protocol.AddRaftVoterRequest:
		if response.(*protocol.AddRaftVoterResponse).ErrorCode == 0 {
			b.changeLogger(rq).Warn("metadata quorum voter added", "node", m.VoterId, "directory",
				m.VoterDirectoryId)
		}
	case *protocol.RemoveRaftVoterRequest:
		if response.(*protocol.RemoveRaftVoterResponse).ErrorCode == 0 {
			b.changeLogger(rq).Warn("metadata quorum voter removed", "node", m.VoterId, "directory",
				m.VoterDirectoryId)
		}
	case *protocol.UnregisterControllerRequest:
		if response.(*protocol.UnregisterControllerResponse).ErrorCode == 0 {
			b.changeLogger(rq).Warn("node removed from cluster", "node", m.ControllerId)
		}
	case *protocol.AlterPartitionReassignmentsRequest:
		resp := response.(*protocol.AlterPartitionReassignmentsResponse)
		if len(resp.Status) > 0 {
			b.logOperation(rq, m.Operation)
		} else if b.AuditChanges != nil {
			b.logReassignments(rq, m, resp)
		}
	default:
		if b.AuditChanges != nil {
			b.logAuditedChange(rq, request, response)
		}
	}
}

// changeLogger returns the logger for the changes that a request makes, with fields that identify its sender.
func (b *Broker) changeLogger(rq *Request) *slog.Logger {
	logger := b.Logger
	if b.AuditChanges != nil {
		logger = b.AuditChanges.With("principal", rq.connection().principal.String())
	}
	return logger.With("client", rq.ClientID(), "address", rq.Conn.RemoteAddr().String())
}

// logOperation logs a balance.Operation that the controller accepted.
func (b *Broker) logOperation(rq *Request, request []byte) {
	var op balance.Operation
	_ = json.Unmarshal(request, &op) // the controller has parsed it
	fields := []any{"operation", string(op.Kind), "action", string(op.Action), "shorten_retention", op.ShortenRetention}
	switch op.Kind {
	case balance.Decommission, balance.Maintenance:
		fields = append(fields, "broker", op.Broker)
	case balance.ReplicationFactor:
		fields = append(fields, "topic", op.Topic, "replication_factor", op.Factor)
	case balance.Assignment:
		fields = append(fields, "topic", op.Topic, "partition", op.Partition, "replicas", op.Replicas)
	case balance.Rebalance:
		fields = append(fields, "unpin", op.Unpin)
	}
	b.changeLogger(rq).Info("cluster operation requested", fields...)
}

func (b *Broker) logCreated(rq *Request, resp *protocol.CreateTopicsResponse) {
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

func (b *Broker) logDeleted(rq *Request, resp *protocol.DeleteTopicsResponse) {
	for i := range resp.Responses {
		if t := &resp.Responses[i]; t.ErrorCode == 0 && t.Name != nil {
			b.changeLogger(rq).Info("topic deleted", "topic", *t.Name, "id", t.TopicId)
		}
	}
}

func (b *Broker) logPartitionsAdded(rq *Request, m *protocol.CreatePartitionsRequest,
	resp *protocol.CreatePartitionsResponse,
) {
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

func (b *Broker) logReplacedConfigs(rq *Request, m *protocol.AlterConfigsRequest,
	resp *protocol.AlterConfigsResponse,
) {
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
	case !known || set != nil && set.Get(name).Type == config.TypePassword:
		return s + "[hidden]"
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
