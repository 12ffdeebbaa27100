package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"golang.org/x/sync/errgroup"

	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/coordinator/group"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/redact"
	"github.com/travisjeffery/jocko/internal/rpc"
)

// sourceGroups are the source's groups that have offsets in mirrored topics, by ID.
type sourceGroups map[string]sourceGroup

type sourceGroup struct {
	hasMembers bool
	offsets    map[protocol.TopicPartition]sourceOffset
}

type sourceOffset struct {
	offset   int64
	metadata string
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
	ids = slices.DeleteFunc(ids, func(id string) bool { return !set.groups.selects(id) || listed[id].ProtocolType == shareProtocolType })
	groups := make(sourceGroups)
	var denied []string
	for chunk := range slices.Chunk(ids, groupsPerRequest) {
		for id, fetched := range admin.FetchManyOffsets(ctx, chunk...) {
			g := sourceGroup{hasMembers: hasMembers(listed[id])}
			var groupErr error
			if g.offsets, groupErr = selectOffsets(fetched, topics); groupErr != nil {
				g.offsets = known[id].offsets
				err = cmp.Or(err, fmt.Errorf("group %s: %w", id, groupErr))
			}
			if errors.Is(groupErr, kerr.GroupAuthorizationFailed) {
				denied = append(denied, id)
			}
			if len(g.offsets) > 0 {
				groups[id] = g
			}
		}
	}
	switch {
	case len(denied) > 0:
		return groups, lastingf("the mirror's user needs DESCRIBE on these groups in the source, or use --exclude-group: %s", abbreviate(denied, 8))
	case err != nil:
		return groups, fmt.Errorf("cannot read the source's group offsets: %w", redact.Error(err))
	}
	return groups, nil
}

func hasMembers(g kadm.ListedGroup) bool {
	return g.State != "Empty" && g.State != "Dead" && g.State != ""
}

func selectOffsets(fetched kadm.FetchOffsetsResponse, topics []string) (map[protocol.TopicPartition]sourceOffset, error) {
	if errors.Is(fetched.Err, kerr.GroupIDNotFound) {
		return nil, nil
	}
	offsets := make(map[protocol.TopicPartition]sourceOffset)
	for topic, partitions := range fetched.Fetched {
		if _, isMirrored := slices.BinarySearch(topics, topic); !isMirrored {
			continue
		}
		for index, o := range partitions {
			if o.Err != nil {
				return nil, o.Err
			}
			if o.At >= 0 {
				offsets[protocol.TopicPartition{Topic: topic, Partition: index}] = sourceOffset{o.At, o.Metadata}
			}
		}
	}
	return offsets, fetched.Err
}

// copiedOffsets lists what copyOffsets did not copy as it was.
type copiedOffsets struct {
	capped []protocol.ManageMirrorResponseCappedOffset
	// The groups with local progress. Those that are only ahead have no members, and may have been run as a trial.
	moved, ahead []string
}

func describeMoved(groups []string) []string {
	if len(groups) == 0 {
		return nil
	}
	return []string{"these groups have consumed in this cluster, and keep their own offsets: " + abbreviate(groups, maxListed)}
}

func describeAhead(groups []string) []string {
	if len(groups) == 0 {
		return nil
	}
	return []string{"these idle groups are further in this cluster than in the source: " + abbreviate(groups, maxListed) +
		"; after a trial, `jocko group delete` restores the source's offsets, and if they have moved, start them or use --exclude-group"}
}

// planOffsets returns a request for each group that has offsets in the inspected partitions. An offset beyond the copy is
// lowered to its end, where a consumer would otherwise reset its position or, after a promotion, skip new records.
func planOffsets(groups sourceGroups, local *inspection) (requests []*protocol.CopyGroupOffsetsRequest, result copiedOffsets) {
	for _, id := range sortedKeys(groups) {
		req := &protocol.CopyGroupOffsetsRequest{MetadataOffset: int64(local.img.Index()), GroupId: id}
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
				result.capped = append(result.capped, protocol.ManageMirrorResponseCappedOffset{
					GroupId: id, Topic: tp.Topic, Partition: tp.Partition, SourceOffset: o.offset, Offset: p.HighWatermark,
				})
			}
			req.Offsets = append(req.Offsets, protocol.CopyGroupOffsetsRequestOffset{
				Topic: tp.Topic, TopicId: p.TopicId, Partition: tp.Partition, CommittedOffset: min(o.offset, p.HighWatermark), Metadata: o.metadata,
			})
		}
		if len(req.Offsets) > 0 {
			requests = append(requests, req)
		}
	}
	return requests, result
}

// awaitsAdoption reports whether a partition has only its own records, which may yet turn out to differ from the source's.
func awaitsAdoption(r *protocol.MirroredTopicRecord, p *protocol.InspectMirrorResponsePartition) bool {
	return !r.Promoting && !p.IsVerified && p.Start < p.End && int(p.Partition) < len(r.FirstOffsets) && p.End == r.FirstOffsets[p.Partition]
}

// copyOffsets stores the groups' offsets in the inspected partitions. It stops at a coordinator that fails.
func (l *link) copyOffsets(ctx context.Context, groups sourceGroups, local *inspection) (copiedOffsets, error) {
	requests, result := planOffsets(groups, local)
	if len(requests) > 0 && local.img.Topic(group.Topic) == nil {
		if err := l.CreateOffsetsTopic(ctx); err != nil {
			return result, fmt.Errorf("cannot create %s: %w", group.Topic, err)
		}
	}
	var mu sync.Mutex
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(maxConcurrency)
	for _, req := range requests {
		g.Go(func() error {
			resp, err := l.sendOffsets(ctx, req)
			if err != nil {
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

func (l *link) sendOffsets(ctx context.Context, req *protocol.CopyGroupOffsetsRequest) (result *protocol.CopyGroupOffsetsResponse, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	err = rpc.Retry(ctx, func() (retry bool, err error) {
		t := l.Store.Image().Topic(group.Topic)
		if t == nil {
			return false, protocol.ErrCoordinatorNotAvailable
		}
		resp, err := l.Nodes.Call(ctx, t.Partitions[coordinator.PartitionFor(req.GroupId, len(t.Partitions))].Leader, req)
		if err == nil {
			result = resp.Message.(*protocol.CopyGroupOffsetsResponse)
		}
		return rpc.IsRetriable(err), err
	})
	return result, err
}

func (m *Manager) handleCopyOffsets(ctx context.Context, _ metadata.BrokerID, request protocol.Message) (protocol.Message, error) {
	req := request.(*protocol.CopyGroupOffsetsRequest)
	if m.Store.WaitApplied(ctx, uint64(req.MetadataOffset)) != nil {
		return nil, protocol.ErrRequestTimedOut
	}
	return m.Groups.CopyOffsets(ctx, req)
}
