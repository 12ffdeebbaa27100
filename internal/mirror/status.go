package mirror

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// The states of mirrors and topics; see ManageMirrorResponse.
const (
	stateMirroring = "mirroring"
	stateDegraded  = "degraded"
	stateWaiting   = "waiting"
	statePaused    = "paused"
	stateFailed    = "failed"
	statePromoting = "promoting"
	statePromoted  = "promoted"
)

// statusSourceTime is how long a status waits for the source's offsets, before it uses the last known ones.
const statusSourceTime = 1500 * time.Millisecond

func (m *Manager) describe(ctx context.Context, name string) (*response, error) {
	img := m.Store.Image()
	records := slices.Collect(img.Mirrors())
	if name != "" {
		records = []*protocol.MirrorRecord{img.Mirror(name)}
		if records[0] == nil {
			return nil, newNotFound(name)
		}
	}
	resp := &response{Mirrors: make([]protocol.MirrorStatus, len(records))}
	var wg sync.WaitGroup
	defer wg.Wait()
	for i, r := range records {
		out := &resp.Mirrors[i]
		*out = describeSettings(img, r)
		if l := m.findLink(r); l != nil && !r.Promoted {
			wg.Go(func() { l.describeProgress(ctx, r, out, name != "") })
		} else if !r.Promoted {
			return nil, protocol.ErrNotController // the node is starting, and the sender retries
		}
	}
	return resp, nil
}

// describeSettings returns the status that a mirror has once it is promoted.
func describeSettings(img *metadata.Image, r *protocol.MirrorRecord) protocol.MirrorStatus {
	out := protocol.MirrorStatus{
		Name: r.Name, SourceClusterId: r.SourceClusterId, Bootstrap: r.Bootstrap, ConfigFile: r.ConfigFile,
		IncludeTopics: r.IncludeTopics, ExcludeTopics: r.ExcludeTopics, IncludeGroups: r.IncludeGroups, ExcludeGroups: r.ExcludeGroups,
		SkipAcls: r.SkipAcls, Adopt: r.Adopt, RateLimit: r.RateLimit, State: statePromoted, OffsetsAgeMs: -1,
	}
	for _, name := range r.PromotedTopics {
		if t := img.Topic(name); t != nil {
			out.Topics = append(out.Topics, protocol.MirrorStatusTopic{Name: name, State: statePromoted, PartitionCount: int32(len(t.Partitions))})
		}
	}
	return out
}

// addKnown and maxKnown return -1, which stands for an unknown number, if either argument is.
func addKnown(a, b int64) int64 {
	if a < 0 || b < 0 {
		return -1
	}
	return a + b
}

func maxKnown(a, b int64) int64 {
	if a < 0 || b < 0 {
		return -1
	}
	return max(a, b)
}

func (l *link) describeProgress(ctx context.Context, r *protocol.MirrorRecord, out *protocol.MirrorStatus, withPartitions bool) {
	set := &settings{MirrorRecord: r}
	topics := set.listMirrored(l.Store.Image())
	source := l.sampleSource(ctx, r, topics)
	local := l.inspect(ctx, topics, false)
	synced := l.syncer.state.Load()

	outages := health.Findings{}
	outages.Add(fmt.Sprint("node ", l.Store.Self()), l.source.problem())
	for id, b := range local.brokers {
		outages.Add(fmt.Sprint("node ", id), b.Problem)
		out.BytesPerSecond += b.BytesPerSecond
		out.EtaMs = maxKnown(out.EtaMs, b.EtaMs)
	}
	out.Problems = append(outages.Lines(), synced.describeProblems()...)
	out.GroupCount = int32(len(synced.groups))
	if !synced.offsetsAt.IsZero() {
		out.OffsetsAgeMs = time.Since(synced.offsetsAt).Milliseconds()
	}
	for _, t := range topics {
		described := describeTopic(t, local, source, synced.topicProblems[t.Name].describe())
		described.StrandedGroups = synced.stranded[t.Name]
		for _, p := range described.Partitions {
			out.TotalRecords += p.SourceEnd - p.SourceStart
		}
		if described.LagRecords >= 0 || described.State != stateFailed { // one broken topic does not hide the progress of all
			out.LagRecords = addKnown(out.LagRecords, described.LagRecords)
			out.LagMs = maxKnown(out.LagMs, described.LagMs)
		}
		if !withPartitions {
			described.Partitions = nil
		}
		out.Topics = append(out.Topics, described)
	}
	hasUncounted := false
	for _, name := range sortedKeys(synced.topicProblems) {
		problems := []string{synced.topicProblems[name].err.Error()}
		switch at := slices.IndexFunc(out.Topics, func(t protocol.MirrorStatusTopic) bool { return t.Name == name }); {
		case at < 0:
			out.Topics = append(out.Topics, protocol.MirrorStatusTopic{Name: name, State: stateFailed, LagRecords: -1, LagMs: -1, Problems: problems})
		case out.Topics[at].State == statePromoted:
			out.Topics[at].Problems = problems
			hasUncounted = true
		}
	}
	isIncomplete := hasUncounted || slices.ContainsFunc(out.Topics, func(t protocol.MirrorStatusTopic) bool { return t.State == stateFailed })
	// Before the first round, the source may have other topics. During a long fetch, it may have other records.
	isOutdated := synced.topicProblems == nil || len(source) == 0 && out.LagMs != 0 && len(outages) == 0
	if out.LagRecords == 0 && (isIncomplete || isOutdated) {
		out.LagRecords = -1
		out.EtaMs = -1
		out.LagMs = cmp.Or(out.LagMs, -1)
	}
	if out.LagRecords < 0 {
		out.TotalRecords = -1
	}
	slices.SortFunc(out.Topics, func(a, b protocol.MirrorStatusTopic) int { return strings.Compare(a.Name, b.Name) })
	switch {
	case r.Paused:
		out.State = statePaused
	case len(outages) > 0:
		out.State = stateWaiting
	case len(out.Problems) > 0, isIncomplete:
		out.State = stateDegraded
	default:
		out.State = stateMirroring
	}
	out.Problems = slices.Concat(out.Problems, l.source.describeRenewal(), describeAhead(synced.groupsAhead), describeWithheld(synced.withheldACLs))
}

// sampleSource returns the bounds that the source reports in time. A lag of 0 then covers everything written before the request.
func (l *link) sampleSource(ctx context.Context, r *protocol.MirrorRecord, topics []*metadata.Topic) map[protocol.TopicPartition]bounds {
	if l.source.problem() != "" {
		return nil
	}
	return within(ctx, statusSourceTime, nil, func(ctx context.Context) map[protocol.TopicPartition]bounds {
		view, err := l.source.describe(ctx, r, namesOf(topics))
		if err != nil {
			return nil
		}
		return listBounds(ctx, view.client, view.listPartitions(l.listIntact(view, topics)))
	})
}

func describeTopic(t *metadata.Topic, local *inspection, source map[protocol.TopicPartition]bounds, syncProblem string,
) protocol.MirrorStatusTopic {
	out := protocol.MirrorStatusTopic{Name: t.Name, State: stateMirroring, PartitionCount: int32(len(t.Partitions))}
	problems := health.Findings{}
	for _, mp := range t.Partitions {
		tp := protocol.TopicPartition{Topic: t.Name, Partition: mp.ID}
		p := protocol.MirrorStatusPartition{Partition: mp.ID, Start: -1, End: -1, SourceStart: -1, SourceEnd: -1, LagMs: -1}
		if state := local.partitions[tp]; state == nil {
			problems.Add(partitionName(t.Name, mp.ID), errNoLocalLeader.Error())
		} else {
			p.Start, p.End = state.Start, state.HighWatermark
			p.SourceStart, p.SourceEnd = state.SourceStart, state.SourceEnd
			p.LagMs = state.LagMs
			problems.Add(partitionName(t.Name, mp.ID), state.Problem)
		}
		if b, ok := source[tp]; ok {
			p.SourceStart = min(max(b.start, p.SourceStart), b.end) // the leader may have followed a later deletion
			p.SourceEnd = b.end
		}
		out.LagRecords = addKnown(out.LagRecords, bounds{p.SourceStart, p.SourceEnd}.countMissing(p.End))
		if p.End < 0 || p.SourceEnd < 0 {
			out.LagRecords = -1
		} else {
			out.DeletedRecords += max(min(p.Start, p.SourceEnd)-p.SourceStart, 0)
		}
		out.LagMs = maxKnown(out.LagMs, p.LagMs)
		out.Partitions = append(out.Partitions, p)
	}
	if problems[syncProblem] == nil {
		problems.Add(t.Name, syncProblem)
	}
	notices := health.Findings{}
	if r := local.img.MirroredTopic(t.ID); r != nil {
		addIncidents(problems, notices, t.Name, r)
		if r.Promoting {
			out.State = statePromoting
		}
	}
	if len(problems) > 0 {
		out.State = stateFailed
	}
	out.Problems = append(problems.Lines(), notices.Lines()...)
	return out
}

const (
	// maxHealthyLag is the age beyond which a copy that is not catching up is a fault.
	maxHealthyLag = 5 * time.Minute
	// maxFaults bounds the faults of one kind and mirror. The status has them all.
	maxFaults = 10
)

// Faults returns what this node knows to be wrong with mirrors. It does not block.
func (m *Manager) Faults() (faults []health.Fault) {
	for _, l := range m.listLinks() {
		details := l.findFaults()
		for _, kind := range health.Kinds() {
			for _, detail := range details[kind][:min(len(details[kind]), maxFaults)] {
				subject := health.Subject{Broker: int32(m.Store.Self()), Detail: "mirror " + l.name + ": " + detail}
				faults = append(faults, health.Fault{Kind: kind, Subject: subject})
			}
		}
	}
	return faults
}

func (l *link) findFaults() map[health.Kind][]string {
	img := l.Store.Image()
	r := l.record(img)
	details := make(map[health.Kind][]string)
	if r == nil || r.Paused && !l.isController() {
		return details
	}
	if r.Paused {
		details[health.MirrorPaused] = []string{"`jocko mirror resume " + l.name + "` resumes the mirror"}
		return details
	}
	if f := l.source.failure.Load(); f != nil && time.Since(f.since) > health.Patience {
		details[health.MirrorSourceDown] = []string{f.reason}
		return details
	}
	details[health.MirrorLoginExpiring] = l.source.describeRenewal()
	s := l.copier.summarize()
	if s.failed == 0 && s.lag > maxHealthyLag && l.copier.lastSample.Load().timeWithoutGain() > time.Minute {
		details[health.MirrorLagging] = []string{fmt.Sprintf("%d records and %s behind", s.lagRecords, config.HumanDuration(s.lag))}
	}
	synced := l.syncer.state.Load()
	for name, problem := range synced.topicProblems {
		s.problems.Add(name, problem.describe())
	}
	if l.isController() {
		skipped := health.Findings{}
		for t, mirrored := range img.MirroredTopics(l.name) {
			addIncidents(s.problems, skipped, t.Name, mirrored)
		}
		details[health.MirrorSkipped] = skipped.Lines()
	}
	details[health.MirrorIncomplete] = append(synced.describeProblems(), s.problems.Lines()...)
	return details
}

// Collect emits the metrics of the partitions that this broker leads. It does not block.
func (m *Manager) Collect(emit metrics.Emit) {
	for _, l := range m.listLinks() {
		s := l.copier.summarize()
		emit(metrics.MirrorLagRecords, float64(s.lagRecords), l.name)
		emit(metrics.MirrorLagSeconds, s.lag.Seconds(), l.name)
		emit(metrics.MirrorBytes, float64(l.copier.copiedBytes.Load()), l.name)
		emit(metrics.MirrorFailedPartitions, float64(s.failed), l.name)
	}
}
