package broker

import (
	"context"
	"runtime"
	"slices"
	"strconv"

	"github.com/travisjeffery/jocko/internal/cluster/controller"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// DescribeConfigs (key 32)
//
//   - Returns the effective configs of topics, brokers, broker loggers, client metrics and groups: value, source
//     and, on request, the synonyms that it overrides. Sensitive values are omitted.
//   - A broker resource without a name is the cluster-wide default.
//   - A broker describes only its own configs and loggers.
//   - The derived sizes effective.retention.bytes and effective.segment.bytes are returned only when requested by
//     name, because they would confuse tools that diff or copy topic configs.
//
// v1 synonyms. v3 types and documentation. v4 flexible.
func (b *Broker) describeConfigs(_ context.Context, rq *Request,
	m *protocol.DescribeConfigsRequest,
) *protocol.DescribeConfigsResponse {
	resp := &protocol.DescribeConfigsResponse{Results: []protocol.DescribeConfigsResponseDescribeConfigsResult{}}
	tooMany := checkDescribedResources(rq, len(m.Resources))
	var topics []string
	for _, r := range m.Resources {
		if r.ResourceType == metadata.TopicResource {
			topics = append(topics, r.ResourceName)
		}
	}
	// The other resources have configs whether or not they exist.
	if len(m.Resources)-len(topics) <= fewElements {
		limitIfRepeated(rq, topics)
	}
	for i := range m.Resources {
		r := &m.Resources[i]
		out := protocol.DescribeConfigsResponseDescribeConfigsResult{
			ResourceType: r.ResourceType, ResourceName: r.ResourceName,
			Configs: []protocol.DescribeConfigsResponseDescribeConfigsResourceResult{},
		}
		slices.Sort(r.ConfigurationKeys)
		var entries []config.Entry
		err := tooMany
		if err == nil {
			entries, err = b.configEntries(rq, r, m.OnlyTopicOverrides)
		}
		if err == nil {
			out.ErrorMessage = new("") // Kafka sends an empty message on success
		} else {
			out.ErrorCode, out.ErrorMessage = protocol.CodeAndText(err)
		}
		if len(r.ConfigurationKeys) == 0 {
			out.Configs = slices.Grow(out.Configs, len(entries))
		}
		for j := range entries {
			if e := &entries[j]; keyRequested(r.ConfigurationKeys, e.Name) {
				out.Configs = append(out.Configs, describeEntry(e, m.IncludeSynonyms,
					m.IncludeDocumentation))
			}
		}
		resp.Results = append(resp.Results, out)
		if !rq.chargeResults(len(out.Configs)) {
			return nil
		}
	}
	return resp
}

// checkDescribedResources limits the resources of a request. Every group name has configs, so only the number of
// topics is limited by the cluster's size. The limit does not reveal topics that the client may not describe.
func checkDescribedResources(rq *Request, n int) error {
	limit := controller.MaxRecordsPerRequest
	if n <= limit {
		return nil
	}
	for t := range rq.Image.Topics() {
		if rq.hasPermission(toDescribeTopicConfigs, t.Name) {
			limit++
		}
	}
	return controller.CheckLimit(n, limit, "resources")
}

// configEntries lists the configs of one resource.
func (b *Broker) configEntries(rq *Request,
	r *protocol.DescribeConfigsRequestDescribeConfigsResource, onlyTopicOverrides bool,
) ([]config.Entry, error) {
	if err := rq.checkConfigs(r.ResourceType, r.ResourceName, describeConfigPermissions); err != nil {
		return nil, err
	}
	own := rq.Image.Config(metadata.Resource{Type: r.ResourceType, Name: r.ResourceName})
	switch r.ResourceType {
	case metadata.TopicResource:
		if metadata.CheckTopicName(r.ResourceName) != nil {
			return nil, protocol.ErrInvalidTopicException
		}
		t := rq.Image.Topic(r.ResourceName)
		if t == nil {
			return nil, protocol.ErrUnknownTopicOrPartition
		}
		isWanted := func(name string) bool {
			_, isSet := own[name]
			return keyRequested(r.ConfigurationKeys, name) && (isSet || !onlyTopicOverrides)
		}
		entries := config.DescribeTopicKeys(own, b.config(rq), t.Partitions[0].EstablishedReplicas(), isWanted)
		if len(r.ConfigurationKeys) > 0 && b.Derived != nil {
			entries = append(entries, b.Derived(r.ResourceName)...)
		}
		return entries, nil
	case metadata.BrokerResource:
		if r.ResourceName == "" {
			return config.DescribeClusterDefault(own), nil
		}
		if err := b.checkSelf(r.ResourceName); err != nil {
			return nil, err
		}
		entries := config.DescribeBroker(b.config(rq))
		config.ReplaceDefault(entries, config.NumReplicaFetchers, config.DefaultReplicaFetchers(runtime.GOMAXPROCS(0), rq.Image.DataBrokerCount()))
		return entries, nil
	case metadata.BrokerLoggerResource:
		if err := b.checkSelf(r.ResourceName); err != nil {
			return nil, err
		}
		return b.loggerEntries(), nil
	case metadata.ClientMetricsResource:
		if r.ResourceName == "" {
			return nil, protocol.Reject(protocol.ErrInvalidRequest,
				"Client metrics subscription name must not be empty")
		}
		return config.DescribeClientMetrics(own), nil
	case metadata.GroupResource:
		if r.ResourceName == "" {
			return nil, protocol.Reject(protocol.ErrInvalidRequest, "Group name must not be empty")
		}
		return config.DescribeGroup(own, b.config(rq)), nil
	}
	return nil, protocol.Reject(protocol.ErrInvalidRequest, "Unsupported resource type: "+
		strconv.Itoa(int(r.ResourceType)))
}

// checkSelf returns an error unless name is this broker's ID.
func (b *Broker) checkSelf(name string) error {
	id, err := strconv.ParseInt(name, 10, 32)
	if err != nil {
		return protocol.Reject(protocol.ErrInvalidRequest,
			"Broker id must be an integer, but it is: "+name)
	}
	if metadata.BrokerID(id) != b.Store.Self() {
		return protocol.Reject(protocol.ErrInvalidRequest, "Unexpected broker id, expected "+
			strconv.Itoa(int(b.Store.Self()))+", but received "+name)
	}
	return nil
}

// keyRequested reports whether name is in keys, which must be sorted. A null or empty list matches every name.
func keyRequested(keys []string, name string) bool {
	_, found := slices.BinarySearch(keys, name)
	return found || len(keys) == 0
}

func describeEntry(e *config.Entry, synonyms,
	docs bool,
) protocol.DescribeConfigsResponseDescribeConfigsResourceResult {
	out := protocol.DescribeConfigsResponseDescribeConfigsResourceResult{
		Name: e.Name, Value: e.Value, ReadOnly: e.ReadOnly, ConfigSource: int8(e.Source),
		IsSensitive: e.Sensitive() && e.Source != config.SourceBrokerLogger,
		ConfigType:  int8(e.Type()),
		Synonyms:    []protocol.DescribeConfigsResponseDescribeConfigsSynonym{},
	}
	if synonyms {
		for _, s := range e.Synonyms {
			out.Synonyms = append(out.Synonyms,
				protocol.DescribeConfigsResponseDescribeConfigsSynonym{
					Name: s.Name, Value: s.Value,
					Source: int8(s.Source),
				})
		}
	}
	if docs {
		doc := e.Doc()
		out.Documentation = &doc
	}
	return out
}

// loggerEntries returns the broker's logger levels (KIP-412). There is only the root logger.
func (b *Broker) loggerEntries() []config.Entry {
	level := b.LogLevel()
	return []config.Entry{{
		Name: controller.RootLogger, Value: &level,
		Source: config.SourceBrokerLogger,
	}}
}
