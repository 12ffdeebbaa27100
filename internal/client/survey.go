package client

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/retention"
	"github.com/travisjeffery/jocko/internal/retention/forecast"
)

// Surveyed is a cluster with the configs that its topics have.
type Surveyed struct {
	*forecast.Cluster
	topics []config.Map // of each topic what isn't at its default
	broker config.Map   // of a broker, for new topics
}

// Survey finds out how full a cluster is, how fast records arrive, and what its configs say of how long
// they stay. The pace of a partition is that since its oldest record, by the timestamps that producers
// gave. Apache Kafka's brokers tell less of their disks: there, each directory counts as a disk, and
// nothing is deleted for want of space.
func Survey(ctx context.Context, adm Client) (*Surveyed, error) {
	meta, err := adm.Metadata(ctx)
	if err != nil {
		return nil, err
	}
	dirs, err := DescribeLogDirs(ctx, adm, nil, nil)
	if err != nil {
		return nil, err
	}
	s := &survey{
		Surveyed: Surveyed{Cluster: &forecast.Cluster{}}, now: time.Now(),
		disks: make(map[diskKey]int), replicas: make(map[replicaKey]forecast.Replica),
	}
	for i := range dirs {
		s.addDir(&dirs[i])
	}
	if s.broker, err = brokerConfigs(ctx, adm, meta.Brokers); err != nil {
		return nil, err
	}
	topics := meta.Topics.Sorted()
	if len(topics) == 0 {
		return &s.Surveyed, nil
	}
	names := make([]string, len(topics))
	for i := range topics {
		names[i] = topics[i].Topic
	}
	oldest, err := adm.ListOffsetsAfterMilli(ctx, 0, names...)
	if err != nil && len(oldest) == 0 {
		return nil, err
	}
	configs, err := DescribeConfigs(ctx, adm, topicResources(names), nil, false)
	if err != nil {
		return nil, err
	}
	for i := range topics {
		s.addTopic(&topics[i], configs[i].set(), oldest)
	}
	return &s.Surveyed, nil
}

// brokerConfigs asks a broker, for all of them, what isn't at its default.
func brokerConfigs(ctx context.Context, adm Client, brokers kadm.BrokerDetails) (config.Map, error) {
	if len(brokers) == 0 {
		return nil, nil
	}
	one := ConfigResource{kmsg.ConfigResourceTypeBroker, strconv.Itoa(int(brokers[0].NodeID))}
	found, err := DescribeConfigs(ctx, adm, []ConfigResource{one}, nil, false)
	if err != nil {
		return nil, err
	}
	return found[0].set(), nil
}

// set are the values that somebody has set.
func (c *Configs) set() config.Map {
	set := config.Map{}
	for i := range c.Configs {
		if e := &c.Configs[i]; e.Value != nil && !e.IsDefault() {
			set[e.Key] = *e.Value
		}
	}
	return set
}

// Configure changes configs of a topic. It returns an error if they aren't valid.
func (s *Surveyed) Configure(topic int, changes map[string]string) error {
	own := maps.Clone(s.topics[topic])
	maps.Copy(own, changes)
	if err := config.CheckTopic(own, s.broker); err != nil {
		return err
	}
	s.topics[topic] = own
	s.apply(topic)
	return nil
}

// apply has a topic follow its configs.
func (s *Surveyed) apply(topic int) {
	t := &s.Topics[topic]
	l := config.Inherited{Own: s.topics[topic], Broker: s.broker}
	t.Topic, t.Rules = retention.TopicOf(t.Internal, l, s.broker), retention.RulesOf(l)
	t.Age, t.Bytes, t.Segment = config.RetentionMs.In(l), config.RetentionBytes.In(l), config.SegmentBytes.In(l)
}

// AddTopic adds a topic; 0 partitions or replicas are as many as the cluster's defaults.
func (s *Surveyed) AddTopic(name string, partitions, replicas int) {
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
	s.Grow(len(s.Topics)-1, partitions, replicas)
}

// Copy returns one that can be changed without changing this one.
func (s *Surveyed) Copy() *Surveyed {
	return &Surveyed{Cluster: s.Cluster.Copy(), topics: slices.Clone(s.topics), broker: s.broker}
}

// survey is one in the making.
type survey struct {
	Surveyed
	now      time.Time
	disks    map[diskKey]int
	replicas map[replicaKey]forecast.Replica
}

// diskKey is a disk of a broker by its number, or by the directory where brokers give none.
type diskKey struct {
	broker, number int32
	dir            string
}

type replicaKey struct {
	broker    int32
	topic     string
	partition int32
}

// addDir adds a log directory, and the disk if it is the first on it. Offline ones hold nothing.
func (s *survey) addDir(d *LogDir) {
	if d.Total == nil {
		return
	}
	key := diskKey{broker: d.Broker, number: d.disk.number}
	if key.number < 0 {
		key.dir = d.Dir
	}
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
		disk.Others = disk.Total - *d.Usable // less what logs have
		s.Disks = append(s.Disks, disk)
	}
	disk := &s.Disks[i]
	disk.Dirs = append(disk.Dirs, d.Dir)
	if status := d.disk.status; status != nil {
		disk.Status, disk.Overhead, disk.Baseline = *status, status.Overhead, status.Baseline
		disk.Others -= status.Overhead
	}
	for _, p := range d.Partitions {
		if disk.Others -= p.Size; !p.Future {
			s.replicas[replicaKey{d.Broker, p.Topic, p.Partition}] = forecast.Replica{Disk: i, Held: p.Size}
		}
	}
	disk.Others = max(disk.Others, 0)
}

// shortest is the least time that a pace is taken over.
const shortest = time.Minute

func (s *survey) addTopic(t *kadm.TopicDetail, own config.Map, oldest kadm.ListedOffsets) {
	out := forecast.Topic{Name: t.Topic, Internal: t.IsInternal}
	for _, p := range t.Partitions.Sorted() {
		part := forecast.Partition{}
		most := int64(0)
		for _, id := range p.Replicas {
			if r, there := s.replicas[replicaKey{id, t.Topic, p.Partition}]; there {
				part.Replicas = append(part.Replicas, r)
				most = max(most, r.Held)
			}
		}
		if o, ok := oldest.Lookup(t.Topic, p.Partition); ok && o.Err == nil && o.Timestamp > 0 {
			age := max(s.now.Sub(time.UnixMilli(o.Timestamp)), shortest)
			part.Rate = float64(most) / age.Seconds()
		}
		out.Partitions = append(out.Partitions, part)
	}
	s.Topics, s.topics = append(s.Topics, out), append(s.topics, own)
	s.apply(len(s.Topics) - 1)
}

// Find returns the place of a topic, -1 if there is none.
func (s *Surveyed) Find(topic string) int {
	return slices.IndexFunc(s.Topics, func(t forecast.Topic) bool { return t.Name == topic })
}
