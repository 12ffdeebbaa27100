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
// that have moved to another broker, and returns any other error from coordinator.Read. authorized, unless it is nil,
// selects the groups that the client may see.
func (c *Coordinator) List(ctx context.Context, states, kinds []string, authorized func(id string) bool,
) ([]Listing, error) {
	wantedStates, wantedKinds := newNameFilter(states), newNameFilter(kinds)
	if err := c.Started(); err != nil {
		return nil, err
	}
	var out []Listing
	for _, sh := range c.Shards() {
		groups, err := coordinator.Read(ctx, sh, func() (found []Listing) {
			for id, g := range sh.StateMachine().(*StateMachine).groups {
				found = append(found, Listing{id, g.protocolType(), g.state(), string(g.kind())})
			}
			return found
		})
		if errors.Is(err, protocol.ErrNotCoordinator) {
			continue // the new leader lists these groups
		}
		if err != nil {
			return nil, err
		}
		for _, g := range groups {
			if wantedStates(g.State) && wantedKinds(g.Kind) && (authorized == nil || authorized(g.ID)) {
				out = append(out, g)
			}
		}
	}
	slices.SortFunc(out, func(a, b Listing) int { return strings.Compare(a.ID, b.ID) })
	return out, nil
}

// newNameFilter returns a function that reports whether a name is in a list, ignoring case, or the list is empty.
func newNameFilter(list []string) func(name string) bool {
	listed := make(map[string]bool)
	for _, name := range list {
		listed[strings.ToLower(strings.TrimSpace(name))] = true
	}
	return func(name string) bool { return len(list) == 0 || listed[strings.ToLower(name)] }
}
