package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/rpc"
)

// maxPartitionsPerRequest bounds the partitions that one request may make, as in Kafka.
const maxPartitionsPerRequest = 10_000

// metadataTopic is what the metadata log is called where it shows.
const metadataTopic = "__cluster_metadata"

// CreateTopics creates topics, each on its own: one that is refused doesn't keep the others from
// being made. Their ids are chosen here: if the answer is lost with the controller, the next one knows
// by its id that a topic was made for this very request.
func (c *Client) CreateTopics(ctx context.Context,
	m *protocol.CreateTopicsRequest,
) *protocol.CreateTopicsResponse {
	for i := range m.Topics {
		m.Topics[i].TopicId = c.newID()
	}
	ctx, cancel := within(ctx, m.TimeoutMs)
	defer cancel()
	var resp *protocol.CreateTopicsResponse
	err := rpc.Retry(ctx, func() (again bool, err error) {
		resp, err = send[*protocol.CreateTopicsResponse](ctx, c, m, m.TimeoutMs)
		return errors.Is(err, protocol.ErrRequestTimedOut), err // a connection broke, and there is time left
	})
	if err == nil {
		return resp
	}
	resp = &protocol.CreateTopicsResponse{}
	code, text := protocol.CodeAndText(err)
	for i := range m.Topics {
		resp.Topics = append(resp.Topics, failedTopic(m.Topics[i].Name, code, text))
	}
	return resp
}

func failedTopic(name string, code int16,
	text *string,
) protocol.CreateTopicsResponseCreatableTopicResult {
	return protocol.CreateTopicsResponseCreatableTopicResult{
		Name: name, ErrorCode: code, ErrorMessage: text, NumPartitions: -1, ReplicationFactor: -1,
		Configs: []protocol.CreateTopicsResponseCreatableTopicConfigs{},
	}
}

func (c *Controller) decideCreateTopics(img *metadata.Image,
	m *protocol.CreateTopicsRequest,
) ([]metadata.Record, *protocol.CreateTopicsResponse) {
	records, resp := createTopics(img, m, c.Broker(img), c.NewID, newPlacer(img, c.Rand, c.spaces(img)))
	for i := range resp.Topics {
		if t := &resp.Topics[i]; t.ErrorCode == 0 && t.ErrorMessage != nil && !m.ValidateOnly {
			c.Logger.Warn("a new topic asks for more than a broker has", "because", *t.ErrorMessage)
		}
	}
	return records, resp
}

// createTopics decides on a CreateTopics request. A topic that asks for more bytes than a broker's disks
// have left is created, and the answer has a message beside code 0, see budget.
func createTopics(img *metadata.Image, m *protocol.CreateTopicsRequest, broker *config.Broker,
	newID func() protocol.UUID, place *placer,
) ([]metadata.Record, *protocol.CreateTopicsResponse) {
	resp := &protocol.CreateTopicsResponse{Topics: []protocol.CreateTopicsResponseCreatableTopicResult{}}
	var records []metadata.Record
	if partitionsAsked(m, broker) > maxPartitionsPerRequest {
		code, text := protocol.CodeAndText(protocol.Refuse(protocol.ErrPolicyViolation,
			"Excessively large number of partitions per request."))
		for i := range m.Topics {
			resp.Topics = append(resp.Topics, failedTopic(m.Topics[i].Name, code, text))
		}
		return nil, resp
	}
	named := make(map[string]int)
	for i := range m.Topics {
		named[m.Topics[i].Name]++
	}
	collisions, budget := &collisions{image: img}, newBudget(img, broker, place.spaces)
	for i := range m.Topics {
		t := &m.Topics[i]
		switch named[t.Name] {
		case 0: // answered as a duplicate
			continue
		case 1:
		default:
			code, text := protocol.CodeAndText(protocol.Refuse(protocol.ErrInvalidRequest,
				"Duplicate topic name."))
			resp.Topics = append(resp.Topics, failedTopic(t.Name, code, text))
			named[t.Name] = 0
			continue
		}
		rs, result, err := createTopic(img, t, broker, newID, place, collisions)
		if err == nil {
			result.ErrorMessage, err = told(budget.admit(t.Name, rs))
		}
		if err != nil {
			code, text := protocol.CodeAndText(err)
			resp.Topics = append(resp.Topics, failedTopic(t.Name, code, text))
			continue
		}
		if m.ValidateOnly {
			result.TopicId = protocol.UUID{}
		} else {
			records = append(records, rs...)
		}
		resp.Topics = append(resp.Topics, result)
	}
	return records, resp
}

// told makes a message of an answer out of a text, none out of "".
func told(text string, err error) (*string, error) {
	if text == "" {
		return nil, err
	}
	return &text, err
}

func partitionsAsked(m *protocol.CreateTopicsRequest, broker config.Lookup) int {
	n := 0
	for i := range m.Topics {
		switch t := &m.Topics[i]; {
		case len(t.Assignments) > 0:
			n += len(t.Assignments)
		case t.NumPartitions > 0:
			n += int(t.NumPartitions)
		default:
			n += config.NumPartitions.In(broker)
		}
	}
	return n
}

// collisions finds topics that the metrics of Kafka can't tell from another: "." and "_" are the
// same there. It looks at all topics once, if it must.
type collisions struct {
	image *metadata.Image
	names map[string]string // by collision key
}

func (c *collisions) with(name string) (other string, found bool) {
	if !strings.ContainsAny(name, "._") {
		return "", false
	}
	if c.names == nil {
		c.names = make(map[string]string, c.image.TopicCount())
		for t := range c.image.Topics() {
			c.names[metadata.CollisionKey(t.Name)] = t.Name
		}
	}
	other, found = c.names[metadata.CollisionKey(name)]
	return other, found
}

// createTopic makes one topic's records and its part of the response.
func createTopic(img *metadata.Image, t *protocol.CreateTopicsRequestCreatableTopic,
	broker *config.Broker, newID func() protocol.UUID, place *placer,
	collisions *collisions) ([]metadata.Record, protocol.CreateTopicsResponseCreatableTopicResult,
	error,
) {
	var none protocol.CreateTopicsResponseCreatableTopicResult
	if t.Name == metadataTopic {
		return nil, none, protocol.Refuse(protocol.ErrInvalidRequest, "Creation of internal topic "+
			metadataTopic+" is prohibited.")
	}
	if err := checkTopicName(t.Name); err != nil {
		return nil, none, err
	}
	if made := img.Topic(t.Name); made != nil {
		if made.ID != t.TopicId {
			return nil, none, protocol.Refuse(protocol.ErrTopicAlreadyExists,
				fmt.Sprintf("Topic '%s' already exists.", t.Name))
		}
		own := img.Config(metadata.Resource{Type: metadata.TopicResource, Name: t.Name})
		return nil, createdTopic(t.Name, made.ID, len(made.Partitions), len(made.Partitions[0].Replicas),
			createdConfigs(own, broker, made.Partitions[0].Settled())), nil
	}
	if other, found := collisions.with(t.Name); found {
		return nil, none, protocol.Refuse(protocol.ErrInvalidTopicException,
			fmt.Sprintf("Topic '%s' collides with existing topic: %s", t.Name, other))
	}
	configs, err := topicConfigs(t, broker)
	if err != nil {
		return nil, none, err
	}
	assignment, err := assign(img, t, broker, place)
	if err != nil {
		return nil, none, err
	}
	id := t.TopicId
	if id == (protocol.UUID{}) { // a node of an earlier version asks
		id = newID()
	}
	records := []metadata.Record{&protocol.TopicRecord{Name: t.Name, TopicId: id}}
	for _, cr := range configs {
		records = append(records, cr)
	}
	for p, replicas := range assignment {
		records = append(records, newPartition(img, id, int32(p), replicas))
	}
	return records, createdTopic(t.Name, id, len(assignment), len(assignment[0]),
		createdConfigs(values(configs), broker, len(assignment[0]))), nil
}

func createdTopic(name string, id metadata.TopicID, partitions, replicas int,
	configs []protocol.CreateTopicsResponseCreatableTopicConfigs,
) protocol.CreateTopicsResponseCreatableTopicResult {
	return protocol.CreateTopicsResponseCreatableTopicResult{
		Name: name, TopicId: id, NumPartitions: int32(partitions), ReplicationFactor: int16(replicas),
		Configs: configs,
	}
}

// topicConfigs checks what the request sets and makes its records, in the order of the names.
func topicConfigs(t *protocol.CreateTopicsRequestCreatableTopic,
	broker *config.Broker,
) ([]*protocol.ConfigRecord, error) {
	var out []*protocol.ConfigRecord
	var nulls []string
	own := make(map[string]string)
	for i := range t.Configs {
		kv := &t.Configs[i]
		if kv.Value == nil {
			nulls = append(nulls, kv.Name)
			continue
		}
		own[kv.Name] = *kv.Value
		value := *kv.Value
		out = append(out, &protocol.ConfigRecord{
			ResourceType: metadata.TopicResource,
			ResourceName: t.Name, Name: kv.Name, Value: &value,
		})
	}
	if len(nulls) > 0 {
		return nil, protocol.Refuse(protocol.ErrInvalidConfig,
			"Null value not supported for topic configs: "+strings.Join(nulls, ","))
	}
	if err := config.CheckTopic(own, broker); err != nil {
		return nil, refuseConfig(err)
	}
	slices.SortStableFunc(out, func(a, b *protocol.ConfigRecord) int {
		return strings.Compare(a.Name, b.Name)
	})
	return out, nil
}

func values(records []*protocol.ConfigRecord) map[string]string {
	m := make(map[string]string, len(records))
	for _, r := range records {
		m[r.Name] = *r.Value
	}
	return m
}

// createdConfigs are the configs in force that the answer shows (KIP-525), the topic's own ones as
// they came.
func createdConfigs(own map[string]string,
	broker *config.Broker, replicas int,
) []protocol.CreateTopicsResponseCreatableTopicConfigs {
	out := []protocol.CreateTopicsResponseCreatableTopicConfigs{}
	for _, e := range config.DescribeTopic(own, broker, replicas) {
		if v, ok := own[e.Name]; ok {
			e.Value = &v
		}
		out = append(out, protocol.CreateTopicsResponseCreatableTopicConfigs{
			Name: e.Name, Value: e.Value, ReadOnly: e.ReadOnly, ConfigSource: int8(e.Source),
			IsSensitive: e.Sensitive(),
		})
	}
	return out
}

// newPartition is a partition in its first state: all replicas on brokers that are alive are in
// sync, the first of them leads.
func newPartition(img *metadata.Image, id metadata.TopicID, index int32,
	replicas []metadata.BrokerID,
) *protocol.PartitionRecord {
	r := &protocol.PartitionRecord{
		PartitionId: index, TopicId: id, Leader: -1, LeaderEpoch: 0,
		PartitionEpoch: 0,
	}
	for _, b := range replicas {
		r.Replicas = append(r.Replicas, int32(b))
		r.Directories = append(r.Directories, onlyDir(img, b))
		if alive(img, b) {
			r.Isr = append(r.Isr, int32(b))
		}
	}
	if len(r.Isr) > 0 {
		r.Leader = r.Isr[0]
	}
	return r
}

// onlyDir is the log dir that a new replica of a broker is in, zero while the broker has a choice.
func onlyDir(img *metadata.Image, id metadata.BrokerID) (dir protocol.UUID) {
	if b := img.Broker(id); b != nil && len(b.Dirs) == 1 {
		dir = b.Dirs[0]
	}
	return dir
}
