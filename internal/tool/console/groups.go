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
	LagSeconds    *float64 `json:"lag_seconds"`
	DeletedUnread int64    `json:"deleted_unread,omitempty"` // see client.GroupOffset
	Error         string   `json:"error,omitempty"`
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
		v.DeletedUnread = lag.DeletedUnread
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

type groupName struct {
	Group string `json:"group"`
}

func deleteGroup(ctx context.Context, c *call, in groupName) (*changeResult, error) {
	_, failed := client.DeleteGroups(ctx, c.adm, []string{in.Group}, false)
	return &changeResult{}, failed
}
