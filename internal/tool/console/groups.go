package console

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

// groupView is a row of the group list.
type groupView struct {
	client.GroupSummary
	Members int      `json:"members"`
	Topics  []string `json:"topics"`
	Lag     *int64   `json:"lag"` // null if unknown
	// LagSeconds is the age of the oldest unread record, or null if unknown.
	LagSeconds *float64 `json:"lag_seconds"`
	Error      string   `json:"error,omitempty"`
	// Unavailable reports that Error is not due to an ACL, so a total of the lags would be too low.
	Unavailable bool `json:"unavailable,omitempty"`
}

// listGroups returns the groups with their lag. A group that cannot be described keeps its row, with the reason, so
// that one failed coordinator, missing ACL or oversized group does not hide the others.
//
// The parameter topic selects the groups that are known to consume that topic, with only their lag in it.
func (c *Console) listGroups(ctx context.Context, call *call) ([]groupView, error) {
	var incomplete client.Incomplete
	listed, err := client.ListGroups(ctx, call.adm, nil, nil)
	if err := incomplete.Absorb(err); err != nil {
		return nil, err
	}
	topic := call.param("topic")
	topicBytes := c.sizes.response / 2 / max(len(listed), 1) // so that no group's topics crowd out the other rows
	summarize := func(batch []client.GroupSummary) ([]groupView, error) {
		return summarizeGroups(ctx, call.adm, batch, topic)
	}
	var views []groupView
	for rows, err := range client.InBatches(listed, summarize) {
		if errors.Is(err, client.ErrTooLarge) {
			rows[0].Error = "it is too large for the console; use the command line"
		} else {
			_ = incomplete.Absorb(err) // the rows have any other error
		}
		for _, v := range rows {
			if topic == "" {
				v.Topics = truncateNames(v.Topics, topicBytes)
			} else if len(v.Topics) == 0 {
				continue
			}
			views = append(views, v)
		}
	}
	return views, incomplete.Err()
}

// summarizeGroups returns a row for each group, even if it fails. A topic that is not empty hides the other topics.
func summarizeGroups(ctx context.Context, adm client.Client, listed []client.GroupSummary, topic string) ([]groupView, error) {
	views := make([]groupView, len(listed))
	names := make([]string, len(listed))
	for i := range listed {
		views[i].GroupSummary = listed[i]
		names[i] = listed[i].Group
	}
	var incomplete client.Incomplete
	found, failed, err := client.LookupGroups(ctx, adm, names)
	batchErr := incomplete.Absorb(err)
	if errors.Is(err, client.ErrTooLarge) {
		found = nil // the batch is going to be split
	}
	// Only committed offsets have a lag, so the assignments, which may be far larger, are not expanded to partitions.
	withOffsets := make(map[string]*client.Group, len(found))
	members := make(map[string][]client.GroupMember, len(found))
	for i := range found {
		g := &found[i]
		withOffsets[g.Group] = g
		members[g.Group] = g.Members
		g.Members = nil
	}
	batchErr = cmp.Or(batchErr, incomplete.Absorb(client.AddGroupOffsets(ctx, adm, found)))
	for i := range views {
		v := &views[i]
		g := withOffsets[v.Group]
		switch err := cmp.Or(failed[v.Group], batchErr); {
		case err != nil:
			v.Error = client.ErrorText(err)
			v.Error = v.Error[:min(len(v.Error), maxRowErrorBytes)]
			v.Unavailable = !errors.Is(err, kerr.GroupAuthorizationFailed)
		case g == nil:
			v.Error = "its coordinator is unavailable"
			v.Unavailable = true
		case g.Partial:
			v.Error = "the lag of some partitions is unavailable"
			v.Unavailable = true
		}
		if g != nil {
			v.addDetails(*g, members[v.Group], topic)
		}
	}
	return views, cmp.Or(batchErr, incomplete.Err())
}

// maxRowErrorBytes bounds an error that is repeated in many rows, and may quote a group ID.
const maxRowErrorBytes = 512

// addDetails sets the members, topics and lag. A topic that is not empty hides the other topics.
func (v *groupView) addDetails(g client.Group, members []client.GroupMember, topic string) {
	isHidden := func(name string) bool { return topic != "" && name != topic }
	v.Members = len(members)
	g.Partitions = slices.DeleteFunc(g.Partitions, func(p client.GroupOffset) bool { return isHidden(p.Topic) })
	for _, lag := range client.LagsBy("group", []client.Group{g}) {
		v.Lag = lag.Lag
		v.LagSeconds = lag.LagSeconds
	}
	topics := make(map[string]bool)
	for _, p := range g.Partitions {
		topics[p.Topic] = true
	}
	for _, m := range members {
		for _, t := range m.Assignment {
			if len(t.Partitions) > 0 && !isHidden(t.Topic) {
				topics[t.Topic] = true
			}
		}
	}
	v.Topics = slices.Sorted(maps.Keys(topics))
}

// truncateNames returns a copy of the first names that fit in maxBytes, in memory and as JSON.
func truncateNames(names []string, maxBytes int) (kept []string) {
	const stringHeader = 16
	for _, name := range names {
		maxBytes -= stringHeader + escapedSize(name)
		if maxBytes < 0 {
			break
		}
		kept = append(kept, name)
	}
	return kept
}

// lookupGroup describes one group. Unless it fails, the result has exactly one element.
func lookupGroup(ctx context.Context, adm client.Client, name string) ([]client.Group, error) {
	found, failed, err := client.LookupGroups(ctx, adm, []string{name})
	return found, cmp.Or(err, failed[name])
}

func describeGroup(ctx context.Context, c *call) (*client.Group, error) {
	found, err := lookupGroup(ctx, c.adm, c.param("group"))
	if err != nil {
		return nil, errors.Join(err) // wrapped, because a bare *client.Incomplete would promise a result
	}
	err = client.AddGroupOffsets(ctx, c.adm, found)
	return &found[0], err
}

var resetTargets = map[string]client.ResetTarget{
	"earliest": {Kind: client.ResetToEarliest}, "latest": {Kind: client.ResetToLatest},
	"offset": {Kind: client.ResetToOffset}, "shift": {Kind: client.ResetShiftBy}, "time": {Kind: client.ResetToTime},
}

// resetQuery selects the offsets that a reset would commit.
type resetQuery struct {
	Group     string `json:"group"`
	To        string `json:"to"`           // a key of resetTargets
	Topic     string `json:"topic"`        // empty selects every partition with a committed offset
	Partition *int32 `json:"partition"`    // of Topic; null selects all
	Value     int64  `json:"value,string"` // an offset, a shift or Unix milliseconds
}

// planReset previews a reset.
func planReset(ctx context.Context, c *call, in resetQuery) ([]client.OffsetReset, error) {
	target, ok := resetTargets[in.To]
	if !ok {
		return nil, invalidf("unknown reset target %q", in.To)
	}
	if in.Partition != nil && in.Topic == "" {
		return nil, invalidf("a partition needs a topic")
	}
	target.N = in.Value
	r := client.Resetter{Adm: c.adm, Group: in.Group, Target: target}
	if in.Topic != "" {
		r.Scopes = []client.TopicScope{newScope(in.Topic, in.Partition)}
	}
	return runReset(ctx, &r, false)
}

// groupOffsets are the offsets that a reset commits.
type groupOffsets struct {
	Group   string            `json:"group"`
	Offsets []partitionOffset `json:"offsets"`
}

type partitionOffset struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset,string"`
}

// resetOffsets commits the offsets of a preview, so that the user gets what they confirmed.
func resetOffsets(ctx context.Context, c *call, in groupOffsets) ([]client.OffsetReset, error) {
	r := client.Resetter{
		Adm: c.adm, Group: in.Group, Target: client.ResetTarget{Kind: client.ResetFromFile}, File: map[string]map[int32]int64{},
	}
	for _, o := range in.Offsets {
		if r.File[o.Topic] == nil {
			r.File[o.Topic] = map[int32]int64{}
		}
		r.File[o.Topic][o.Partition] = o.Offset
	}
	return runReset(ctx, &r, true)
}

// runReset returns the offsets that r selects, and commits them if execute is set.
func runReset(ctx context.Context, r *client.Resetter, execute bool) ([]client.OffsetReset, error) {
	found, err := lookupGroup(ctx, r.Adm, r.Group)
	if err != nil {
		return nil, err
	}
	return r.Run(ctx, &found[0], nil, execute)
}

type groupName struct {
	Group string `json:"group"`
}

func deleteGroup(ctx context.Context, c *call, in groupName) (*changeResult, error) {
	_, failed, err := client.DeleteGroups(ctx, c.adm, []string{in.Group}, false)
	return &changeResult{}, errors.Join(err, failed)
}
