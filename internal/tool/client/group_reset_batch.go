package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// A resetBatch has the steps of ResetGroups. Each step skips the groups that have failed.
type resetBatch struct {
	adm    Client
	target ResetTarget
	groups []*groupReset
}

// A groupReset is what the steps have found for one group.
type groupReset struct {
	*Resetter
	found      *Group // nil if the reset creates the group
	committed  kadm.OffsetResponses
	partitions []protocol.TopicPartition
	lines      []OffsetReset
	err        error
}

// fail records the error of a step, which may be nil.
func (g *groupReset) fail(err error) {
	if err != nil {
		g.err = fmt.Errorf("group %s: %w", g.Group, err)
	}
}

func (b *resetBatch) listRemaining() []*groupReset {
	return slices.DeleteFunc(slices.Clone(b.groups), func(g *groupReset) bool { return g.err != nil })
}

// fetchCommitted reads the committed offsets, or a share group's start offsets.
func (b *resetBatch) fetchCommitted(ctx context.Context) {
	existing := slices.DeleteFunc(b.listRemaining(), func(g *groupReset) bool { return g.found == nil })
	var groups []Group
	for _, g := range existing {
		groups = append(groups, *g.found)
	}
	outcomes, err := fetchCommittedOffsets(ctx, b.adm, b.adm.newBudget(), groups)
	for _, g := range existing {
		o, isAvailable := outcomes[g.Group]
		if !isAvailable {
			o.err = err
		}
		g.committed = o.value.offsets
		g.fail(o.err)
	}
}

// listScopes returns the partitions to reset.
func (g *groupReset) listScopes() []TopicScope {
	scopes := slices.Clone(g.Scopes)
	switch {
	case g.File != nil:
		for topic, offsets := range g.File {
			scopes = append(scopes, TopicScope{topic, slices.Sorted(maps.Keys(offsets))})
		}
	case scopes == nil:
		for topic, offsets := range g.committed {
			scopes = append(scopes, TopicScope{topic, slices.Sorted(maps.Keys(offsets))})
		}
	}
	return scopes
}

func (b *resetBatch) findPartitions(ctx context.Context) {
	var scopes []TopicScope
	for _, g := range b.listRemaining() {
		scopes = append(scopes, g.listScopes()...)
	}
	if len(scopes) == 0 {
		return
	}
	meta, requestErr := requestMetadata(ctx, b.adm, listScopeTopics(scopes))
	for _, g := range b.listRemaining() {
		topics, err := findScopes(meta.Topics, g.listScopes())
		g.partitions = FlattenPartitions(mergeTopics(topics))
		g.fail(cmp.Or(requestErr, err))
	}
}

func (b *resetBatch) plan(ctx context.Context) {
	var starts, ends, byTime Offsets
	kind := b.target.Kind
	if kind != ResetToLatest && kind != ResetToCurrent && kind != ResetToTime {
		starts = b.listOffsets(ctx, AtEarliest)
	}
	if kind != ResetToEarliest {
		ends = b.listOffsets(ctx, AtLatest)
	}
	if kind == ResetToTime {
		byTime = b.listOffsets(ctx, b.target.N)
	}
	for _, g := range b.listRemaining() {
		for _, p := range g.partitions {
			line, err := g.planPartition(p, offsetBounds{start: starts[p], end: ends[p], byTime: byTime[p]})
			if err != nil {
				g.lines = nil
				g.fail(fmt.Errorf("%s: %w", PartitionName(p.Topic, p.Partition), err))
				break
			}
			g.lines = append(g.lines, line)
		}
	}
}

// listOffsets fails the groups for one of whose partitions it has no offset.
func (b *resetBatch) listOffsets(ctx context.Context, timestamp int64) Offsets {
	var partitions []protocol.TopicPartition
	for _, g := range b.listRemaining() {
		partitions = append(partitions, g.partitions...)
	}
	listing := requestOffsets(ctx, b.adm.Wire, partitions, timestamp, 0)
	for _, g := range b.listRemaining() {
		g.fail(listing.check(g.partitions))
	}
	return listing.offsets
}

// planPartition adds the group's own offsets to those of the partition's log, and chooses among them.
func (g *groupReset) planPartition(p protocol.TopicPartition, bounds offsetBounds) (line OffsetReset, err error) {
	line = OffsetReset{Group: g.Group, Topic: p.Topic, Partition: p.Partition, Result: ResultPlanned}
	bounds.current, bounds.planned = -1, g.File[p.Topic][p.Partition]
	if o, ok := g.committed.Lookup(p.Topic, p.Partition); ok && o.Err == nil && o.At >= 0 {
		bounds.current, line.Current = o.At, new(o.At)
	}
	if previewed, ok := g.Previewed[p.Topic][p.Partition]; ok && previewed != bounds.current {
		return line, ErrGroupMoved
	}
	line.Offset, line.Note, err = g.Target.resolve(bounds)
	return line, err
}

// checkCommits marks the entries that the client may not commit as failed.
func (b *resetBatch) checkCommits(ctx context.Context) {
	planned := slices.DeleteFunc(b.listRemaining(), func(g *groupReset) bool { return len(g.lines) == 0 })
	var groups, topics []string
	for _, g := range planned {
		groups = append(groups, g.Group)
		for _, line := range g.lines {
			topics = append(topics, line.Topic)
		}
	}
	groupErrs := CheckGroups(ctx, b.adm, groups, kmsg.ACLOperationRead)
	topicErrs := CheckTopics(ctx, b.adm, topics, kmsg.ACLOperationRead)
	for _, g := range planned {
		for i := range g.lines {
			line := &g.lines[i]
			err := cmp.Or(groupErrs[g.Group], topicErrs[line.Topic])
			if err == nil {
				continue
			}
			line.Result, line.Error = "failed", ErrorText(err)
			isFirstOfTopic := i == 0 || g.lines[i-1].Topic != line.Topic
			if isFirstOfTopic {
				g.err = errors.Join(g.err, fmt.Errorf("group %s: topic %s: %w", g.Group, line.Topic, err))
			}
		}
	}
}

// commit sends several requests at a time, because an OffsetCommit names only one group.
func (b *resetBatch) commit(ctx context.Context) {
	var commits errgroup.Group
	commits.SetLimit(maxGroupRequests)
	for _, g := range b.listRemaining() {
		commits.Go(func() error {
			isShare := g.found != nil && g.found.Type == GroupShare || g.found == nil && g.Share
			g.err = g.Resetter.commit(ctx, g.lines, isShare)
			return nil
		})
	}
	_ = commits.Wait() // each group has its own error
}
