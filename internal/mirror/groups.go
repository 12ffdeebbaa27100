package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"golang.org/x/sync/errgroup"

	"github.com/travisjeffery/jocko/internal/base/redact"
	"github.com/travisjeffery/jocko/internal/coordinator/group"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/partition/topiccopy"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// sourceGroups are the source's groups that have offsets in mirrored topics, by ID.
type sourceGroups map[string]sourceGroup

type sourceGroup struct {
	hasMembers bool
	isShare    bool // its offsets are start offsets
	offsets    sourceOffsets
}

type sourceOffsets map[protocol.TopicPartition]sourceOffset

type sourceOffset struct {
	offset   int64
	metadata string
	// Kafka stores a share group's start offset one acknowledgement late. So it may trail although no record is left, or be
	// missing although records wait. offset is then 0.
	isDrained, isMissing bool
}

const (
	groupsPerRequest  = 100
	shareProtocolType = "share"
)

// readGroups returns the selected groups with their offsets in the sorted topics. Together with an error, it returns the others,
// and what is known of those that failed. It also requests known groups that are not listed, whose coordinator may be down.
func readGroups(ctx context.Context, set *settings, view *sourceView, topics []string, known sourceGroups) (sourceGroups, error) {
	admin := kadm.NewClient(view.client)
	listed, err := admin.ListGroups(ctx)
	ids := slices.Compact(slices.Sorted(slices.Values(append(listed.Groups(), sortedKeys(known)...))))
	ids = slices.DeleteFunc(ids, func(id string) bool { return !set.groups.selects(id) })
	isShare := func(id string) bool {
		g, isListed := listed[id]
		return g.ProtocolType == shareProtocolType || !isListed && known[id].isShare
	}
	groups := make(sourceGroups)
	var denied []string
	fetchOffsets(ctx, admin, ids, topics, isShare, func(id string, offsets sourceOffsets, groupErr error) {
		if groupErr != nil {
			offsets = known[id].offsets
			err = cmp.Or(err, fmt.Errorf("group %s: %w", id, groupErr))
		}
		if errors.Is(groupErr, kerr.GroupAuthorizationFailed) {
			denied = append(denied, id)
		}
		if len(offsets) > 0 {
			groups[id] = sourceGroup{hasMembers: hasMembers(listed[id]), isShare: isShare(id), offsets: offsets}
		}
	})
	switch {
	case len(denied) > 0:
		return groups, lastingf("the mirror's user needs DESCRIBE on these groups in the source (grant it, "+
			"or leave the groups out with --exclude-group): %s", health.Abbreviate(denied, 8))
	case err != nil:
		return groups, fmt.Errorf("cannot read the source's group offsets: %w", redact.Error(err))
	}
	return groups, nil
}

// fetchOffsets passes each group's offsets to add, one at a time. The requests overlap, because the source may be distant.
func fetchOffsets(ctx context.Context, admin *kadm.Client, ids, topics []string, isShare func(string) bool, add func(string, sourceOffsets, error)) {
	var mu sync.Mutex
	var g errgroup.Group
	g.SetLimit(maxConcurrency)
	var others []string
	for _, id := range ids {
		if !isShare(id) {
			others = append(others, id)
			continue
		}
		g.Go(func() error {
			offsets, err := fetchShareOffsets(ctx, admin, id, topics)
			mu.Lock()
			defer mu.Unlock()
			add(id, offsets, err)
			return nil
		})
	}
	for chunk := range slices.Chunk(others, groupsPerRequest) {
		g.Go(func() error {
			responses := admin.FetchManyOffsets(ctx, chunk...)
			mu.Lock()
			defer mu.Unlock()
			for id, fetched := range responses {
				offsets, err := selectOffsets(fetched, topics)
				add(id, offsets, err)
			}
			return nil
		})
	}
	_ = g.Wait() // each group has its error
}

// fetchShareOffsets takes one group, because kadm fails all if one is denied.
func fetchShareOffsets(ctx context.Context, admin *kadm.Client, id string, topics []string) (sourceOffsets, error) {
	described, err := admin.DescribeShareGroupOffsets(ctx, id)
	err = cmp.Or(err, described[id].Err)
	if errors.Is(err, kerr.GroupIDNotFound) {
		return nil, nil
	}
	offsets := make(sourceOffsets)
	for _, topic := range topics {
		for index, o := range described[id].Offsets[topic] {
			err = cmp.Or(err, o.Err)
			offsets[protocol.TopicPartition{Topic: topic, Partition: index}] = sourceOffset{
				offset: max(o.StartOffset, 0), isDrained: o.StartOffset >= 0 && o.Lag == 0, isMissing: o.StartOffset < 0,
			}
		}
	}
	return offsets, err
}

// skipDrained moves the share groups without lag to the given ends, which must have been read before the groups.
func (groups sourceGroups) skipDrained(earlier map[protocol.TopicPartition]bounds) {
	for _, g := range groups {
		for tp, o := range g.offsets {
			if o.isDrained {
				g.offsets[tp] = sourceOffset{offset: max(o.offset, earlier[tp].end)}
			}
		}
	}
}

func hasMembers(g kadm.ListedGroup) bool {
	return g.State != "Empty" && g.State != "Dead" && g.State != ""
}

func selectOffsets(fetched kadm.FetchOffsetsResponse, topics []string) (sourceOffsets, error) {
	if errors.Is(fetched.Err, kerr.GroupIDNotFound) {
		return nil, nil
	}
	offsets := make(sourceOffsets)
	for topic, partitions := range fetched.Fetched {
		if _, isMirrored := slices.BinarySearch(topics, topic); !isMirrored {
			continue
		}
		for index, o := range partitions {
			if o.Err != nil {
				return nil, o.Err
			}
			if o.At >= 0 {
				offsets[protocol.TopicPartition{Topic: topic, Partition: index}] = sourceOffset{offset: o.At, metadata: o.Metadata}
			}
		}
	}
	return offsets, fetched.Err
}

// copiedOffsets lists what copyOffsets did not copy as it was.
type copiedOffsets struct {
	capped []protocol.MirrorCappedOffset
	// The groups with local progress. Those that are only ahead have no members, and may have been run as a trial.
	moved, ahead []string
}

func describeMoved(groups []string) []string {
	if len(groups) == 0 {
		return nil
	}
	return []string{"these groups have consumed in this cluster, so the mirror does not overwrite their offsets: " + health.Abbreviate(groups, maxListed)}
}

func describeAhead(groups []string) []string {
	if len(groups) == 0 {
		return nil
	}
	return []string{"these idle groups have committed higher offsets in this cluster than in the source: " + health.Abbreviate(groups, maxListed) +
		"; if a group only ran here as a test, delete it here with `jocko group delete`, " +
		"and the source's offsets are copied again; if a group has moved to this cluster, start its consumers or use --exclude-group"}
}

func describeRewound(groups []string) []string {
	if len(groups) == 0 {
		return nil
	}
	return []string{"these idle groups have committed higher offsets in this cluster than in the source, as after a test; " +
		"they resume at the source's offsets, so that they skip no record: " + health.Abbreviate(groups, maxListed)}
}

// strandedGroups are the groups with unread records that this cluster has deleted and the source retains, by topic.
type strandedGroups map[string][]string

// findStranded counts a missing offset, or one below the source's log start, only if isStrict. Those are common, and the two
// clusters never apply the same retention at the same moment.
func findStranded(groups sourceGroups, local *inspection, isStrict bool) strandedGroups {
	trimmed := make(map[string][]protocol.TopicPartition) // by topic
	for tp, p := range local.partitions {
		if p.SourceStart >= 0 && p.SourceStart < p.Start {
			trimmed[tp.Topic] = append(trimmed[tp.Topic], tp)
		}
	}
	stranded := make(strandedGroups)
	for _, id := range sortedKeys(groups) {
		isStranded := func(tp protocol.TopicPartition) bool {
			o, exists := groups[id].offsets[tp]
			p := local.partitions[tp]
			return !o.isDrained && o.offset < p.Start && (isStrict || exists && o.offset >= p.SourceStart)
		}
		topics := make(map[string]bool)
		for tp := range groups[id].offsets {
			topics[tp.Topic] = true
		}
		for topic := range topics {
			if slices.ContainsFunc(trimmed[topic], isStranded) {
				stranded[topic] = append(stranded[topic], id)
			}
		}
	}
	return stranded
}

func (s strandedGroups) lines() []string {
	found := health.Findings{}
	for topic, groups := range s {
		found.Add(topic, "this cluster has deleted records that only the source retains, and that these groups have not read: "+
			health.Abbreviate(groups, 8)+"; let the groups read those records in the source, or leave the groups out with --exclude-group")
	}
	return found.Lines()
}

// planOffsets returns a request for each group that has offsets in the inspected partitions. An offset outside the copy is
// moved to its start or end, because a consumer would otherwise reset its position or, after a promotion, skip new records.
func planOffsets(groups sourceGroups, local *inspection) (requests []*protocol.CopyGroupOffsetsRequest, result copiedOffsets) {
	for _, id := range sortedKeys(groups) {
		req := &protocol.CopyGroupOffsetsRequest{MetadataOffset: int64(local.img.Index()), GroupId: id, IsShareGroup: groups[id].isShare}
		for _, tp := range slices.SortedFunc(maps.Keys(groups[id].offsets), protocol.TopicPartition.Compare) {
			p := local.partitions[tp]
			if p == nil {
				continue
			}
			if r := local.img.MirroredTopic(p.TopicId); r == nil || hasDiverged(r, tp.Partition) || awaitsAdoption(r, p) {
				continue
			}
			o := groups[id].offsets[tp]
			if o.offset > p.HighWatermark {
				result.capped = append(result.capped, protocol.MirrorCappedOffset{
					GroupId: id, Topic: tp.Topic, Partition: tp.Partition, SourceOffset: o.offset, Offset: p.HighWatermark,
				})
			}
			req.Offsets = append(req.Offsets, protocol.CopyGroupOffsetsRequestOffset{
				Topic: tp.Topic, TopicId: p.TopicId, Partition: tp.Partition, Metadata: o.metadata,
				CommittedOffset: min(max(o.offset, p.Start), p.HighWatermark),
			})
		}
		if len(req.Offsets) > 0 {
			req.Unread = listUnread(req.Offsets, groups[id].offsets, local)
			requests = append(requests, req)
		}
	}
	return requests, result
}

// listUnread returns the partitions in which a group has no offset in the source, of the topics in copied, which is sorted.
func listUnread(copied []protocol.CopyGroupOffsetsRequestOffset, theirs sourceOffsets, local *inspection) (unread []protocol.CopyGroupOffsetsRequestUnread) {
	for i, o := range copied {
		if i > 0 && copied[i-1].TopicId == o.TopicId {
			continue
		}
		for _, partition := range local.img.TopicByID(o.TopicId).Partitions {
			tp := protocol.TopicPartition{Topic: o.Topic, Partition: partition.ID}
			if _, isRead := theirs[tp]; !isRead && local.partitions[tp] != nil {
				unread = append(unread, protocol.CopyGroupOffsetsRequestUnread{
					Topic: o.Topic, TopicId: o.TopicId, Partition: partition.ID, StartOffset: local.partitions[tp].Start,
				})
			}
		}
	}
	return unread
}

// awaitsAdoption reports whether a partition has only its own records, which may yet turn out to differ from the source's.
func awaitsAdoption(r *protocol.MirroredTopicRecord, p *protocol.InspectMirrorResponsePartition) bool {
	return !r.Promoting && !p.IsVerified && p.Start < p.End && int(p.Partition) < len(r.FirstOffsets) && p.End == r.FirstOffsets[p.Partition]
}

// copyOffsets stores the groups' offsets in the inspected partitions. One group's failure does not stop the others. With
// rewindsIdle, it also replaces the offsets of the groups that are ahead.
func (l *link) copyOffsets(ctx context.Context, groups sourceGroups, local *inspection, rewindsIdle bool) (copiedOffsets, error) {
	requests, result := planOffsets(groups, local)
	if len(requests) > 0 && local.img.Topic(group.Topic) == nil {
		if err := l.CreateOffsetsTopic(ctx); err != nil {
			return result, fmt.Errorf("cannot create %s: %w", group.Topic, err)
		}
	}
	var mu sync.Mutex
	var failures atomic.Int32
	var g errgroup.Group
	g.SetLimit(maxConcurrency)
	for _, req := range requests {
		if failures.Load() > maxConcurrency { // a coordinator is down, and each of its groups would take callTimeout
			break
		}
		req.IsFailover = rewindsIdle
		g.Go(func() error {
			resp, err := topiccopy.SendOffsets(ctx, l.Store, l.Nodes, req)
			if errors.Is(err, protocol.ErrGroupIdNotFound) {
				return lastingf("group %s is a share group in the source, but another type of group in "+
					"this cluster: delete the local group, or use --exclude-group", req.GroupId)
			}
			if errors.Is(err, protocol.ErrNonEmptyGroup) {
				return fmt.Errorf("share group %s has members in this cluster that may be gone: wait for their next heartbeat, or for their sessions to expire",
					req.GroupId)
			}
			if err != nil {
				failures.Add(1)
				return fmt.Errorf("cannot store the offsets of group %s: %w", req.GroupId, err)
			}
			mu.Lock()
			defer mu.Unlock()
			switch {
			case resp.KeptCount == 0:
			case resp.IsActive:
				result.moved = append(result.moved, req.GroupId)
			default:
				result.ahead = append(result.ahead, req.GroupId)
			}
			return nil
		})
	}
	err := g.Wait()
	return result, err
}

// raiseOffsets raises all local offsets to the starts of the inspected partitions. Deletions are copied sooner than commits, and
// after an election this node does not know the groups of a source that is lost.
func (l *link) raiseOffsets(ctx context.Context, local *inspection, isFailover bool) error {
	var starts []protocol.CopyGroupOffsetsRequestLogStart
	for tp, p := range local.partitions {
		if p.Start > 0 || isFailover {
			starts = append(starts, protocol.CopyGroupOffsetsRequestLogStart{Topic: tp.Topic, TopicId: p.TopicId, Partition: tp.Partition, Offset: p.Start})
		}
	}
	t := l.Store.Image().Topic(group.Topic)
	if t == nil || len(starts) == 0 {
		return nil
	}
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(maxConcurrency)
	for _, p := range t.Partitions {
		g.Go(func() error {
			_, err := topiccopy.SendOffsets(ctx, l.Store, l.Nodes, &protocol.CopyGroupOffsetsRequest{OffsetsPartition: p.ID, LogStarts: starts, IsFailover: isFailover})
			if err != nil {
				return fmt.Errorf("cannot check the group offsets in %s (see `jocko cluster health`): %w", partitionName(t.Name, p.ID), err)
			}
			return nil
		})
	}
	return g.Wait()
}
