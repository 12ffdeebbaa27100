package group

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// DescribeGroup describes a classic group. For a missing group, or one of another kind, it returns GROUP_ID_NOT_FOUND
// together with a description in state Dead, for the clients that do not support that error (KIP-1043). Any other error
// is from coordinator.Do.
func (c *Coordinator) DescribeGroup(ctx context.Context,
	id string,
) (protocol.DescribeGroupsResponseDescribedGroup, error) {
	out, err := view(ctx, c, id, func(m *StateMachine) (protocol.DescribeGroupsResponseDescribedGroup,
		error,
	) {
		g, err := m.group(id)
		if err != nil {
			return protocol.DescribeGroupsResponseDescribedGroup{}, err
		}
		classic, ok := g.(*classicGroup)
		if !ok {
			return protocol.DescribeGroupsResponseDescribedGroup{},
				protocol.Reject(protocol.ErrGroupIdNotFound, "Group "+id+" is not a classic group.")
		}
		return classic.describe(), nil
	})
	out.GroupId = id
	if errors.Is(err, protocol.ErrGroupIdNotFound) {
		out.GroupState = "Dead"
	}
	return out, err
}

// describe describes the group. The protocol and member metadata are included only while it is stable.
func (g *classicGroup) describe() protocol.DescribeGroupsResponseDescribedGroup {
	d := protocol.DescribeGroupsResponseDescribedGroup{
		GroupState: string(g.status), ProtocolType: g.typ,
		Members: make([]protocol.DescribeGroupsResponseDescribedGroupMember, 0, len(g.order)),
	}
	stable := g.status == classicStable && g.protocol != nil
	if stable {
		d.ProtocolData = *g.protocol
	}
	for _, mb := range g.order {
		out := protocol.DescribeGroupsResponseDescribedGroupMember{
			MemberId: mb.id, GroupInstanceId: mb.instance, ClientId: mb.clientID,
			ClientHost: mb.host, MemberAssignment: mb.assignment,
		}
		if stable {
			out.MemberMetadata = mb.metadata(*g.protocol)
		}
		d.Members = append(d.Members, out)
	}
	return d
}

// Listing is one group in the result of List.
type Listing struct {
	ID           string
	ProtocolType string
	State        string
	Kind         string
}

// List returns the groups of all shards that match one of states and one of kinds, ignoring case. An empty filter
// matches everything. It fails with COORDINATOR_LOAD_IN_PROGRESS if any shard is still loading. It omits the shards
// that have moved to another broker, and returns any other error from coordinator.Read.
func (c *Coordinator) List(ctx context.Context, states, kinds []string) ([]Listing, error) {
	in := func(list []string, s string) bool {
		return len(list) == 0 || slices.ContainsFunc(list, func(l string) bool {
			return strings.EqualFold(strings.TrimSpace(l), s)
		})
	}
	if err := c.Started(); err != nil {
		return nil, err
	}
	var out []Listing
	for _, sh := range c.Shards() {
		groups, err := coordinator.Read(ctx, sh, func() (found []Listing) {
			for id, g := range sh.StateMachine().(*StateMachine).groups {
				if in(states, g.state()) && in(kinds, string(g.kind())) {
					found = append(found, Listing{id, g.protocolType(), g.state(), string(g.kind())})
				}
			}
			return found
		})
		if errors.Is(err, protocol.ErrNotCoordinator) {
			continue // the new leader lists these groups
		}
		if err != nil {
			return nil, err
		}
		out = append(out, groups...)
	}
	slices.SortFunc(out, func(a, b Listing) int { return strings.Compare(a.ID, b.ID) })
	return out, nil
}
