package client

import (
	"context"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// Tiers holds what the bucket has of each tiered partition, by topic and index.
type Tiers map[string]map[int32]protocol.DescribeTiersResponsePartition

// DescribeTiers returns the tiered partitions of the named topics, or of all topics, as far as the client may describe them.
// Apache Kafka reports none. It does not need the bucket, and fails only if the request does.
func DescribeTiers(ctx context.Context, adm Client, topics ...string) (Tiers, error) {
	var resp protocol.DescribeTiersResponse
	if err := sendOperation(ctx, adm.AnyBroker(), &protocol.DescribeTiersRequest{Topics: topics}, &resp, nil); err != nil {
		return nil, err
	}
	tiers := make(Tiers)
	for _, t := range resp.Topics {
		tiers[t.Topic] = make(map[int32]protocol.DescribeTiersResponsePartition)
		for _, p := range t.Partitions {
			tiers[t.Topic][p.Partition] = p
		}
	}
	return tiers, nil
}

// Size returns the bytes that the bucket has of a topic, estimated.
func (t Tiers) Size(topic string) (bytes int64) {
	for _, p := range t[topic] {
		bytes += p.Bytes
	}
	return bytes
}

// PartitionTier says where the records of a tiered partition are. The tiers overlap.
type PartitionTier struct {
	LocalStart *int64 `json:"local_start"` // the first offset on the leader's disk; null if the leader did not return it
	End        *int64 `json:"end"`         // the bucket has the offsets below it; null for Apache Kafka
	Size       *int64 `json:"size"`        // bytes in the bucket, estimated; null for Apache Kafka
}

// AddTiers sets Tier in the topics' tiered partitions. That is an addition to a description, so it never fails.
func AddTiers(ctx context.Context, adm Client, topics []Topic) {
	if len(topics) == 0 {
		return
	}
	var names []string
	for _, t := range topics {
		names = append(names, t.Topic)
	}
	tiers, _ := DescribeTiers(ctx, adm, names...)
	var available []health.PartitionID
	for _, t := range topics {
		for i := range t.Partitions {
			p := &t.Partitions[i]
			if chain, isTiered := tiers[t.Topic][p.Partition]; isTiered {
				p.Tier = &PartitionTier{End: &chain.End, Size: &chain.Bytes}
			} else if config.RemoteStorageEnable.In(config.Map(t.Configs)) {
				p.Tier = &PartitionTier{}
			}
			if p.Tier != nil && p.Start != nil {
				available = append(available, health.PartitionID{Topic: t.Topic, Partition: p.Partition})
			}
		}
	}
	if len(available) == 0 {
		return
	}
	starts, _ := ListLeaderOffsets(ctx, adm, available, At(AtEarliestLocal), 0)
	for _, t := range topics {
		for _, p := range t.Partitions {
			if o, ok := starts.Lookup(t.Topic, p.Partition); ok && o.Err == nil && p.Tier != nil {
				p.Tier.LocalStart = &o.Offset
			}
		}
	}
}
