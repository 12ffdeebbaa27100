package console

import (
	"cmp"
	"context"
	"errors"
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
// that one failed coordinator or missing ACL does not hide the others.
//
// The parameter topic selects the groups that are known to consume that topic, with only their lag in it.
func listGroups(ctx context.Context, c *call) ([]groupView, error) {
	var incomplete client.Incomplete
	listed, err := client.ListGroups(ctx, c.adm, nil, nil)
	if err := incomplete.Absorb(err); err != nil {
		return nil, err
	}
	names := make([]string, len(listed))
	for i := range listed {
		names[i] = listed[i].Group
	}
	found, failed, err := client.LookupGroups(ctx, c.adm, names)
	if err := incomplete.Absorb(err); err != nil {
		return nil, err
	}
	offsetsErr := incomplete.Absorb(client.AddGroupOffsets(ctx, c.adm, found))
	topic := c.param("topic")
	if topic != "" {
		for i := range found {
			found[i].Partitions = slices.DeleteFunc(found[i].Partitions, func(p client.GroupOffset) bool { return p.Topic != topic })
		}
	}
	views := make([]groupView, len(listed))
	for i := range listed {
		v := &views[i]
		v.GroupSummary = listed[i]
		isDescribed := len(found) > 0 && found[0].Group == v.Group
		switch err := cmp.Or(failed[v.Group], offsetsErr); {
		case err != nil:
			v.Error = client.ErrorText(err)
			v.Unavailable = !errors.Is(err, kerr.GroupAuthorizationFailed)
		case !isDescribed:
			v.Error = "its coordinator is unavailable"
			v.Unavailable = true
		case found[0].Partial:
			v.Error = "the lag of some partitions is unavailable"
			v.Unavailable = true
		}
		if !isDescribed {
			continue
		}
		v.Members = len(found[0].Members) // found is in the order of names
		for _, lag := range client.LagsBy("topic", found[:1]) {
			v.Topics = append(v.Topics, lag.Topic)
		}
		for _, lag := range client.LagsBy("group", found[:1]) {
			v.Lag = lag.Lag
			v.LagSeconds = lag.LagSeconds
		}
		found = found[1:]
	}
	if topic != "" {
		views = slices.DeleteFunc(views, func(v groupView) bool { return len(v.Topics) == 0 })
	}
	return views, incomplete.Err()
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
