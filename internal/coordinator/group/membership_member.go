package group

import (
	"fmt"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// memberState is a member's reconciliation state. Consumer and share groups persist these values.
type memberState int8

const (
	stable              memberState = 0 // fully reconciled for its epoch
	unrevokedPartitions memberState = 1 // must revoke partitions
	unreleasedPartition memberState = 2 // waits for other members to revoke partitions
	unknownState        memberState = 127
)

func (s memberState) String() string {
	switch s {
	case stable:
		return "STABLE"
	case unrevokedPartitions:
		return "UNREVOKED_PARTITIONS"
	case unreleasedPartition:
		return "UNRELEASED_PARTITIONS"
	}
	return "UNKNOWN"
}

// Member epochs that indicate a member is leaving.
const (
	leaveEpoch       = -1
	leaveStaticEpoch = -2 // will rejoin with the same instance ID
)

type classicMetadata = protocol.ConsumerGroupMemberMetadataValueClassicMemberMetadata

// baseMember holds what the members of consumer, share and streams groups have in common.
type baseMember struct {
	id                 string
	instance           string // "" for a dynamic member
	rack               string // "" for none
	clientID           string
	clientHost         string
	rebalanceTimeoutMs int32
	classic            *classicMetadata // set for a classic-protocol member of a consumer group

	epoch    int32
	previous int32 // previous member epoch
	state    memberState
}

func newBaseMember(id string) baseMember { return baseMember{id: id, rebalanceTimeoutMs: -1} }

func (m *baseMember) base() *baseMember { return m }

// update applies the fields of a heartbeat. Those that are nil or -1 keep their values.
func (m *baseMember) update(cl Client, instance, rack *string, rebalanceTimeoutMs int32) {
	m.clientID, m.clientHost = cl.ID, cl.Host
	setIfPresent(&m.instance, instance)
	setIfPresent(&m.rack, rack)
	if rebalanceTimeoutMs != -1 {
		m.rebalanceTimeoutMs = rebalanceTimeoutMs
	}
}

// sameClient reports whether m and o agree in the fields that update sets.
func (m *baseMember) sameClient(o *baseMember) bool {
	return m.instance == o.instance && m.rack == o.rack && m.clientID == o.clientID &&
		m.clientHost == o.clientHost && m.rebalanceTimeoutMs == o.rebalanceTimeoutMs
}

// advance sets the member's epoch and state. Its current epoch becomes the previous one.
func (m *baseMember) advance(epoch int32, s memberState) {
	m.previous, m.epoch, m.state = m.epoch, epoch, s
}

// sameEpochs reports whether m and o have the same epochs and reconciliation state.
func (m *baseMember) sameEpochs(o *baseMember) bool {
	return m.epoch == o.epoch && m.previous == o.previous && m.state == o.state
}

func (m *baseMember) reconciledTo(epoch int32) bool {
	return m.state == stable && m.epoch == epoch
}

// staleEpochError returns the error for a mismatched epoch. The first verb of format receives the epoch's name.
func (m *baseMember) staleEpochError(format string, args ...any) error {
	name, code := "member epoch", protocol.ErrStaleMemberEpoch
	if m.classic != nil {
		name, code = "generation id", protocol.ErrIllegalGeneration
	}
	return protocol.Reject(code, fmt.Sprintf(format, append([]any{name}, args...)...))
}
