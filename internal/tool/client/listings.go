package client

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/travisjeffery/jocko/internal/cluster/balance"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// Sizes holds the bytes that logs take on the brokers' disks. It is partial if some brokers did not report theirs.
type Sizes struct {
	replicas map[replicaOnBroker]int64
	brokers  map[int32]*brokerSize // of those that responded
}

type replicaOnBroker struct {
	protocol.TopicPartition
	broker int32
}

type brokerSize struct {
	logs int64
	free *int64 // nil if not reported
}

// DescribeSizes returns the sizes of the partitions of topics, or of all partitions if topics is nil. Sizes are an addition
// to a listing, so it never fails. It adds unavailable brokers to incomplete, and returns no sizes if the brokers reject the
// request, as they do without DESCRIBE on the cluster.
func DescribeSizes(ctx context.Context, adm Client, topics map[string][]int32, incomplete *Incomplete) Sizes {
	s := Sizes{replicas: make(map[replicaOnBroker]int64), brokers: make(map[int32]*brokerSize)}
	dirs, err := DescribeLogs(ctx, adm, topics)
	_ = incomplete.Absorb(err)
	byBroker := make(map[int32][]LogDir)
	for _, d := range dirs {
		byBroker[d.Broker] = append(byBroker[d.Broker], d)
	}
	for broker, dirs := range byBroker {
		s.add(broker, dirs)
	}
	return s
}

func (s Sizes) add(broker int32, dirs []LogDir) {
	total := new(brokerSize)
	s.brokers[broker] = total
	counted := make(map[diskKey]bool) // directories on one disk share its free space
	for _, dir := range dirs {
		total.logs += dir.Size()
		if dir.Usable != nil && !counted[dir.diskKey()] {
			counted[dir.diskKey()] = true
			total.free = addKnown(total.free, dir.Free(dirs))
		}
		for _, p := range dir.Partitions {
			if !p.Future {
				s.replicas[replicaOnBroker{protocol.TopicPartition{Topic: p.Topic, Partition: p.Partition}, broker}] = p.Size
			}
		}
	}
}

// Partition returns the bytes of the leader's replica, or nil if there is no leader or it did not report them.
func (s Sizes) Partition(topic string, partition, leader int32) *int64 {
	size, ok := s.replicas[replicaOnBroker{protocol.TopicPartition{Topic: topic, Partition: partition}, leader}]
	if !ok {
		return nil
	}
	return &size
}

// TopicListing is one topic of `topic list --format json`.
type TopicListing struct {
	TopicSummary
	// Size is the bytes of one replica of each partition, or null if that of any partition is unknown.
	Size *int64 `json:"size"`
}

// ListTopicSizes is like ListTopics, with the sizes that DescribeSizes can get. It returns an *Incomplete if
// brokers are unavailable.
func ListTopicSizes(ctx context.Context, adm Client, pattern string, internal bool) ([]TopicListing, error) {
	details, err := matchTopics(ctx, adm, pattern, internal)
	if err != nil {
		return nil, err
	}
	var incomplete Incomplete
	sizes := DescribeSizes(ctx, adm, nil, &incomplete)
	topics := []TopicListing{}
	for _, t := range details {
		var partitions []*int64
		for _, p := range t.Partitions {
			partitions = append(partitions, sizes.Partition(t.Topic, p.Partition, p.Leader))
		}
		topics = append(topics, TopicListing{SummarizeTopic(t), SumAll(partitions)})
	}
	if !slices.ContainsFunc(topics, func(t TopicListing) bool { return t.Size == nil }) { // only the leaders' sizes count
		return topics, nil
	}
	return topics, incomplete.Err()
}

// SumAll returns the sum of values, or nil if any of them is nil. A partial sum would look like a complete one.
func SumAll(values []*int64) *int64 {
	var sum int64
	for _, v := range values {
		if v == nil {
			return nil
		}
		sum += *v
	}
	return &sum
}

// addKnown returns the sum of those of its arguments that are not nil, or nil if both are. It modifies neither.
func addKnown(sum, value *int64) *int64 {
	switch {
	case value == nil:
		return sum
	case sum == nil:
		return new(*value)
	}
	return new(*sum + *value)
}

// The states of BrokerListing.
const (
	BrokerUp              = "up"
	BrokerFenced          = "fenced"
	BrokerMaintenance     = "maintenance"
	BrokerDecommissioning = "decommissioning"
	BrokerUnknown         = "unknown" // there is no controller to fence it, or no health report
)

// BrokerListing is one broker of `broker list --format json`.
type BrokerListing struct {
	Broker
	State      string `json:"state"`
	Controller bool   `json:"controller"`
	// Release is its version of Jocko. It is empty for Apache Kafka, if it is down, and without DESCRIBE on the cluster.
	Release string `json:"release"`
	// Leaders and Replicas count the partitions of the topics that the client may describe.
	Leaders  int    `json:"leaders"`
	Replicas int    `json:"replicas"`
	Size     *int64 `json:"size"` // bytes of its logs; null if unknown
	Free     *int64 `json:"free"` // bytes on the disks of its online log directories; null if unknown
}

// ListBrokerUsage returns the registered brokers, sorted by ID, with their partitions and the sizes that DescribeSizes can
// get. On success the result is not nil. It returns an *Incomplete if brokers are unavailable, and fails if the brokers or
// the topics cannot be listed.
func ListBrokerUsage(ctx context.Context, adm Client) ([]BrokerListing, error) {
	cluster, err := describeBrokers(ctx, adm)
	if err != nil {
		return nil, err
	}
	topics, err := adm.ListTopicsWithInternal(ctx)
	if err != nil {
		return nil, err
	}
	leaders := make(map[int32]int)
	replicas := make(map[int32]int)
	topics.EachPartition(func(p kadm.PartitionDetail) {
		leaders[p.Leader]++
		for _, id := range p.Replicas {
			replicas[id]++
		}
	})
	releases := start(func() (map[int32]string, error) { return describeReleases(ctx, adm, cluster.Brokers), nil })
	// Each of these may wait for a broker that hangs.
	balancer := start(func() (*balance.Status, error) { return describeOperations(ctx, adm, cluster), nil })
	var incomplete Incomplete
	sizes := DescribeSizes(ctx, adm, nil, &incomplete)

	releaseOf, operations := (<-releases).value, (<-balancer).value
	brokers := []BrokerListing{}
	for _, b := range cluster.Brokers {
		l := BrokerListing{Broker: b, State: BrokerUp, Controller: b.ID == cluster.Controller, Leaders: leaders[b.ID], Replicas: replicas[b.ID]}
		l.Release = releaseOf[b.ID]
		size := sizes.brokers[b.ID]
		if size != nil {
			l.Size, l.Free = &size.logs, size.free
		}
		switch {
		case b.Fenced:
			l.State = BrokerFenced
		case cluster.Controller < 0:
			l.State = BrokerUnknown
		case slices.Contains(operations.Decommissioning, b.ID):
			l.State = BrokerDecommissioning
		case slices.Contains(operations.Maintenance, b.ID):
			l.State = BrokerMaintenance
		}
		brokers = append(brokers, l)
	}
	return brokers, incomplete.Err()
}

// ListBrokerHealth is like ListBrokerUsage, but the state of a broker that is up and has a fault is the health.Kind of
// the most severe one. Without a health report, which needs DESCRIBE on the cluster, that state is BrokerUnknown.
func ListBrokerHealth(ctx context.Context, adm Client) ([]BrokerListing, error) {
	assessed := start(func() (*health.Report, error) { return describeHealth(ctx, adm) })
	brokers, err := ListBrokerUsage(ctx, adm)
	if !slices.ContainsFunc(brokers, func(b BrokerListing) bool { return b.State == BrokerUp }) {
		return brokers, err // without a controller, the report takes long
	}
	report := <-assessed
	for i := range brokers {
		b := &brokers[i]
		switch {
		case b.State != BrokerUp:
		case report.err != nil:
			b.State = BrokerUnknown
		case report.value.CauseOn(b.ID) != nil:
			b.State = string(report.value.CauseOn(b.ID).Kind)
		}
	}
	return brokers, err
}

// GroupListing is one group of `group list --format json`.
type GroupListing struct {
	GroupSummary
	Members *int `json:"members"` // null if the group could not be described
	// Lag is the sum in records over the partitions that have a committed offset. It is null if there is none, or if
	// LagUnknown is set.
	Lag *int64 `json:"lag"`
	// LagSeconds is the age of the oldest unread record. It is null if Lag is, or if an age is unknown.
	LagSeconds *float64 `json:"lag_seconds"`
	// LagUnknown is true if the offsets of the group, or the end of one of its partitions, could not be read.
	LagUnknown bool `json:"lag_unknown,omitempty"`
}

// AddGroupLags returns groups with their members and lags. It never fails: it leaves out what it cannot get, and adds
// what unavailable brokers hold to incomplete.
func AddGroupLags(ctx context.Context, adm Client, groups []GroupSummary, incomplete *Incomplete) []GroupListing {
	names := make([]string, len(groups))
	for i := range groups {
		names[i] = groups[i].Group
	}
	described, _, err := LookupGroups(ctx, adm, names)
	_ = incomplete.Absorb(err)
	_ = incomplete.Absorb(AddGroupOffsets(ctx, adm, described)) // the lags that it could not get stay nil
	byName := make(map[string]*Group, len(described))
	for i := range described {
		byName[described[i].Group] = &described[i]
	}
	listings := make([]GroupListing, len(groups))
	for i, summary := range groups {
		listings[i] = GroupListing{GroupSummary: summary, LagUnknown: true}
		if g := byName[summary.Group]; g != nil {
			listings[i].Members = new(len(g.Members))
			listings[i].Lag, listings[i].LagUnknown = g.sumLags()
			if listings[i].Lag != nil {
				listings[i].LagSeconds = MaxLagSeconds(g.Partitions)
			}
		}
	}
	return listings
}

// sumLags returns the Lag and LagUnknown of a GroupListing.
func (g *Group) sumLags() (lag *int64, unknown bool) {
	if g.Partitions == nil || g.Partial { // AddGroupOffsets did not get them
		return nil, true
	}
	var lags []*int64
	for _, p := range g.Partitions {
		if p.Current != nil || p.Error != "" || g.Type == GroupShare { // it has yet to fetch from the others
			lags = append(lags, p.Lag)
		}
	}
	if lags == nil {
		return nil, false
	}
	lag = SumAll(lags)
	return lag, lag == nil
}
