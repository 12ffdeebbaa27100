package declared

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

// maxBatchRecords is the number of partitions and configs in a request. Controllers reject more than 10,000.
const maxBatchRecords = 5000

// topicBatchSize returns how many of the topics fit in any request.
func topicBatchSize(topics []Topic) int {
	const assumedPartitions = 250 // of a topic with the cluster's default
	largest := 1
	for _, t := range topics {
		largest = max(largest, int(*cmp.Or(t.Partitions, new(int32(assumedPartitions))))+len(t.Configs))
	}
	return min(max(maxBatchRecords/largest, 1), batchSize)
}

// addTopics plans the creation of the missing topics, and the changes of the others.
func (p *Plan) addTopics(ctx context.Context, topics []Topic) error {
	if len(topics) == 0 {
		return nil
	}
	all, err := client.ListTopics(ctx, p.adm, "*", false)
	if err != nil {
		return err
	}
	existing := make(map[string]client.TopicSummary)
	for _, t := range all {
		existing[t.Topic] = t
	}
	var missing, growing, configured []Topic
	for _, t := range topics {
		if !slices.ContainsFunc(slices.Collect(maps.Keys(t.settings())), p.includes) {
			continue
		}
		if p.skipRestoring(t.Name) {
			continue
		}
		current, exists := existing[t.Name]
		if !exists {
			missing = append(missing, t)
			continue
		}
		if t.createOnly {
			continue
		}
		if p.isCopy(t.Name) && t.Partitions != nil && int(*t.Partitions) != current.Partitions {
			p.noteSkipped(t.Name, partitionsField)
			t.Partitions = nil
		}
		p.addConflicts(t, current)
		if t.Partitions != nil && int(*t.Partitions) > current.Partitions && p.includes(t.setting(partitionsField)) {
			growing = append(growing, t)
		}
		if len(t.Configs) > 0 {
			configured = append(configured, t)
		}
	}
	addBatches(p, missing, topicBatchSize(missing), describeNewTopic, retryThrottled(p.createTopics))
	p.addPartitions(ctx, growing, existing)
	return p.addTopicConfigs(ctx, configured)
}

func (p *Plan) addConflicts(t Topic, current client.TopicSummary) {
	if t.Partitions != nil && int(*t.Partitions) < current.Partitions {
		p.Conflicts = append(p.Conflicts, fmt.Errorf("topic %s has %d partitions, which cannot be reduced to %d: declare %[2]d",
			t.Name, current.Partitions, *t.Partitions))
	}
	// That would copy or delete replicas, which can take hours.
	if t.Replicas != nil && int(*t.Replicas) != current.Replicas {
		conflict := fmt.Errorf("topic %s has a replication factor of %d, not %d: declare %[2]d, "+
			"or run `jocko topic alter %[1]s --replicas %[3]d`", t.Name, current.Replicas, *t.Replicas)
		if p.isCopy(t.Name) { // its mirror may have created it, with the default
			p.Notes = append(p.Notes, conflict.Error())
		} else {
			p.Conflicts = append(p.Conflicts, conflict)
		}
	}
}

func describeNewTopic(t Topic) Change {
	var values []string
	if t.Partitions != nil {
		values = append(values, fmt.Sprint("partitions=", *t.Partitions))
	}
	if t.Replicas != nil {
		values = append(values, fmt.Sprint("replicas=", *t.Replicas))
	}
	c := Change{Action: Create, Kind: "topic", Name: t.Name, Detail: strings.Join(append(values, joinSettings(t.Configs)...), ", ")}
	for s := range t.settings() {
		c.fields = append(c.fields, s.field)
	}
	return c
}

type sendTopics = func(ctx context.Context, topics []Topic, validateOnly bool) (rejected map[string]error, err error)

// retryThrottled repeats the changes that exceed the client's controller mutation quota (KIP-599), as Java's admin client
// does. kgo delays each request for the throttle time of the previous response.
func retryThrottled(send sendTopics) sendTopics {
	return func(ctx context.Context, topics []Topic, validateOnly bool) (map[string]error, error) {
		results := make(map[string]error)
		for len(topics) > 0 {
			rejected, err := send(ctx, topics, validateOnly)
			if err != nil {
				return nil, err
			}
			maps.Copy(results, rejected)
			topics = slices.DeleteFunc(slices.Clone(topics), func(t Topic) bool {
				return !errors.Is(rejected[t.Name], kerr.ThrottlingQuotaExceeded)
			})
		}
		return results, nil
	}
}

// timeoutMillis returns the client's timeout for the field of a request.
func (p *Plan) timeoutMillis() int32 { return int32(min(p.adm.Timeout().Milliseconds(), 1<<30)) }

func (p *Plan) createTopics(ctx context.Context, topics []Topic, validateOnly bool) (map[string]error, error) {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.TimeoutMillis = p.timeoutMillis()
	req.ValidateOnly = validateOnly
	for _, t := range topics {
		topic := kmsg.CreateTopicsRequestTopic{
			Topic: t.Name, NumPartitions: *cmp.Or(t.Partitions, new(int32(-1))), ReplicationFactor: *cmp.Or(t.Replicas, new(int16(-1))),
		}
		for _, key := range slices.Sorted(maps.Keys(t.Configs)) {
			topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: new(t.Configs[key])})
		}
		req.Topics = append(req.Topics, topic)
	}
	resp, err := req.RequestWith(ctx, p.adm.Wire)
	if err != nil {
		return nil, err
	}
	rejected := make(map[string]error)
	for _, t := range resp.Topics {
		rejected[t.Topic] = client.CodeError(t.ErrorCode, t.ErrorMessage)
	}
	return rejected, nil
}

func (p *Plan) createPartitions(ctx context.Context, topics []Topic, validateOnly bool) (map[string]error, error) {
	req := kmsg.NewPtrCreatePartitionsRequest()
	req.TimeoutMillis = p.timeoutMillis()
	req.ValidateOnly = validateOnly
	for _, t := range topics {
		req.Topics = append(req.Topics, kmsg.CreatePartitionsRequestTopic{Topic: t.Name, Count: *t.Partitions})
	}
	resp, err := req.RequestWith(ctx, p.adm.Wire)
	if err != nil {
		return nil, err
	}
	rejected := make(map[string]error)
	for _, t := range resp.Topics {
		rejected[t.Topic] = client.CodeError(t.ErrorCode, t.ErrorMessage)
	}
	return rejected, nil
}

// addTopicConfigs plans the changes of the configs of existing topics. A declared value that a topic only inherits is set
// too, so that it does not follow the brokers' configs.
func (p *Plan) addTopicConfigs(ctx context.Context, topics []Topic) error {
	var names, keys []string
	for _, t := range topics {
		names = append(names, t.Name)
		keys = slices.AppendSeq(keys, maps.Keys(t.Configs))
	}
	slices.Sort(keys)
	overrides, err := readOverrides(ctx, p.adm, names, slices.Compact(keys))
	if err != nil {
		return err
	}
	var changed []Topic
	for _, t := range topics {
		configs := maps.Clone(t.Configs)
		maps.DeleteFunc(configs, func(key, value string) bool {
			current, isSet := overrides[t.Name][key]
			return isSet && canonicalValue(current) == canonicalValue(value) || !p.includes(t.setting(key))
		})
		if p.isCopy(t.Name) {
			p.skipCopiedConfigs(t.Name, configs)
		}
		if len(configs) > 0 {
			changed = append(changed, Topic{Name: t.Name, Configs: configs})
		}
	}
	if p.isForStartingBroker() {
		if changed, err = p.withholdRetentionChanges(ctx, changed, topics); err != nil {
			return err
		}
	}
	warnings := p.predictDeletions(ctx, changed)
	addBatches(p, changed, topicBatchSize(changed), func(t Topic) Change {
		return Change{
			Action: Alter, Kind: "topic", Name: t.Name, Detail: describeValues(overrides[t.Name], t.Configs),
			Warning: warnings[t.Name], fields: slices.Sorted(maps.Keys(t.Configs)),
		}
	}, p.setTopicConfigs)
	return nil
}

// describeValues lists the entries of next, each after its value in previous if it has one.
func describeValues(previous, next map[string]string) string {
	values := maps.Clone(next)
	for key, value := range next {
		if old, ok := previous[key]; ok {
			values[key] = old + " -> " + value
		}
	}
	return strings.Join(joinSettings(values), ", ")
}

// describedTopics is the most topics whose configs one request reads. The response then has about 15 MB.
const describedTopics = 5000

// readConfigs returns the effective configs of each of the topics. Nil keys select all.
func readConfigs(ctx context.Context, adm client.Client, topics, keys []string) (map[string][]client.ConfigEntry, error) {
	configs := make(map[string][]client.ConfigEntry)
	for chunk := range slices.Chunk(topics, describedTopics) {
		var resources []client.ConfigResource
		for _, name := range chunk {
			resources = append(resources, client.ConfigResource{Kind: kmsg.ConfigResourceTypeTopic, Name: name})
		}
		described, err := client.DescribeConfigs(ctx, adm, resources, keys, false)
		if err != nil {
			return nil, err
		}
		for _, topic := range described {
			configs[topic.Name] = topic.Configs
		}
	}
	return configs, nil
}

// readOverrides is like readConfigs, but returns only the values that are set on the topics themselves.
func readOverrides(ctx context.Context, adm client.Client, topics, keys []string) (map[string]map[string]string, error) {
	overrides := make(map[string]map[string]string)
	for chunk := range slices.Chunk(topics, describedTopics) { // so that the inherited values of all topics are not held at once
		configs, err := readConfigs(ctx, adm, chunk, keys)
		if err != nil {
			return nil, err
		}
		for topic, entries := range configs {
			overrides[topic] = make(map[string]string)
			for _, c := range entries {
				if c.Source == kmsg.ConfigSourceDynamicTopicConfig.String() && c.Value != nil {
					overrides[topic][c.Key] = *c.Value
				}
			}
		}
	}
	return overrides, nil
}

// canonicalValue returns one text for all spellings of a config value, such as 0.5 for .50, or compact,delete for
// "compact, delete".
func canonicalValue(text string) string {
	if first, rest, isList := strings.Cut(text, ","); isList {
		return canonicalValue(first) + "," + canonicalValue(rest)
	}
	text = strings.ToLower(strings.TrimSpace(text))
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		return strconv.FormatInt(n, 10)
	}
	if n, err := strconv.ParseFloat(text, 64); err == nil {
		return formatFloat(n)
	}
	return text
}

func formatFloat(n float64) string { return strconv.FormatFloat(n, 'f', -1, 64) }

func (p *Plan) setTopicConfigs(ctx context.Context, topics []Topic, validateOnly bool) (map[string]error, error) {
	return p.alterTopicConfigs(ctx, topics, kmsg.IncrementalAlterConfigOpSet, validateOnly)
}

func (p *Plan) alterTopicConfigs(ctx context.Context, topics []Topic, op kmsg.IncrementalAlterConfigOp, validateOnly bool) (map[string]error, error) {
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.ValidateOnly = validateOnly
	for _, t := range topics {
		resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: t.Name}
		for _, key := range slices.Sorted(maps.Keys(t.Configs)) {
			resource.Configs = append(resource.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{
				Name: key, Op: op, Value: new(t.Configs[key]),
			})
		}
		req.Resources = append(req.Resources, resource)
	}
	resp, err := req.RequestWith(ctx, p.adm.Wire)
	if err != nil {
		return nil, err
	}
	rejected := make(map[string]error)
	for _, r := range resp.Resources {
		rejected[r.ResourceName] = client.CodeError(r.ErrorCode, r.ErrorMessage)
	}
	return rejected, nil
}
