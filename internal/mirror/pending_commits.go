package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/travisjeffery/jocko/internal/base/redact"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/coordinator/group"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// A pending commit is an offset commit in a transaction that is still open. A planned promotion must wait for it, or the group
// would process those records again. An OffsetFetch for all partitions of a group reveals a pending commit only where the
// group already has an offset (KIP-447). To find a group's first commit for a partition, the request must name the partition.

const (
	// maxPairsPerRequest and maxCheckedPairs limit the pairs of a group and a partition in one OffsetFetch, and in all of them.
	// Each pair takes about 20 bytes of a response, and a promotion repeats the check three times within its timeout.
	maxPairsPerRequest = 20_000
	maxCheckedPairs    = 1_000_000
)

// errTooManyPairs means that the search for pending commits was skipped. Its text is a note for the operator.
var errTooManyPairs = errors.New("the source has too many groups and partitions to check whether a group's first commit is still in an " +
	"open transaction; give the mirror's user DESCRIBE on " + group.Topic + " in the source, or promote fewer topics at a time")

// findPendingCommits returns the selected groups that have a pending commit for one of the topics, in no particular order. It
// fails with errTooManyPairs, or if the source does not respond.
func findPendingCommits(ctx context.Context, set *settings, view *sourceView, topics []string) (pending []string, _ error) {
	partitionCount := len(view.listPartitions(topics))
	if partitionCount == 0 {
		return nil, nil
	}
	ids, err := listGroupsInTransactions(ctx, set, kadm.NewClient(view.client))
	if err != nil {
		return nil, fmt.Errorf("cannot list the source's groups: %w", redact.Error(err))
	}
	if len(ids)*partitionCount > maxCheckedPairs {
		return nil, errTooManyPairs
	}
	var mu sync.Mutex
	var g errgroup.Group
	g.SetLimit(maxConcurrency)
	for chunk := range slices.Chunk(ids, min(max(maxPairsPerRequest/partitionCount, 1), groupsPerRequest)) {
		g.Go(func() error {
			found, err := fetchPendingCommits(ctx, view, chunk, topics)
			mu.Lock()
			defer mu.Unlock()
			pending = append(pending, found...)
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return nil, fmt.Errorf("cannot check the source's groups for open transactions: %w", redact.Error(err))
	}
	return pending, nil
}

// listGroupsInTransactions returns the selected groups that may have a pending commit. Those are the groups whose partition of
// the offsets topic has an open transaction, or all groups if the mirror's user may not describe that topic.
func listGroupsInTransactions(ctx context.Context, set *settings, admin *kadm.Client) (ids []string, _ error) {
	ends, endsErr := admin.ListEndOffsets(ctx, group.Topic)
	stable, stableErr := admin.ListCommittedOffsets(ctx, group.Topic)
	partitionCount := len(ends[group.Topic])
	isKnown := cmp.Or(endsErr, stableErr, ends.Error(), stable.Error()) == nil && partitionCount > 0
	mayHaveOpenTransaction := func(id string) bool {
		if !isKnown {
			return true
		}
		index := coordinator.PartitionFor(id, partitionCount)
		return stable[group.Topic][index].Offset < ends[group.Topic][index].Offset
	}
	listed, err := admin.ListGroups(ctx)
	for id, g := range listed {
		if g.ProtocolType != shareProtocolType && set.groups.selects(id) && mayHaveOpenTransaction(id) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids, err
}

// fetchPendingCommits sends one OffsetFetch for all partitions of the topics, and returns the groups with a pending commit.
func fetchPendingCommits(ctx context.Context, view *sourceView, ids, topics []string) (pending []string, _ error) {
	req := kmsg.NewPtrOffsetFetchRequest()
	req.RequireStable = true
	for _, id := range ids {
		requested := kmsg.NewOffsetFetchRequestGroup()
		requested.Group = id
		for _, name := range topics {
			requested.Topics = append(requested.Topics, kmsg.OffsetFetchRequestGroupTopic{
				Topic: name, Partitions: partitionIndexes(view.listPartitions([]string{name})),
			})
		}
		req.Groups = append(req.Groups, requested)
	}
	resp, err := req.RequestWith(ctx, view.client)
	if err != nil {
		return nil, err
	}
	for _, g := range resp.Groups {
		// readGroups reports a denied group, with the remedy.
		err := kerr.ErrorForCode(g.ErrorCode)
		if err != nil && !errors.Is(err, kerr.GroupIDNotFound) && !errors.Is(err, kerr.GroupAuthorizationFailed) {
			return nil, fmt.Errorf("group %s: %w", g.Group, err)
		}
		if slices.ContainsFunc(g.Topics, hasPendingCommit) {
			pending = append(pending, g.Group)
		}
	}
	return pending, nil
}

func partitionIndexes(partitions []protocol.TopicPartition) (indexes []int32) {
	for _, tp := range partitions {
		indexes = append(indexes, tp.Partition)
	}
	return indexes
}

func hasPendingCommit(t kmsg.OffsetFetchResponseGroupTopic) bool {
	return slices.ContainsFunc(t.Partitions, func(p kmsg.OffsetFetchResponseGroupTopicPartition) bool {
		return p.ErrorCode == kerr.UnstableOffsetCommit.Code
	})
}
