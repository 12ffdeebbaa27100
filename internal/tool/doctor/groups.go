package doctor

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/retention/forecast"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// retentionNotice is the share of a partition's retention, in time or size, after which unread records are reported.
const retentionNotice = 0.8

// position is a group's committed offset in a partition with unread records.
type position struct {
	group string
	protocol.TopicPartition
	committed, end int64 // the next offset that the group reads, and the high watermark
}

// checkGroups reports consumer groups whose unread records were deleted or soon will be.
func checkGroups(ctx context.Context, c *cluster, r *result) error {
	r.skip(c.limited)
	positions, err := laggingPositions(ctx, c, r)
	if err != nil || len(positions) == 0 {
		return err
	}
	starts, err := listOffsets(ctx, c, positions, func(string) int64 { return client.AtEarliest })
	r.skip(err)
	lost := Finding{
		ID: "group-lost-records", Severity: Critical, Summary: "records were deleted before consumer groups read them",
		Fix: "Notify the groups' owners, then resume from the oldest record. Delete groups that are no longer used.",
	}
	positions = slices.DeleteFunc(positions, func(p position) bool {
		start, known := starts[p.TopicPartition]
		if p.committed < start {
			lost.Evidence = append(lost.Evidence, fmt.Sprintf("group %q is at offset %d of %s, which starts at %d",
				p.group, p.committed, p.TopicPartition, start))
			lost.Commands = append(lost.Commands, formatCommand("group reset-offsets",
				"--topic "+c.partitionArgument(p.TopicPartition)+" --to-earliest --execute", p.group))
		}
		return !known || p.committed < start
	})
	r.addFinding(lost)
	if len(positions) == 0 {
		return nil
	}
	return reportExpiring(ctx, c, r, positions, starts)
}

// laggingPositions returns the committed offsets that are behind in online partitions. It ignores a lag of one,
// which is usually a transaction marker.
func laggingPositions(ctx context.Context, c *cluster, r *result) (positions []position, err error) {
	names, err := client.ConsumerGroups(ctx, c.adm)
	if err != nil || len(names) == 0 {
		return nil, err
	}
	committed := c.adm.FetchManyOffsets(ctx, names...)
	online := c.onlinePartitions()
	for _, name := range names {
		if err := committed[name].Err; err != nil {
			r.skip(fmt.Errorf("group %q: %w", name, err))
		}
		for _, o := range committed[name].Fetched.Sorted() {
			if o.Err == nil && o.At >= 0 && online.Lookup(o.Topic, o.Partition) {
				tp := protocol.TopicPartition{Topic: o.Topic, Partition: o.Partition}
				positions = append(positions, position{group: name, TopicPartition: tp, committed: o.At})
			}
		}
	}
	// The end offsets are listed after the committed ones, so the lag is never underestimated. An unknown end is 0,
	// which drops the position.
	ends, err := listOffsets(ctx, c, positions, func(string) int64 { return client.AtLatest })
	r.skip(err)
	for i := range positions {
		positions[i].end = ends[positions[i].TopicPartition]
	}
	return slices.DeleteFunc(positions, func(p position) bool { return p.end-p.committed <= 1 }), nil
}

// reportExpiring reports the positions that are close to the end of their topic's effective retention, which is limited
// by time, by size or by the topic's share of the disk. starts holds the log start offsets.
func reportExpiring(ctx context.Context, c *cluster, r *result, positions []position, starts map[protocol.TopicPartition]int64) error {
	model, err := c.model()
	if err != nil {
		return err
	}
	topics := make(map[string]*forecast.Topic)
	forecasts := make(map[string]forecast.TopicForecast)
	for i, f := range c.forecast().Topics {
		topics[model.Topics[i].Name] = &model.Topics[i]
		forecasts[model.Topics[i].Name] = f
	}
	positions = slices.DeleteFunc(positions, func(p position) bool {
		t := topics[p.Topic]
		return t == nil || t.Kept || int(p.Partition) >= len(t.Partitions)
	})
	recent, err := listOffsets(ctx, c, positions, func(topic string) int64 {
		return max(c.now.UnixMilli()-int64(retentionNotice*float64(topics[topic].Age.Milliseconds())), 0)
	})
	f := Finding{
		ID: "group-near-retention", Severity: Warning, Summary: "consumer groups are about to lose unread records",
		Fix: "Raise the retention until the groups have caught up, and start or add consumers. Delete groups that are no longer used.",
	}
	for _, p := range positions {
		t := topics[p.Topic]
		predicted := forecasts[p.Topic]
		part := &t.Partitions[p.Partition]
		// The protocol does not map offsets to bytes, so this assumes records of equal size.
		unread := float64(largestReplica(part)) * float64(p.end-p.committed) / float64(p.end-starts[p.TopicPartition])
		firstRecent, known := recent[p.TopicPartition] // -1 if no record is recent
		var limit, command string
		capacity := part.Rate * predicted.Retention.Seconds() // bytes
		switch {
		case t.Age >= 0 && known && (firstRecent < 0 || firstRecent > p.committed+1):
			limit = fmt.Sprintf("the retention time of %v", t.Age)
			command = formatCommand("config set topic", "", p.Topic, fmt.Sprint("retention.ms=", 2*t.Age.Milliseconds()))
		case t.Bytes >= 0 && unread > retentionNotice*float64(t.Bytes):
			limit = "the retention size of " + config.HumanBytes(t.Bytes)
			command = formatCommand("config set topic", "", p.Topic, fmt.Sprint("retention.bytes=", 2*int64(max(unread, float64(t.Bytes)))))
		case predicted.Limit >= forecast.Share && capacity > 0 && unread > retentionNotice*capacity:
			limit = fmt.Sprintf("the %s that its share of the disk holds", config.HumanBytes(int64(capacity)))
			command = formatCommand("explain topic", "", p.Topic)
		default:
			continue
		}
		f.Evidence = append(f.Evidence, fmt.Sprintf("group %q is %d offsets behind in %s, over %.0f%% of %s",
			p.group, p.end-p.committed, client.PartitionName(p.Topic, p.Partition), 100*retentionNotice, limit))
		f.Commands = append(f.Commands, command)
	}
	r.addFinding(f)
	return err
}

func largestReplica(p *forecast.Partition) (bytes int64) {
	for _, r := range p.Replicas {
		bytes = max(bytes, r.Size)
	}
	return bytes
}

// listOffsets returns the offsets of the positions' partitions at each topic's timestamp. After an error, it returns
// those that are known.
func listOffsets(ctx context.Context, c *cluster, positions []position, timestamp func(topic string) int64,
) (offsets map[protocol.TopicPartition]int64, err error) {
	req := kmsg.NewPtrListOffsetsRequest()
	topics := make(map[string]int)
	requested := make(map[protocol.TopicPartition]bool)
	for _, p := range positions {
		if _, found := topics[p.Topic]; !found {
			topics[p.Topic] = len(req.Topics)
			req.Topics = append(req.Topics, kmsg.ListOffsetsRequestTopic{Topic: p.Topic})
		}
		if !requested[p.TopicPartition] {
			rp := kmsg.NewListOffsetsRequestTopicPartition()
			rp.Partition = p.Partition
			rp.Timestamp = timestamp(p.Topic)
			t := &req.Topics[topics[p.Topic]]
			t.Partitions = append(t.Partitions, rp)
			requested[p.TopicPartition] = true
		}
	}
	if len(requested) == 0 {
		return nil, nil
	}
	resp, err := req.RequestWith(ctx, c.adm.Wire)
	if resp == nil {
		return nil, err
	}
	offsets = make(map[protocol.TopicPartition]int64)
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode != 0 {
				err = fmt.Errorf("%s: %w", client.PartitionName(t.Topic, p.Partition), kerr.ErrorForCode(p.ErrorCode))
				continue
			}
			offsets[protocol.TopicPartition{Topic: t.Topic, Partition: p.Partition}] = p.Offset
		}
	}
	return offsets, err
}
