package client

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/monitor/health"
)

// Topic is one topic of `topic describe --format json`.
type Topic struct {
	Topic      string            `json:"topic"`
	ID         string            `json:"id"`
	Internal   bool              `json:"internal"`
	Configs    map[string]string `json:"configs"` // set on the topic itself
	Partitions []Partition       `json:"partitions"`
}

// Partition is one partition of a topic.
type Partition struct {
	Partition   int32   `json:"partition"`
	Leader      int32   `json:"leader"` // -1: none
	LeaderEpoch int32   `json:"leader_epoch"`
	Replicas    []int32 `json:"replicas"`
	ISR         []int32 `json:"isr"`
	Offline     []int32 `json:"offline"`
	Start       *int64  `json:"start"` // log start offset; null if the leader did not return it
	End         *int64  `json:"end"`   // high watermark; null if the leader did not return it
	// Size is the bytes of the leader's replica. Only AddSizes sets it, and only if the leader reports it.
	Size *int64 `json:"size,omitempty"`
	// Tier is nil unless the partition is tiered. Only AddTiers sets it.
	Tier  *PartitionTier `json:"tier,omitempty"`
	Error string         `json:"error,omitempty"`
}

// DescribeTopics describes the named topics. failed joins the per-topic errors. It returns an *Incomplete if
// the offsets of partitions are unavailable.
func DescribeTopics(ctx context.Context, adm Client, names []string) (found []Topic, failed, err error) {
	var incomplete Incomplete
	found, failed, err = DescribeTopicPartitions(ctx, adm, names)
	if err := incomplete.Absorb(err); err != nil || len(found) == 0 {
		return found, failed, err
	}
	exist := make([]string, len(found))
	for i := range found {
		exist[i] = found[i].Topic
	}
	configs, err := DescribeConfigs(ctx, adm, topicResources(exist), nil, false)
	if err != nil {
		return nil, nil, err
	}
	for i := range found {
		found[i].Configs = map[string]string{}
		for _, e := range configs[i].Configs {
			if e.Source == kmsg.ConfigSourceDynamicTopicConfig.String() {
				found[i].Configs[e.Key] = e.ValueText()
			}
		}
	}
	return found, failed, incomplete.Err()
}

// DescribeTopicPartitions is like DescribeTopics without the configs, and so needs only the DESCRIBE permission. failed
// joins the errors of individual topics.
func DescribeTopicPartitions(ctx context.Context, adm Client,
	names []string,
) (found []Topic, failed, err error) {
	meta, err := adm.Metadata(ctx, names...)
	if err != nil {
		return nil, nil, err
	}
	var errs []error
	found = []Topic{}
	for _, name := range names {
		t, ok := meta.Topics[name]
		if !ok {
			t.Err = kerr.UnknownTopicOrPartition
		}
		if t.Err != nil {
			errs = append(errs, fmt.Errorf("topic %s: %w", name, t.Err))
			continue
		}
		found = append(found, describePartitions(t))
	}
	var incomplete Incomplete
	starts, err := ListLeaderOffsets(ctx, adm, PartitionsOf(meta.Topics), At(AtEarliest), 0)
	if err := incomplete.Absorb(err); err != nil {
		return nil, nil, err
	}
	var available []health.PartitionID // so that the others are not waited for again
	starts.Each(func(o kadm.ListedOffset) {
		available = append(available, health.PartitionID{Topic: o.Topic, Partition: o.Partition})
	})
	ends, err := ListLeaderOffsets(ctx, adm, available, At(AtLatest), 0)
	if err := incomplete.Absorb(err); err != nil {
		return nil, nil, err
	}
	for i := range found {
		found[i].addOffsets(starts, ends)
	}
	return found, errors.Join(errs...), incomplete.Err()
}

// AddSizes sets the sizes of the topics' partitions, as far as DescribeSizes can get them.
func AddSizes(ctx context.Context, adm Client, topics []Topic) {
	if len(topics) == 0 {
		return
	}
	wanted := make(map[string][]int32, len(topics))
	for _, t := range topics {
		for _, p := range t.Partitions {
			wanted[t.Topic] = append(wanted[t.Topic], p.Partition)
		}
	}
	sizes := DescribeSizes(ctx, adm, wanted, new(Incomplete)) // only leaders count, and the offsets name the missing ones
	for _, t := range topics {
		for i := range t.Partitions {
			p := &t.Partitions[i]
			p.Size = sizes.Partition(t.Topic, p.Partition, p.Leader)
		}
	}
}

func topicResources(names []string) []ConfigResource {
	resources := make([]ConfigResource, len(names))
	for i, name := range names {
		resources[i] = ConfigResource{kmsg.ConfigResourceTypeTopic, name}
	}
	return resources
}

func describePartitions(t kadm.TopicDetail) Topic {
	d := Topic{
		Topic: t.Topic, ID: TopicID(t.ID), Internal: t.IsInternal,
		Partitions: []Partition{},
	}
	for _, p := range t.Partitions.Sorted() {
		pd := Partition{
			Partition: p.Partition, Leader: p.Leader, LeaderEpoch: p.LeaderEpoch,
			Replicas: orEmpty(p.Replicas), ISR: orEmpty(p.ISR), Offline: orEmpty(p.OfflineReplicas),
		}
		if p.Err != nil {
			pd.Error = p.Err.Error()
		}
		d.Partitions = append(d.Partitions, pd)
	}
	return d
}

// orEmpty makes a list print as [] in JSON, not as null.
func orEmpty(ids []int32) []int32 {
	if ids == nil {
		return []int32{}
	}
	return ids
}

func (d *Topic) addOffsets(starts, ends kadm.ListedOffsets) {
	for i := range d.Partitions {
		p := &d.Partitions[i]
		if o, ok := starts.Lookup(d.Topic, p.Partition); ok && o.Err == nil {
			p.Start = &o.Offset
		}
		if o, ok := ends.Lookup(d.Topic, p.Partition); ok && o.Err == nil {
			p.End = &o.Offset
		}
	}
}
