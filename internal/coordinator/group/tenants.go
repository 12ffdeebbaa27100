package group

import (
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/coordinator/share"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// Estimates of the memory that state needs beyond its encoded size, in bytes. Tenants are charged for it.
const (
	offsetOverhead        = 192
	recordOverhead        = 1024 // of a consumer, share or streams group or of its member: indexes, timers and a session
	classicGroupOverhead  = 2048 // includes the map of its offsets
	classicMemberOverhead = 1024
	classicProtocolCost   = 128
	resolvedTopicCost     = 128
	taskOffsetCost        = 64
)

// estimateOverhead implements coordinator.Options.Overhead.
func estimateOverhead(key, value protocol.Record) int {
	switch v := value.(type) {
	case *protocol.OffsetCommitValue:
		return offsetOverhead
	case *protocol.GroupMetadataValue:
		return len(v.Members) * classicMemberOverhead
	case *protocol.ShareGroupStatePartitionMetadataValue:
		partitions := 0
		for _, t := range v.InitializingTopics {
			partitions += len(t.Partitions)
		}
		for _, t := range v.InitializedTopics {
			partitions += len(t.Partitions)
		}
		// The share coordinator charges the state too, unless it is of an earlier version.
		group := key.(*protocol.ShareGroupStatePartitionMetadataKey).GroupId
		return recordOverhead + partitions*share.EstimateMemory(group)
	}
	return recordOverhead
}

// estimateMemory returns the bytes that a classic group keeps for a JoinGroup. They are soft state: the group's record
// has only the members of a completed generation, and only one protocol of each.
func (j join) estimateMemory() int {
	n := classicMemberOverhead + len(j.ProtocolType) + 2*len(j.client.ID) + 2*len(orEmpty(j.GroupInstanceId))
	for _, p := range j.Protocols {
		n += classicProtocolCost + len(p.Name) + 4*len(p.Metadata) // the subscribed topics are also kept in a set
	}
	return n
}

func classicGroupCharge(group string) coordinator.SoftKey {
	return coordinator.SoftKey{Kind: "classic group", ID: group}
}

func classicMemberCharge(group, member string) coordinator.SoftKey {
	return coordinator.SoftKey{Kind: "classic member", ID: group, Sub: member}
}

func taskOffsetsCharge(group, member string) coordinator.SoftKey {
	return coordinator.SoftKey{Kind: "task offsets", ID: group, Sub: member}
}

// estimateMemory returns the bytes that a streams group keeps for the offsets that a member has reported.
func (o taskOffsets) estimateMemory() int {
	n := 0
	for _, offsets := range [...]map[taskID]int64{o.current, o.end} {
		for task := range offsets {
			n += taskOffsetCost + len(task.subtopology)
		}
	}
	return n
}

// checkJoinShare returns POLICY_VIOLATION if the sender's share does not allow a JoinGroup. A member that rejoins, or
// replaces its earlier static incarnation, may use the headroom.
func (m *StateMachine) checkJoinShare(j join) error {
	id, exists := j.MemberId, false
	switch g := m.groups[j.GroupId].(type) {
	case *classicGroup:
		if j.GroupInstanceId != nil && g.static[*j.GroupInstanceId] != nil {
			id = g.static[*j.GroupInstanceId].id
		}
		_, isPending := g.pending[id]
		exists = isPending || g.members[id] != nil
	case *consumerGroup:
		exists = g.members[id] != nil || j.GroupInstanceId != nil && g.static(*j.GroupInstanceId) != nil
	}
	if exists {
		m.sh.UseHeadroom()
	}
	return m.sh.CheckSoftState(classicMemberCharge(j.GroupId, id), j.estimateMemory())
}

// checkSubscriptionFits returns POLICY_VIOLATION if the partitions of a new subscription would exceed the sender's share.
// Their initialization checks that again, but runs in the background and cannot report it to the member.
func (h *shareHeartbeat) checkSubscriptionFits() error {
	if h.m.sh.Tenant() == nil || !h.subscriptionChanged() {
		return nil
	}
	missing := 0
	for _, name := range h.updated.topics {
		if t := h.img.Topic(name); t != nil {
			missing += len(t.Partitions) - len(h.g.partitions.initialized[t.ID])
		}
	}
	const coordinators = 2 // this broker may also be the share coordinator
	return h.m.sh.Tenant().Check(int64(missing) * int64(coordinators*share.EstimateMemory(h.g.groupID)))
}

// useHeadroomIfMember lets a request use its tenant's headroom if it has the epoch or generation of a member that has
// joined. The caller must have validated the epoch.
func (m *StateMachine) useHeadroomIfMember(epoch int32) {
	if epoch > 0 {
		m.sh.UseHeadroom()
	}
}

// chargeMember charges the sender of a JoinGroup for a member or a pending member ID.
func (g *classicGroup) chargeMember(id string, j join) {
	g.m.sh.SetSoftState(classicMemberCharge(g.name, id), j.estimateMemory())
}

func (g *classicGroup) releaseMember(id string) {
	g.m.sh.SetSoftState(classicMemberCharge(g.name, id), 0)
}

// removePending forgets a member ID that was issued, if it has not joined.
func (g *classicGroup) removePending(id string) {
	if _, found := g.pending[id]; found {
		delete(g.pending, id)
		g.releaseMember(id)
	}
}

// releaseAll releases the soft state of a group that is being removed or replaced.
func (g *classicGroup) releaseAll() {
	for id := range g.members {
		g.releaseMember(id)
	}
	for id := range g.pending {
		g.releaseMember(id)
	}
	g.m.sh.SetSoftState(classicGroupCharge(g.name), 0)
}
