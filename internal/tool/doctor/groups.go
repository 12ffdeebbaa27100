package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/storage/retention/forecast"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// retentionNotice is the share of a partition's retention, in time or size, after which unread records are reported.
const retentionNotice = 0.8

// maxGroupID is in bytes. A finding repeats the ID many times, so a tenant could otherwise make the report too large to show.
const maxGroupID = 1024

// position is a group's committed offset in a partition with unread records.
type position struct {
	group string
	protocol.TopicPartition
	committed, end int64 // the next offset that the group reads, and the high watermark
}

func (p position) subject() Subject {
	return Subject{Group: p.group, Topic: p.Topic, Partition: &p.Partition}
}

// checkReset dry-runs the reset of a position to the oldest record.
func checkReset(ctx context.Context, c *cluster, p position) error {
	found, failed, err := client.LookupGroups(ctx, c.adm, []string{p.group})
	if err := cmp.Or(err, failed[p.group]); err != nil {
		return err
	}
	reset := client.Resetter{
		Adm: c.adm, Group: p.group, Target: client.ResetTarget{Kind: client.ResetToEarliest},
		Scopes: []client.TopicScope{{Topic: p.Topic, Partitions: []int32{p.Partition}}},
	}
	_, err = reset.Run(ctx, &found[0], nil, client.CheckReset)
	return err
}

// checkGroups reports consumer groups whose unread records were deleted or soon will be.
func checkGroups(ctx context.Context, c *cluster, r *result) error {
	r.skip(c.limited)
	positions := reportAbandoned(ctx, c, r, laggingPositions(ctx, c, r))
	if len(positions) == 0 {
		return nil
	}
	starts, err := listOffsets(ctx, c, positions, func(string) int64 { return client.AtEarliest })
	r.skip(err)
	lost := Finding{
		ID: "group-lost-records", Severity: Critical, Summary: "records were deleted before consumer groups read them",
		Fix: "Notify the groups' owners, then resume from the oldest record. Delete groups that are no longer used.",
	}
	positions = slices.DeleteFunc(positions, func(p position) bool {
		start, known := starts[p.TopicPartition]
		if p.committed < start && !lost.omitIfFull() {
			lost.addEvidence(p.subject(), fmt.Sprintf("group %q is at offset %d of %s, which starts at %d",
				p.group, p.committed, p.TopicPartition, start))
			lost.show(formatCommand("group describe", "", p.group))
			flags := "--topic " + c.partitionArgument(p.TopicPartition) + " --to-earliest --execute"
			lost.suggest(Fixes, formatCommand("group reset-offsets", flags, p.group), func() error { return checkReset(ctx, c, p) })
		}
		return !known || p.committed < start
	})
	r.addFinding(lost)
	if len(positions) == 0 {
		return nil
	}
	return reportExpiring(ctx, c, r, positions, starts)
}

// reportAbandoned reports the positions in topics that their groups have left, and returns the others.
func reportAbandoned(ctx context.Context, c *cluster, r *result, positions []position) []position {
	topics := make(map[string][]string)
	for _, p := range positions {
		topics[p.group] = append(topics[p.group], p.Topic)
	}
	f := Finding{
		ID: "group-left-topic", Severity: Info, Summary: "consumer groups have offsets in topics that they no longer consume",
		Fix: "The offsets expire by themselves. Delete them to remove their lag from listings.",
	}
	left := make(map[Subject]bool)
	lookup := func(names []string) ([]client.Group, error) {
		found, _, err := client.LookupGroups(ctx, c.adm, names)
		return found, err
	}
	// A group that cannot be described counts as consuming all of its topics.
	for groups := range client.InBatches(slices.Sorted(maps.Keys(topics)), lookup) {
		for i := range groups {
			g := &groups[i]
			for _, topic := range slices.Compact(topics[g.Group]) {
				if g.HasLeft(topic) {
					left[Subject{Group: g.Group, Topic: topic}] = true
					c.addAbandoned(ctx, &f, g.Group, topic)
				}
			}
		}
	}
	r.addFinding(f)
	return slices.DeleteFunc(positions, func(p position) bool { return left[Subject{Group: p.group, Topic: p.Topic}] })
}

func (c *cluster) addAbandoned(ctx context.Context, f *Finding, group, topic string) {
	if f.omitIfFull() {
		return
	}
	f.addEvidence(Subject{Group: group, Topic: topic}, fmt.Sprintf("group %q has left topic %s", group, topic))
	f.show(formatCommand("group describe", "", group))
	f.suggest(Fixes, formatCommand("group delete-offsets", "--topic "+topicArgument(topic), group), func() error {
		deletions, err := client.PlanOffsetDeletions(ctx, c.adm, group, []client.TopicScope{{Topic: topic}})
		if len(deletions) > 0 && deletions[0].Error != "" {
			return errors.New(deletions[0].Error)
		}
		return err
	})
}

// laggingPositions returns the committed offsets that are behind in online partitions. It ignores a lag of one,
// which is usually a transaction marker.
func laggingPositions(ctx context.Context, c *cluster, r *result) (positions []position) {
	groups, err := client.ListGroups(ctx, c.adm, nil, nil)
	r.skip(err)
	groups = slices.DeleteFunc(groups, func(g client.GroupSummary) bool { return !g.Consumes() })
	listed := len(groups)
	groups = slices.DeleteFunc(groups, func(g client.GroupSummary) bool { return len(g.Group) > maxGroupID })
	if len(groups) < listed {
		r.skip(inapplicable(fmt.Sprintf("groups whose IDs exceed %d bytes are not examined", maxGroupID)))
	}
	online := c.onlinePartitions()
	fetch := func(batch []client.GroupSummary) ([]position, error) { return fetchPositions(ctx, c, r, batch, online) }
	for fetched, err := range client.InBatches(groups, fetch) {
		r.skip(err)
		positions = append(positions, fetched...)
	}
	positions = dropCopied(ctx, c, positions, groups)
	// The end offsets are listed after the committed ones, so the lag is never underestimated. An unknown end is 0,
	// which drops the position.
	ends, err := listOffsets(ctx, c, positions, func(string) int64 { return client.AtLatest })
	r.skip(err)
	for i := range positions {
		positions[i].end = ends[positions[i].TopicPartition]
	}
	return slices.DeleteFunc(positions, func(p position) bool { return p.end-p.committed <= 1 })
}

// dropCopied removes the positions of idle groups in mirrored topics. They trail the source's, and the mirror reports if a group
// needs records that only the source has.
func dropCopied(ctx context.Context, c *cluster, positions []position, groups []client.GroupSummary) []position {
	if len(positions) == 0 {
		return nil
	}
	mirrored, _ := client.ListMirroredTopics(ctx, c.adm) // checkMirrors reports an error
	isIdle := make(map[string]bool)
	for _, g := range groups {
		isIdle[g.Group] = g.State == "Empty"
	}
	return slices.DeleteFunc(positions, func(p position) bool { return isIdle[p.group] && mirrored[p.Topic] != "" })
}

// fetchPositions returns the committed offsets of groups in the online partitions, without their ends. It records the errors
// of single groups in r, and fails like client.FetchGroupOffsets.
func fetchPositions(ctx context.Context, c *cluster, r *result, groups []client.GroupSummary, online kadm.TopicsSet,
) (positions []position, err error) {
	committed, failed, err := client.FetchGroupOffsets(ctx, c.adm, groups)
	for _, g := range groups {
		r.skip(failed[g.Group])
		for _, o := range committed[g.Group].Sorted() {
			if o.Err == nil && o.At >= 0 && online.Lookup(o.Topic, o.Partition) {
				tp := protocol.TopicPartition{Topic: o.Topic, Partition: o.Partition}
				positions = append(positions, position{group: g.Group, TopicPartition: tp, committed: o.At})
			}
		}
	}
	return positions, err
}

// reportExpiring reports the positions that are close to the end of their topic's effective retention, which is limited
// by time, by size or by the topic's share of the disk. starts holds the log start offsets.
func reportExpiring(ctx context.Context, c *cluster, r *result, positions []position, starts map[protocol.TopicPartition]int64) error {
	model, err := c.model()
	r.skip(err)
	if model == nil {
		return nil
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
		unread := float64(part.Size()) * float64(p.end-p.committed) / float64(p.end-starts[p.TopicPartition])
		firstRecent, known := recent[p.TopicPartition] // -1 if no record is recent
		var limit string
		var raise client.ConfigChange
		capacity := part.Rate * predicted.Retention.Seconds() // bytes
		switch {
		case t.Age >= 0 && known && (firstRecent < 0 || firstRecent > p.committed+1):
			limit = "the retention time of " + config.HumanDuration(t.Age)
			raise = client.ConfigChange{Key: "retention.ms", Value: fmt.Sprint(2 * t.Age.Milliseconds())}
		case t.Bytes >= 0 && unread > retentionNotice*float64(t.Bytes):
			limit = "the retention size of " + config.HumanBytes(t.Bytes)
			raise = client.ConfigChange{Key: "retention.bytes", Value: fmt.Sprint(2 * int64(max(unread, float64(t.Bytes))))}
		case predicted.Limit >= forecast.Share && capacity > 0 && unread > retentionNotice*capacity:
			limit = fmt.Sprintf("the %s that its share of the disk holds", config.HumanBytes(int64(capacity)))
		default:
			continue
		}
		if !f.omitIfFull() {
			f.addEvidence(p.subject(), fmt.Sprintf("group %q is %d offsets behind in %s, over %.0f%% of %s",
				p.group, p.end-p.committed, client.PartitionName(p.Topic, p.Partition), 100*retentionNotice, limit))
		}
		f.show(formatCommand("explain topic", "", p.Topic))
		if raise.Key != "" {
			c.suggestConfigChange(ctx, &f, formatCommand("config set topic", "", p.Topic, raise.Key+"="+raise.Value),
				client.ConfigResource{Kind: kmsg.ConfigResourceTypeTopic, Name: p.Topic}, raise)
		}
	}
	r.addFinding(f)
	return err
}

// listOffsets returns the offsets of the positions' partitions at each topic's timestamp. After an error, it returns
// those that are known.
func listOffsets(ctx context.Context, c *cluster, positions []position, timestamp func(topic string) int64,
) (offsets map[protocol.TopicPartition]int64, err error) {
	var partitions []health.PartitionID
	for _, p := range positions {
		partitions = append(partitions, health.PartitionID(p.TopicPartition))
	}
	listed, err := client.EstimateLeaderOffsets(ctx, c.adm, partitions, timestamp)
	offsets = make(map[protocol.TopicPartition]int64)
	listed.Each(func(o kadm.ListedOffset) {
		if o.Err != nil {
			err = fmt.Errorf("%s: %w", client.PartitionName(o.Topic, o.Partition), o.Err)
			return
		}
		offsets[protocol.TopicPartition{Topic: o.Topic, Partition: o.Partition}] = o.Offset
	})
	return offsets, err
}
