package chaos

import "fmt"

// GroupView is a group as the coordinator describes it.
type GroupView struct {
	state   string
	Epoch   int32 // -1 for a classic group
	Members []GroupMemberView
}

// UnstableReason returns why the group has not converged, or "". A converged group is Stable, has all members at its
// epoch and assigns each partition exactly once.
func (v GroupView) UnstableReason(members int, partitions int32) string {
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

// CheckDescription checks the assignments and epochs in a ConsumerGroupDescribe response, or a DescribeGroups
// response if epoch is negative.
func (g *GroupHistory) CheckDescription(group string, epoch int32, members []GroupMemberView) {
	g.mu.Lock()
	defer g.mu.Unlock()
	h := g.groups[group]
	if h == nil {
		return
	}
	owners := map[int32]string{}
	for _, m := range members {
		if epoch >= 0 && m.Epoch > epoch {
			g.report(h, MalformedView, "member %s has epoch %d in group epoch %d", shortID(m.ID),
				m.Epoch,
				epoch)
		}
		for _, p := range m.Partitions {
			if other := owners[p]; other != "" {
				g.report(h, TwoOwners, "partition %d in one description: %s and %s", p,
					shortID(other), shortID(m.ID))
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
