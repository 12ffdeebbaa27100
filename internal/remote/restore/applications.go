package restore

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/monitor/lag"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// changelogSuffix ends the names of the topics in which Kafka Streams keeps its state.
const changelogSuffix = "-changelog"

// planApplications names the applications that remember a later state than the restore brings back, and so need the operator. A topic
// that is restored under another name has no such applications.
func (p *plan) planApplications(ctx context.Context) {
	targets := slices.DeleteFunc(slices.Clone(p.targets), func(t *target) bool {
		isPending := t.State == stateNew || t.State == stateResumed
		return !isPending || t.Name != t.SourceName
	})
	if len(targets) == 0 {
		return
	}
	shards, missing := lag.RequestGroups(ctx, p.img, p.opts.Nodes, protocol.ListGroupOffsetsRequest{IncludeShareState: true})
	if missing > 0 {
		p.note("a group coordinator is unavailable, so the list of running groups may be incomplete: stop all consumers of these topics before the restore")
	}
	groups := slices.Concat(slices.Collect(maps.Values(shards))...)
	p.response.RunningGroups = p.listRunningGroups(groups, targets)
	p.response.StreamsApplications = p.listStreamsApplications(groups, targets)
	p.noteRewoundInputs(targets)
}

// noteRewoundInputs notes each Kafka Streams application whose input returns to an earlier state, while its changelogs do not. Its state
// then includes the records after that state, and deleting the local copy does not help.
func (p *plan) noteRewoundInputs(targets []*target) {
	var remaining []string
	for t := range p.img.Topics() {
		if strings.HasSuffix(t.Name, changelogSuffix) && !slices.ContainsFunc(targets, func(other *target) bool { return other.Name == t.Name }) {
			remaining = append(remaining, t.Name)
		}
	}
	for _, t := range targets {
		for id := range t.version.Topic.Groups {
			hasChangelog := slices.ContainsFunc(remaining, func(name string) bool { return strings.HasPrefix(name, id+"-") })
			if hasChangelog && !t.IsFinal {
				p.notes.Add("application "+id, "this Kafka Streams application's state is newer than the checkpoint, "+
					"so the application would process records twice: "+
					"restore its changelog, repartition and output topics from the same checkpoint, or reset the application")
			}
		}
	}
}

// listRunningGroups returns the groups that have members, and that have offsets in one of the targets or in the topic that it replaces.
// A running consumer may continue at its old position, and commit that over the restored offset.
func (p *plan) listRunningGroups(groups []protocol.ListGroupOffsetsResponseGroup, targets []*target) (running []string) {
	isTarget := make(map[string]bool)
	isRestored := make(map[string]bool)
	for _, t := range targets {
		isTarget[t.Name] = true
		for _, g := range listSavedGroups(t.version.Topic) {
			isRestored[g.id] = true
		}
	}
	for _, g := range groups {
		readsTarget := slices.ContainsFunc(g.Offsets, func(o protocol.ListGroupOffsetsResponseOffset) bool { return isTarget[o.Topic] })
		sharesTarget := slices.ContainsFunc(g.SharePartitions, func(shared protocol.ListGroupOffsetsResponseSharePartition) bool {
			t := p.img.TopicByID(shared.TopicId)
			return t != nil && isTarget[t.Name]
		})
		if g.Members > 0 && (isRestored[g.GroupId] || readsTarget || sharesTarget) {
			running = append(running, g.GroupId)
		}
	}
	slices.Sort(running)
	return running
}

// listStreamsApplications returns the Kafka Streams applications whose changelogs are among the targets. Their local state may be ahead
// of the restored changelog. Streams names such a topic APPLICATION-STORE-changelog, and uses the application's ID as its group ID.
func (p *plan) listStreamsApplications(groups []protocol.ListGroupOffsetsResponseGroup, targets []*target) (applications []string) {
	isGroup := make(map[string]bool)
	for _, g := range groups {
		isGroup[g.GroupId] = true
	}
	for _, t := range p.checkpoint.Topics {
		for id := range t.Groups {
			isGroup[id] = true
		}
	}

	for _, t := range targets {
		prefix, isChangelog := strings.CutSuffix(t.Name, changelogSuffix)
		if !isChangelog {
			continue
		}
		// Both parts of the name can contain hyphens. The longest prefix that is a group is the application.
		application := ""
		for application == "" && strings.Contains(prefix, "-") {
			prefix = prefix[:strings.LastIndex(prefix, "-")]
			if isGroup[prefix] {
				application = prefix
			}
		}
		applications = append(applications, cmp.Or(application, "the owner of "+t.Name))
	}
	slices.Sort(applications)
	return slices.Compact(applications)
}
