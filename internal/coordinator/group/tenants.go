package group

import "github.com/travisjeffery/jocko/internal/protocol"

// Estimates of the memory that state needs beyond its encoded size, in bytes. Tenants are charged for it.
const (
	offsetOverhead         = 192
	recordOverhead         = 1024 // of a consumer, share or streams group or of its member: indexes, timers and a session
	classicGroupOverhead   = 2048 // includes the map of its offsets
	classicMemberOverhead  = 1024
	classicProtocolCost    = 128
	resolvedTopicCost      = 128
	sharePartitionOverhead = 512 // in the share coordinator, whose records have no owner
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
		group := key.(*protocol.ShareGroupStatePartitionMetadataKey).GroupId
		return recordOverhead + partitions*(sharePartitionOverhead+len(group))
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

// chargeMember charges the sender of a JoinGroup for a member or a pending member ID.
func (g *classicGroup) chargeMember(id string, j join) {
	g.m.sh.SetSoftState(g.name, id, j.estimateMemory())
}

func (g *classicGroup) releaseMember(id string) { g.m.sh.SetSoftState(g.name, id, 0) }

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
	g.m.sh.SetSoftState(g.name, "", 0)
}
