package chaos

import "fmt"

// GroupView is a group as the coordinator describes it.
type GroupView struct {
	state   string
	Epoch   int32 // -1: a classic group, which tells none
	Members []GroupMemberView
}

// Restless returns why a group of so many members isn't at rest, or "". At rest it is stable, all
// of its members have its epoch, and each partition of its topic is one member's.
func (v GroupView) Restless(members int, partitions int32) string {
	if v.state != "Stable" || len(v.Members) != members {
		return fmt.Sprintf("is %s with %d of %d members", v.state, len(v.Members), members)
	}
	owned := map[int32]int{}
	for _, m := range v.Members {
		if v.Epoch >= 0 && m.Epoch != v.Epoch {
			return fmt.Sprintf("is at epoch %d and has a member at %d", v.Epoch, m.Epoch)
		}
		for _, p := range m.Partitions {
			owned[p]++
		}
	}
	for p := range partitions {
		if owned[p] != 1 {
			return fmt.Sprintf("has %d members with partition %d: %v", owned[p], p, v.Members)
		}
	}
	return ""
}

// Described judges a whole answer of ConsumerGroupDescribe, or of DescribeGroups when epoch is
// below 0: of each member what it has and its epoch.
func (g *GroupHistory) Described(group string, epoch int32, members []GroupMemberView) {
	g.mu.Lock()
	defer g.mu.Unlock()
	h := g.groups[group]
	if h == nil {
		return
	}
	owners := map[int32]string{}
	for _, m := range members {
		if epoch >= 0 && m.Epoch > epoch {
			g.report(h, MalformedView, "member %s has epoch %d in group epoch %d", short(m.ID),
				m.Epoch,
				epoch)
		}
		for _, p := range m.Partitions {
			if other := owners[p]; other != "" {
				g.report(h, TwoOwners, "partition %d in one description: %s and %s", p,
					short(other), short(m.ID))
			}
			owners[p] = m.ID
		}
	}
}

// GroupMemberView is a member in a description.
type GroupMemberView struct {
	ID         string
	Epoch      int32
	Partitions []int32
}
