package restore

import (
	"context"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/remote/failure"
	"github.com/travisjeffery/jocko/internal/remote/remotemeta"
)

// Describe returns the status of the restores in progress, and of the named topics whose restore is done, in name order. It waits for a
// few seconds at most.
func (r *Restorer) Describe(ctx context.Context, img *metadata.Image, topics []string) (restores []Status) {
	in := r.inspector.inspectRestores(ctx, img)
	for _, restore := range listLoading(img) {
		restores = append(restores, describeRestore(r.opts, in, restore))
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(topics))) {
		if t := img.Topic(name); t != nil && img.RestoreState(t.ID) == metadata.RestoreDone && img.Replacement(name) == nil {
			restores = append(restores, Status{Topic: name, TopicId: t.ID, State: stateRestored, LostOffsets: img.LastBegunRestore(t.ID).LostOffsets})
		}
	}
	slices.SortFunc(restores, func(a, b Status) int { return strings.Compare(a.Topic, b.Topic) })
	return restores
}

func describeRestore(opts *Options, in *inspection, r *protocol.RestoreRecord) Status {
	t := in.img.TopicByID(r.TopicId)
	s := Status{Topic: in.findName(t.ID), TopicId: t.ID, State: stateRestoring}
	if replacement := in.img.Hidden(t.ID); replacement != nil {
		s.ReplacedId = replacement.ReplacedId
	}
	problems := health.Findings{}
	for _, id := range remotemeta.ListPartitions(t) {
		source := findSource(r, id.Partition)
		wanted := source.Range()
		p := in.partitions[id]
		s.Offsets += wanted.End - wanted.First
		s.RestoredOffsets += max(min(p.End, wanted.End)-wanted.First, 0)
		s.Bytes += source.Chain.Bytes
		if t.Partitions[id.Partition].Leader == metadata.NoLeader {
			p.Problem = failure.NoLeader
		}
		problems.Add(remotemeta.PartitionName(s.Topic, id.Partition), p.Problem)
	}
	if in.all(t.ID, isComplete) {
		problems.Add(s.Topic, in.releaseProblem)
		if problem := opts.findExchangeProblem(in, t.ID); problem != "" {
			s.State = stateFailed
			problems.Add(s.Topic, problem)
		}
	} else if in.all(t.ID, hasEnded) {
		s.State = stateFailed
	}
	s.Problems = problems.Lines()
	return s
}

// ListProblems returns what this node knows to be wrong with restores. It does not block.
func (r *Restorer) ListProblems() []string {
	problems := health.Findings{}
	for _, d := range r.downloader.listDownloads() {
		problems.Add(remotemeta.PartitionName(d.topic, d.id.Partition), failure.Describe(d.findProblem()))
	}
	img := r.opts.Store.Image()
	for hidden := range img.HiddenTopics() {
		if hidden.State == protocol.HiddenReplacement {
			problems.Add(hidden.Name, failure.Describe(r.opts.checkExchange(img, hidden)))
		}
	}
	lines := problems.Lines()
	lines = lines[:min(len(lines), failure.MaxLines)]
	if isPersistent, err := r.releaser.failure.Get(); isPersistent {
		lines = append(lines, err.Error())
	}
	return lines
}

// RestoredBytes returns the size of all batches that this broker has restored since its start.
func (r *Restorer) RestoredBytes() int64 { return r.downloader.restoredBytes.Load() }
