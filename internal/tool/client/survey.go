package client

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/storage/retention"
	"github.com/travisjeffery/jocko/internal/storage/retention/forecast"
)

// ClusterModel is a forecast.Cluster together with the configs of its topics.
type ClusterModel struct {
	*forecast.Cluster
	topics []config.Map // of each topic: its own configs, and perhaps the non-default ones that it inherits
	broker config.Map   // one broker's non-default configs, for new topics
	tiers  Tiers
}

// Survey builds a model of the cluster's disk usage, produce rates and retention configs. A partition's rate is its
// average since its oldest record, based on producer timestamps. Apache Kafka reports less about its disks, so there
// each directory counts as a disk, disk pressure deletes nothing, and only the local part of a tiered topic counts. It works
// without the bucket of tiered storage.
//
// It returns an *Incomplete if brokers are unavailable. The model then lacks their disks, and the rates of the partitions
// without a leader. It fails if no broker responds, or one rejects a request.
func Survey(ctx context.Context, adm Client) (model *ClusterModel, err error) {
	for range maxSurveys {
		model, err = surveyOnce(ctx, adm)
		wasTopicDeleted := model == nil && isUnknownTopic(err)
		if !wasTopicDeleted {
			break
		}
	}
	return model, err
}

// maxSurveys bounds the attempts of Survey, which begins again if another client deletes a topic meanwhile.
const maxSurveys = 5

func surveyOnce(ctx context.Context, adm Client) (*ClusterModel, error) {
	meta, err := adm.Metadata(ctx)
	if err != nil {
		return nil, err
	}
	var incomplete Incomplete
	dirs, err := DescribeLogDirs(ctx, adm, nil, nil)
	if err := incomplete.Absorb(err); err != nil {
		return nil, err
	}
	s := &modelBuilder{
		ClusterModel: ClusterModel{Cluster: &forecast.Cluster{}}, now: time.Now(),
		disks: make(map[diskKey]int), replicas: make(map[replicaKey]forecast.Replica),
	}
	for i := range dirs {
		s.addDir(&dirs[i])
	}
	if s.broker, err = brokerConfigs(ctx, adm, dirs); err != nil {
		return nil, err
	}
	topics := meta.Topics.Sorted()
	if len(topics) == 0 {
		return &s.ClusterModel, incomplete.Err()
	}
	names := make([]string, len(topics))
	for i := range topics {
		names[i] = topics[i].Topic
	}
	s.isJocko = slices.ContainsFunc(dirs, func(d LogDir) bool { return d.disk.number >= 0 })
	if s.isJocko {
		if s.tiers, err = DescribeTiers(ctx, adm); err != nil {
			return nil, err
		}
	}
	s.oldest, err = EstimateLeaderOffsets(ctx, adm, PartitionsOf(meta.Topics), At(0))
	if err := incomplete.Absorb(err); err != nil {
		return nil, err
	}
	configs, err := describeTopicOverrides(ctx, adm, names)
	if err != nil {
		return nil, err
	}
	for i := range topics {
		s.addTopic(&topics[i], configs[topics[i].Topic])
	}
	return &s.ClusterModel, incomplete.Err()
}

// describeTopicOverrides returns the keys, values and sources of each topic's configs, by topic. A topic may lack the configs that it
// inherits, which would be nearly all of the response. It fails if the request does, or with the errors of topics.
func describeTopicOverrides(ctx context.Context, adm Client, topics []string) (map[string]*Configs, error) {
	req := protocol.DescribeConfigsRequest{OnlyTopicOverrides: true}
	found := make(map[string]*Configs, len(topics))
	for _, topic := range topics {
		found[topic] = new(Configs)
		req.Resources = append(req.Resources, protocol.DescribeConfigsRequestDescribeConfigsResource{
			ResourceType: int8(kmsg.ConfigResourceTypeTopic), ResourceName: topic,
		})
	}
	var resp protocol.DescribeConfigsResponse
	// If kgo selected the broker, it would build another request, without the tagged field.
	if err := sendExtended(ctx, selectOneBroker(ctx, adm), &req, &resp); err != nil {
		return nil, fmt.Errorf("configs of topics: %w", err)
	}
	var errs []error
	for _, r := range resp.Results {
		if err := CodeError(r.ErrorCode, r.ErrorMessage); err != nil {
			errs = append(errs, fmt.Errorf("topic %s: %w", r.ResourceName, err))
		}
		configs := new(Configs)
		for _, c := range r.Configs {
			configs.Configs = append(configs.Configs, ConfigEntry{Key: c.Name, Value: c.Value, Source: kmsg.ConfigSource(c.ConfigSource).String()})
		}
		found[r.ResourceName] = configs
	}
	return found, errors.Join(errs...)
}

// brokerConfigs returns the non-default configs of the broker of the first directory, which stands in for all of them.
func brokerConfigs(ctx context.Context, adm Client, dirs []LogDir) (config.Map, error) {
	if len(dirs) == 0 {
		return nil, nil
	}
	resource := ConfigResource{kmsg.ConfigResourceTypeBroker, strconv.Itoa(int(dirs[0].Broker))}
	found, err := DescribeConfigs(ctx, adm, []ConfigResource{resource}, nil, false)
	if err != nil {
		return nil, err
	}
	return found[0].overrides(), nil
}

// overrides returns the configs that are not at their defaults.
func (c *Configs) overrides() config.Map {
	set := config.Map{}
	for i := range c.Configs {
		if e := &c.Configs[i]; e.Value != nil && !e.IsDefault() {
			set[e.Key] = *e.Value
		}
	}
	return set
}

// Configure changes a topic's configs in the model. It returns an error if they are invalid.
func (s *ClusterModel) Configure(topic int, changes map[string]string) error {
	overrides := maps.Clone(s.topics[topic])
	maps.Copy(overrides, changes)
	if err := config.CheckTopic(overrides, s.broker); err != nil {
		return err
	}
	s.topics[topic] = overrides
	s.apply(topic)
	return nil
}

// apply recomputes a topic's retention settings from its configs.
func (s *ClusterModel) apply(topic int) {
	t := &s.Topics[topic]
	l := config.Inherited{Overrides: s.topics[topic], Broker: s.broker}
	t.Topic, t.Rules = retention.TopicOf(t.Internal, l, s.broker), retention.RulesOf(l)
	t.Age, t.Bytes, t.Segment = config.RetentionMs.In(l), config.RetentionBytes.In(l), config.SegmentBytes.In(l)
	if s.tiers[t.Name] != nil && !config.DiscardsTier(l.Overrides) { // also after the cluster's default was turned off
		t.Topic = retention.TieredTopic(l)
	}
	if !t.HasTier() {
		return
	}
	t.LocalBytes, t.LocalAge = config.LocalRetention(l)
	if !slices.Contains(config.CleanupPolicy.In(l), "delete") {
		t.Age, t.Bytes = retention.Unlimited, retention.Unlimited
	}
	if t.Kept { // without eviction it has no share, but unlike a compacted topic it grows
		t.Kept = false
		t.Rules = retention.RulesOf(config.Map{})
	}
}

// AddTopic adds a topic to the model. If partitions or replicas is 0, the cluster's default is used.
func (s *ClusterModel) AddTopic(name string, partitions, replicas int) {
	s.Topics, s.topics = append(s.Topics, forecast.Topic{Name: name}), append(s.topics, config.Map{})
	if partitions == 0 {
		partitions = config.NumPartitions.In(s.broker)
	}
	brokers := make(map[int32]bool)
	for i := range s.Disks {
		brokers[s.Disks[i].Broker] = true
	}
	if replicas == 0 {
		replicas = config.ReplicationFactor(s.broker, len(brokers))
	}
	s.apply(len(s.Topics) - 1)
	s.AddPartitions(len(s.Topics)-1, partitions, replicas)
}

// Copy returns a copy that can be modified independently.
func (s *ClusterModel) Copy() *ClusterModel {
	return &ClusterModel{Cluster: s.Cluster.Clone(), topics: slices.Clone(s.topics), broker: s.broker, tiers: s.tiers}
}

// modelBuilder holds the state of Survey while it builds a ClusterModel.
type modelBuilder struct {
	ClusterModel
	now      time.Time
	disks    map[diskKey]int
	replicas map[replicaKey]forecast.Replica

	isJocko bool
	oldest  kadm.ListedOffsets
}

// diskKey identifies a broker's disk by number, or by directory if the broker reports no number.
type diskKey struct {
	broker, number int32
	dir            string
}

func (d *LogDir) diskKey() diskKey {
	if d.disk.number < 0 {
		return diskKey{broker: d.Broker, number: -1, dir: d.Dir}
	}
	return diskKey{broker: d.Broker, number: d.disk.number}
}

type replicaKey struct {
	broker    int32
	topic     string
	partition int32
}

// addDir adds a log directory, and its disk if that is new. It skips offline directories.
func (s *modelBuilder) addDir(d *LogDir) {
	if d.Total == nil {
		return
	}
	key := d.diskKey()
	i, known := s.disks[key]
	if !known {
		i = len(s.Disks)
		s.disks[key] = i
		disk := forecast.Disk{Broker: d.Broker, Disk: retention.Disk{
			Total: *d.Total, Ceiling: int(d.disk.ceiling), Reserve: max(d.disk.reserve, 0),
		}}
		if d.disk.capacity >= 0 {
			disk.Total = d.disk.capacity
		}
		disk.Others = disk.Total - *d.Usable // log sizes are subtracted below
		s.Disks = append(s.Disks, disk)
	}
	disk := &s.Disks[i]
	disk.Dirs = append(disk.Dirs, d.Dir)
	if status := d.disk.status; status != nil {
		disk.Status, disk.Overhead, disk.Baseline = *status, status.Overhead, status.Baseline
		disk.FairShare = status.FairSharePercent
		disk.Others -= status.Overhead
	}
	for _, p := range d.Partitions {
		disk.Others -= p.Size
		if !p.Future {
			s.replicas[replicaKey{d.Broker, p.Topic, p.Partition}] = forecast.Replica{Disk: i, Size: p.Size}
		}
	}
	disk.Others = max(disk.Others, 0)
}

func (s *modelBuilder) addTopic(t *kadm.TopicDetail, configs *Configs) {
	overrides := configs.overrides()
	isChosen := slices.ContainsFunc(configs.Configs, func(e ConfigEntry) bool {
		return e.Key == config.RemoteStorageEnable.Name && e.Source == kmsg.ConfigSourceDynamicTopicConfig.String()
	})
	if !isChosen || !s.isJocko { // the brokers' default applies only with a bucket, and Kafka does not evict from a full disk
		delete(overrides, config.RemoteStorageEnable.Name)
	}
	out := forecast.Topic{Name: t.Topic, Internal: t.IsInternal}
	for _, p := range t.Partitions.Sorted() {
		part := forecast.Partition{TieredBytes: s.tiers[t.Topic][p.Partition].Bytes}
		for _, id := range p.Replicas {
			if r, found := s.replicas[replicaKey{id, t.Topic, p.Partition}]; found {
				part.Replicas = append(part.Replicas, r)
			}
		}
		if o, ok := s.oldest.Lookup(t.Topic, p.Partition); ok && o.Err == nil && o.Timestamp > 0 {
			part.Ages.Oldest = s.now.Sub(time.UnixMilli(o.Timestamp))
			part.Rate = retention.WriteRate(part.Size(), part.Ages.Oldest)
		}
		out.Partitions = append(out.Partitions, part)
	}
	s.Topics, s.topics = append(s.Topics, out), append(s.topics, overrides)
	s.apply(len(s.Topics) - 1)
}

// MeasureNewest sets the age of the newest record in each partition of a topic, which Survey leaves at 0. An age also stays 0 if
// the partition is unavailable, or if its broker is older than Kafka 3.0.
func (s *ClusterModel) MeasureNewest(ctx context.Context, adm Client, topic int) {
	t := &s.Topics[topic]
	ids := make([]health.PartitionID, len(t.Partitions))
	for i := range ids {
		ids[i] = health.PartitionID{Topic: t.Name, Partition: int32(i)}
	}
	newest, _ := EstimateLeaderOffsets(ctx, adm, ids, At(AtMaxTimestamp)) // Survey has reported the unavailable partitions.
	for i := range t.Partitions {
		if o, ok := newest.Lookup(t.Name, int32(i)); ok && o.Err == nil && o.Timestamp > 0 {
			t.Partitions[i].Ages.Newest = time.Since(time.UnixMilli(o.Timestamp))
		}
	}
}

// Find returns the index of a topic, or -1 if it does not exist.
func (s *ClusterModel) Find(topic string) int {
	return slices.IndexFunc(s.Topics, func(t forecast.Topic) bool { return t.Name == topic })
}
