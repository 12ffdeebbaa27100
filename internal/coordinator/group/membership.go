package group

import (
	"fmt"
	"iter"
	"maps"
	"slices"
	"weak"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// An epochGroup is a group whose assignment the coordinator computes: a consumer, share or streams group. All three
// follow KIP-848. A change to the group bumps the group epoch, a target assignment is computed for that epoch, and
// each member converges on its target through heartbeats.
type epochGroup interface {
	group
	epochs() *groupEpochs
	size() int
	// baseMember returns a member, or nil.
	baseMember(id string) *baseMember
	baseMembers() iter.Seq[*baseMember]
	// fence returns the records that remove a member. They have passed Shard.Check.
	fence(m *StateMachine, member string) ([]coordinator.Record, error)
}

// groupType holds the configs and record keys of one kind of epochGroup.
type groupType struct {
	kind kind

	sessionTimeout, heartbeatInterval, assignmentInterval config.Millis // group configs
	maxSize                                               config.Int    // broker config

	memberKey, targetKey, currentKey func(group, member string) protocol.Record
	// assignmentEpochRecord returns the record that completes a target assignment computed at the given time in ms.
	assignmentEpochRecord func(group string, epoch int32, at int64) coordinator.Record
}

// memberTombstones returns a member's tombstones in the order Kafka expects.
func (t *groupType) memberTombstones(group, member string) []coordinator.Record {
	return []coordinator.Record{
		coordinator.Tombstone(t.currentKey(group, member)), coordinator.Tombstone(t.targetKey(group, member)),
		coordinator.Tombstone(t.memberKey(group, member)),
	}
}

// memberEncoder builds the records of a member M and of its target assignment T.
type memberEncoder[M, T any] struct {
	member, current func(group string, m M) coordinator.Record
	target          func(group, member string, target T) coordinator.Record
}

// groupEpochs is the part of a membership that does not depend on the member and assignment types.
type groupEpochs struct {
	typ          *groupType
	groupID      string
	epoch        int32
	metadataHash int64 // hash of the subscribed topics at the last epoch bump

	assignmentEpoch int32
	// assignedAt is when the target assignment was computed, in ms. If 0, the next one is not delayed.
	assignedAt int64

	// checkedImage is the image that metadataHash was last compared with. An idle group must not keep it alive.
	checkedImage weak.Pointer[metadata.Image]
	counted      counted // last reported to the metrics
}

func (g *groupEpochs) epochs() *groupEpochs { return g }
func (g *groupEpochs) id() string           { return g.groupID }
func (g *groupEpochs) kind() kind           { return g.typ.kind }
func (g *groupEpochs) protocolType() string { return string(g.typ.kind) }

func (g *groupEpochs) checkOffsetDelete() error { return nil }

// expiry ages offsets from their commit time. Offsets of subscribed topics never expire, regardless of this result.
func (g *groupEpochs) expiry(o *offset) (since int64, expires bool) { return o.committed, true }

// onCommit does nothing, because only heartbeats renew a member's session.
func (g *groupEpochs) onCommit(string) {}

// memberPointer is a pointer to a member type V, which embeds baseMember.
type memberPointer[V any] interface {
	*V
	base() *baseMember
	// decodeMetadata and decodeCurrent set fields from the member's metadata and current assignment records. The value
	// is of the member's kind, and is not a tombstone.
	decodeMetadata(value protocol.Record)
	decodeCurrent(value protocol.Record)
	// clearAssignment drops the member's partitions or tasks, including those pending revocation.
	clearAssignment()
}

// membership holds the epochs, members and target assignment of an epochGroup. T is one member's target assignment.
// Apart from soft state such as checkedImage, only replayed records modify it.
type membership[V any, M memberPointer[V], T any] struct {
	groupEpochs
	members   map[string]M
	instances map[string]string // member ID by instance ID
	target    map[string]T

	encode *memberEncoder[M, T]
	// index adds a member to the embedding group's indexes (delta 1) or removes it (delta -1).
	index func(m M, delta int)
}

// firstEpoch is the initial group and assignment epoch, as in Kafka. It gives even a member with no partitions an
// epoch above 0.
const firstEpoch = 1

func (g *membership[V, M, T]) init(id string, typ *groupType, encode *memberEncoder[M, T], index func(M, int)) {
	g.groupEpochs = groupEpochs{typ: typ, groupID: id, epoch: firstEpoch, assignmentEpoch: firstEpoch}
	g.members, g.instances, g.target = make(map[string]M), make(map[string]string), make(map[string]T)
	g.encode, g.index = encode, index
}

func (g *membership[V, M, T]) empty() bool { return len(g.members) == 0 }

func (g *membership[V, M, T]) memberCount() int { return len(g.members) }
func (g *membership[V, M, T]) size() int        { return len(g.members) }

func (g *membership[V, M, T]) memberIDs() []string { return slices.Sorted(maps.Keys(g.members)) }

func (g *membership[V, M, T]) baseMember(id string) *baseMember {
	if m := g.members[id]; m != nil {
		return m.base()
	}
	return nil
}

func (g *membership[V, M, T]) baseMembers() iter.Seq[*baseMember] {
	return func(yield func(*baseMember) bool) {
		for _, m := range g.members {
			if !yield(m.base()) {
				return
			}
		}
	}
}

// The states of an epochGroup.
const (
	stateEmpty       = "Empty"
	stateNotReady    = "NotReady"    // the topics of a streams group's topology are missing or unusable
	stateAssigning   = "Assigning"   // the assignment epoch is behind the group epoch
	stateReconciling = "Reconciling" // members are converging on the target assignment
	stateStable      = "Stable"
)

func (g *membership[V, M, T]) state() string {
	switch {
	case g.empty():
		return stateEmpty
	case g.epoch > g.assignmentEpoch:
		return stateAssigning
	}
	for _, m := range g.members {
		if !m.base().reconciledTo(g.assignmentEpoch) {
			return stateReconciling
		}
	}
	return stateStable
}

// member returns a member, or UNKNOWN_MEMBER_ID.
func (g *membership[V, M, T]) member(id string) (M, error) {
	if m := g.members[id]; m != nil {
		return m, nil
	}
	return nil, protocol.Reject(protocol.ErrUnknownMemberId,
		fmt.Sprintf("Member %s is not a member of group %s.", id, g.groupID))
}

// static returns the member with the given instance ID, or nil.
func (g *membership[V, M, T]) static(instance string) M { return g.members[g.instances[instance]] }

// copyOf returns a copy of a member to modify, or a new member if the ID is unknown.
func (g *membership[V, M, T]) copyOf(id string) M {
	next := M(new(V))
	if m := g.members[id]; m != nil {
		*next = *m
	} else {
		*next.base() = newBaseMember(id)
	}
	return next
}

// put adds or replaces a member.
func (g *membership[V, M, T]) put(next M) {
	b := next.base()
	g.remove(b.id)
	g.members[b.id] = next
	g.index(next, 1)
	if b.instance != "" {
		g.instances[b.instance] = b.id
	}
}

// remove removes a member and releases its instance ID, unless another member has taken that over.
func (g *membership[V, M, T]) remove(id string) {
	m := g.members[id]
	if m == nil {
		return
	}
	delete(g.members, id)
	g.index(m, -1)
	if instance := m.base().instance; g.instances[instance] == id {
		delete(g.instances, instance)
	}
}

// checkCommitEpoch validates the sender of an offset commit. It returns the member if the commit has an older epoch,
// which is valid only for partitions that the member has owned since then (KIP-1251). Non-members may commit to an
// empty group or in a transaction.
func (g *membership[V, M, T]) checkCommitEpoch(c committer) (behind M, err error) {
	if c.epoch < 0 && g.empty() || c.txn && c.epoch == -1 && c.member == "" && c.instance == nil {
		return nil, nil
	}
	member, err := g.member(c.member)
	if err != nil {
		return nil, err
	}
	switch m := member.base(); {
	case !c.txn && m.classic == nil && c.apiVersion < 9:
		return nil, protocol.Reject(protocol.ErrUnsupportedVersion, fmt.Sprintf(
			"OffsetCommit version 9 or above must be used by members using the %s group protocol", g.typ.kind))
	case c.epoch == m.epoch:
		return nil, nil
	case c.epoch > m.epoch:
		return nil, m.staleEpochError("Received %s %d is newer than current member epoch %d.", c.epoch, m.epoch)
	}
	return member, nil
}

// checkFetch validates the member epoch, unless the request names no member.
func (g *membership[V, M, T]) checkFetch(member *string, epoch int32) error {
	if member == nil && epoch < 0 {
		return nil
	}
	m, err := g.member(orEmpty(member))
	if err == nil && m.base().epoch != epoch {
		err = m.base().staleEpochError("The received %s %d does not match the expected member epoch %d.", epoch,
			m.base().epoch)
	}
	return err
}

func (g *membership[V, M, T]) checkDelete() error {
	if g.empty() {
		return nil
	}
	return protocol.ErrNonEmptyGroup
}

// membershipTombstones returns the records that delete the given members and the target assignment.
func (g *groupEpochs) membershipTombstones(ids []string) []coordinator.Record {
	var records []coordinator.Record
	add := func(key func(group, member string) protocol.Record) {
		for _, id := range ids {
			records = append(records, coordinator.Tombstone(key(g.groupID, id)))
		}
	}
	add(g.typ.currentKey)
	add(g.typ.targetKey)
	records = append(records, coordinator.Tombstone(g.typ.assignmentEpochRecord(g.groupID, 0, 0).Key))
	add(g.typ.memberKey)
	return records
}

// removalRecords returns the records that remove members, followed by bump, which must increment the group epoch so
// that the next assignment redistributes their work. If the group becomes empty, the assignment epoch advances
// immediately.
func (g *membership[V, M, T]) removalRecords(members []M, bump ...coordinator.Record) []coordinator.Record {
	var records []coordinator.Record
	for _, m := range members {
		records = append(records, g.typ.memberTombstones(g.groupID, m.base().id)...)
	}
	records = append(records, bump...)
	if len(members) == len(g.members) {
		records = append(records, g.typ.assignmentEpochRecord(g.groupID, g.epoch+1, 0))
	}
	return records
}

// lookUp returns a group of type G, which has the given kind, or GROUP_ID_NOT_FOUND.
func lookUp[G epochGroup](m *StateMachine, id string, k kind) (G, error) {
	other, err := m.group(id)
	g, ok := other.(G)
	if err == nil && !ok {
		err = protocol.Reject(protocol.ErrGroupIdNotFound, fmt.Sprintf("Group %s is not a %s group.", id, k))
	}
	return g, err
}
