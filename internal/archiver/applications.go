package archiver

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/lag"
	"github.com/travisjeffery/jocko/internal/protocol"
)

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
	const withDetails = false
	shards, missing := lag.RequestGroups(ctx, p.img, p.archiver.Nodes, withDetails)
	if missing > 0 {
		p.note("a group coordinator is unavailable, so further groups may be running: stop all consumers of these topics first")
	}
	groups := slices.Concat(slices.Collect(maps.Values(shards))...)
	p.response.RunningGroups = listRunningGroups(groups, targets)
	p.response.StreamsApplications = p.listStreamsApplications(groups, targets)
}

// listRunningGroups returns the groups that have members, and that have offsets in one of the targets or in the topic that it replaces.
// A running consumer may continue at its old position, and commit that over the restored offset.
func listRunningGroups(groups []protocol.ListGroupOffsetsResponseGroup, targets []*target) (running []string) {
	isTarget := make(map[string]bool)
	isRestored := make(map[string]bool)
	for _, t := range targets {
		isTarget[t.Name] = true
		for id := range t.version.Topic.Groups {
			isRestored[id] = true
		}
	}
	for _, g := range groups {
		readsTarget := slices.ContainsFunc(g.Offsets, func(o protocol.ListGroupOffsetsResponseOffset) bool { return isTarget[o.Topic] })
		if g.Members > 0 && (isRestored[g.GroupId] || readsTarget) {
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
		prefix, isChangelog := strings.CutSuffix(t.Name, "-changelog")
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
