package group

import (
	"time"

	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// consumerType is the protocol type of consumers, whose metadata is a ConsumerProtocolSubscription.
const consumerType = "consumer"

// classicState is the state of a classic group, named as in Kafka. There is no Dead state; a deleted group is simply
// removed.
type classicState string

const (
	// classicEmpty has no members, but may have pending member IDs.
	classicEmpty classicState = "Empty"
	// classicPreparing waits for the members' JoinGroup requests.
	classicPreparing classicState = "PreparingRebalance"
	// classicCompleting has a generation and waits for its leader's SyncGroup.
	classicCompleting classicState = "CompletingRebalance"
	// classicStable has a persisted assignment.
	classicStable classicState = "Stable"
)

// classicGroup is a group that uses the classic protocol: members join, the leader computes the assignment, and the
// coordinator distributes it. It implements group.
//
// A GroupMetadataValue is written when the group is created, when a generation gets its assignment or is empty, and
// when a static member rejoins with a new ID. In between, the in-memory state is ahead of the record. A restart
// reverts to the record; members then get UNKNOWN_MEMBER_ID or ILLEGAL_GENERATION and rejoin.
type classicGroup struct {
	m    *StateMachine
	name string

	// Persisted fields, in addition to members.
	generation     int32
	typ            string  // protocol type, "" for none
	protocol       *string // selected for the generation; nil for none
	leader         string  // "" for none
	stateTimestamp int64   // time of the last state change in ms; -1 if unknown

	members map[string]*classicMember
	order   []*classicMember          // members in join order
	static  map[string]*classicMember // by instance id
	topics  map[string]struct{}       // subscribed topics; nil if unknown

	// Soft state.
	status         classicState
	initial        bool // rebalancing from Empty, so the initial delay applies
	newMemberAdded bool // a member joined since the initial delay last fired
	// pending holds the deadlines of member IDs that were issued but have not joined yet (KIP-394).
	pending        map[string]time.Time
	support        map[string]int // members that support each protocol
	joining        int            // members with a pending JoinGroup
	syncing        int            // members that have yet to send the generation's SyncGroup
	sessionTimerAt time.Time      // zero if the session timer is not armed
	rebalanceStart time.Time
}

// classicMember is a member of a classic group.
type classicMember struct {
	id          string
	instance    *string // of a static member (KIP-345)
	clientID    string
	host        string
	sessionMs   int32
	rebalanceMs int32
	// protocols lists the supported protocols in order of preference. A member loaded from the log has only the
	// selected one. Responses alias the slice, so it is replaced but never modified.
	protocols  []protocol.JoinGroupRequestProtocol
	assignment []byte // replaced, never modified

	// Soft state.
	join     *joinResponse // pending JoinGroup, waiting for the next generation
	sync     *syncResponse // pending SyncGroup, waiting for the leader's assignment
	isNew    bool          // has not been in a generation, so it does not heartbeat yet
	unsynced bool          // has yet to send the generation's SyncGroup
	deadline time.Time     // session expiry; zero while a pending response keeps it alive
}

type (
	joinResponse = coordinator.Response[*protocol.JoinGroupResponse]
	syncResponse = coordinator.Response[*protocol.SyncGroupResponse]
)

// newClassicGroup returns an empty group without registering it.
func (m *StateMachine) newClassicGroup(name string) *classicGroup {
	return &classicGroup{
		m: m, name: name, status: classicEmpty, stateTimestamp: m.sh.Now().UnixMilli(),
		members: make(map[string]*classicMember), static: make(map[string]*classicMember),
		pending: make(map[string]time.Time), support: make(map[string]int),
	}
}

// addClassic registers a group with the state machine.
func (m *StateMachine) addClassic(g *classicGroup) {
	m.groups[g.name] = g
	if m.loaded {
		g.count(1)
	}
}

// removeClassic removes a group and cancels its timers.
func (m *StateMachine) removeClassic(g *classicGroup) {
	delete(m.groups, g.name)
	for _, kind := range [...]string{joinTimer, syncTimer, sessionTimer} {
		m.sh.Cancel(g.timer(kind))
	}
	if m.loaded {
		g.count(-1)
	}
}

// count adds the group to the metrics with weight n (1 or -1).
func (g *classicGroup) count(n int) {
	g.m.options.Metrics.AddGroups(string(classicKind), string(g.status), n)
	g.m.options.Metrics.AddMembers(string(classicKind), n*len(g.members))
}

// transitionTo changes the group's state.
func (g *classicGroup) transitionTo(s classicState) {
	if g.m.loaded {
		g.m.options.Metrics.AddGroups(string(classicKind), string(g.status), -1)
		g.m.options.Metrics.AddGroups(string(classicKind), string(s), 1)
	}
	g.status, g.stateTimestamp = s, g.m.sh.Now().UnixMilli()
}

// ensureSimpleGroup creates a simple group, an empty classic group without a protocol type, if id does not exist.
// Simple groups hold offsets committed by non-members.
func (m *StateMachine) ensureSimpleGroup(id string) {
	if m.groups[id] == nil {
		m.addClassic(m.newClassicGroup(id))
	}
}

// onClassicLoaded restarts all sessions. A group that exceeds group.max.size rebalances, so its members can commit
// before some are rejected.
func (m *StateMachine) onClassicLoaded() {
	limit := m.maxSize()
	for _, other := range m.groups {
		g, ok := other.(*classicGroup)
		if !ok {
			continue
		}
		g.count(1)
		g.touchAll()
		if len(g.members) > limit {
			g.prepareRebalance("group exceeds group.max.size")
		}
	}
}

// onClassicUnloaded removes the classic groups from the metrics.
func (m *StateMachine) onClassicUnloaded() {
	if !m.loaded {
		return
	}
	for _, other := range m.groups {
		if g, ok := other.(*classicGroup); ok {
			g.count(-1)
		}
	}
}

func (g *classicGroup) id() string           { return g.name }
func (g *classicGroup) kind() kind           { return classicKind }
func (g *classicGroup) state() string        { return string(g.status) }
func (g *classicGroup) protocolType() string { return g.typ }
func (g *classicGroup) empty() bool          { return g.status == classicEmpty }
func (g *classicGroup) memberCount() int     { return len(g.members) }

// checkMember returns the member that sent a request. It fails with UNKNOWN_MEMBER_ID, or with FENCED_INSTANCE_ID if
// another member has taken over the instance ID.
func (g *classicGroup) checkMember(id string, instance *string) (*classicMember, error) {
	if instance != nil {
		switch owner := g.static[*instance]; {
		case owner == nil:
			return nil, protocol.ErrUnknownMemberId
		case owner.id != id:
			return nil, protocol.ErrFencedInstanceId
		}
	}
	if mb := g.members[id]; mb != nil {
		return mb, nil
	}
	return nil, protocol.ErrUnknownMemberId
}

// checkCommit implements group. A commit without a member or generation is allowed while the group is empty.
// Transactional commits are not blocked by a rebalance, and older versions carry no member ID (KIP-447).
func (g *classicGroup) checkCommit(c committer) (partitionCheck, error) {
	if c.epoch < 0 && g.status == classicEmpty {
		return nil, nil
	}
	if c.epoch >= 0 || c.member != "" || c.instance != nil {
		if _, err := g.checkMember(c.member, c.instance); err != nil {
			return nil, err
		}
		if c.epoch != g.generation {
			return nil, protocol.ErrIllegalGeneration
		}
	} else if !c.txn && g.status != classicEmpty {
		return nil, protocol.ErrUnknownMemberId
	}
	if !c.txn && g.status == classicCompleting {
		return nil, protocol.ErrRebalanceInProgress
	}
	return nil, nil
}

// checkFetch implements group. Any client may fetch a classic group's offsets.
func (g *classicGroup) checkFetch(*string, int32) error { return nil }

// checkOffsetDelete implements group. A non-empty group must consist of consumers, because only their subscriptions
// are known.
func (g *classicGroup) checkOffsetDelete() error {
	if g.status != classicEmpty && g.typ != consumerType {
		return protocol.ErrNonEmptyGroup
	}
	return nil
}

func (g *classicGroup) checkDelete() error {
	if g.status != classicEmpty {
		return protocol.ErrNonEmptyGroup
	}
	return nil
}

func (g *classicGroup) subscribed(topic string) bool {
	if g.topics == nil {
		return g.typ == consumerType
	}
	_, ok := g.topics[topic]
	return ok
}

// expiry implements group (KIP-211). An empty group's offsets age from the time it became empty. Those of a simple
// group, and of topics a stable group of consumers no longer subscribes to, age from their commit time.
func (g *classicGroup) expiry(o *offset) (since int64, expires bool) {
	switch {
	case g.typ == "":
		return o.committed, true
	case g.status == classicEmpty && g.stateTimestamp >= 0:
		return g.stateTimestamp, true
	case g.status == classicEmpty:
		return o.committed, true
	case g.status == classicStable && g.typ == consumerType && g.topics != nil:
		return o.committed, true
	}
	return 0, false
}

func (g *classicGroup) tombstones() []coordinator.Record {
	return []coordinator.Record{coordinator.Tombstone(&protocol.GroupMetadataKey{Group: g.name})}
}

func (g *classicGroup) onCommit(member string) {
	if mb := g.members[member]; mb != nil {
		g.touch(mb)
	}
}

// computeSubscribedTopics sets g.topics from the members' subscriptions if they are consumers.
func (g *classicGroup) computeSubscribedTopics() {
	g.topics = nil
	if g.typ != consumerType {
		return
	}
	if len(g.members) == 0 {
		g.topics = make(map[string]struct{})
		return
	}
	if g.protocol == nil {
		return
	}
	topics := make(map[string]struct{})
	var s protocol.ConsumerProtocolSubscription
	for _, mb := range g.order {
		if err := readSubscription(mb.metadata(*g.protocol), &s); err != nil {
			g.m.options.Logger.Warn("malformed member subscription; group's subscribed topics are unknown",
				"group", g.name, "member", mb.id, "error", err)
			return
		}
		for _, t := range s.Topics {
			topics[t] = struct{}{}
		}
	}
	g.topics = topics
}

// readSubscription decodes the topics of a ConsumerProtocolSubscription, which have the same layout in every
// version.
func readSubscription(b []byte, s *protocol.ConsumerProtocolSubscription) error {
	if len(b) < 2 {
		return protocol.Malformed("subscription has no version")
	}
	var d protocol.Decoder
	d.Reset(b[2:])
	return s.Decode(&d, 0)
}
