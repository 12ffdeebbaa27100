package group

import (
	"context"
	"fmt"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// shareGroup is the membership of a share group (KIP-932). Several members may be assigned the same partition, so
// nothing is revoked before it is reassigned. The share coordinator stores the group's progress; it has no committed
// offsets.
type shareGroup struct {
	membership[shareMember, *shareMember, assignment]
	topics     map[string]int // number of members subscribed to each topic
	partitions sharePartitions
	// stateCheckedAt is when this coordinator last began restoreLostState, or zero if that must be repeated. It is not
	// stored.
	stateCheckedAt time.Time
	// awaitsHeartbeat is true from the loading of the group until its next heartbeat. Its members may be long gone.
	awaitsHeartbeat bool
}

// shareMember is a member of a share group. It is immutable; updates create a copy.
type shareMember struct {
	baseMember
	topics   []string // sorted
	assigned assignment
}

var shareGroupType = groupType{
	kind:           shareKind,
	sessionTimeout: config.GroupShareSessionTimeoutMs, heartbeatInterval: config.GroupShareHeartbeatIntervalMs,
	assignmentInterval: config.GroupShareAssignmentIntervalMs, maxSize: config.GroupShareMaxSize,
	memberKey: shareMemberKey, targetKey: shareTargetKey, currentKey: shareCurrentKey,
	assignmentEpochRecord: shareAssignmentEpochRecord,
}

var shareEncoder = memberEncoder[*shareMember, assignment]{shareMemberRecord, shareCurrentRecord, shareTargetRecord}

func newShareGroup(id string) *shareGroup {
	g := &shareGroup{topics: make(map[string]int)}
	g.init(id, &shareGroupType, &shareEncoder, func(m *shareMember, delta int) { count(g.topics, m.topics, delta) })
	return g
}

// state implements group. As in Kafka, a share group is never Assigning or Reconciling, because no member waits for
// another.
func (g *shareGroup) state() string {
	if g.empty() {
		return stateEmpty
	}
	return stateStable
}

func (g *shareGroup) checkCommit(committer) (partitionCheck, error) { return nil, g.noOffsetsError() }
func (g *shareGroup) checkFetch(*string, int32) error               { return g.noOffsetsError() }
func (g *shareGroup) checkOffsetDelete() error                      { return g.noOffsetsError() }
func (g *shareGroup) subscribed(topic string) bool                  { return g.topics[topic] > 0 }

func (g *shareGroup) noOffsetsError() error {
	return protocol.Reject(protocol.ErrGroupIdNotFound, fmt.Sprintf("Group %s is not a consumer group.", g.groupID))
}

// tombstones implements group. The share coordinator's state must be deleted first, because nothing else records where
// it is; see Coordinator.deleteShareGroup.
func (g *shareGroup) tombstones() []coordinator.Record {
	return append(g.membershipTombstones(g.memberIDs()),
		coordinator.Tombstone(&protocol.ShareGroupStatePartitionMetadataKey{GroupId: g.groupID}),
		coordinator.Tombstone(&protocol.ShareGroupMetadataKey{GroupId: g.groupID}))
}

// fence implements epochGroup. It does not release the member's record locks. The partition leaders do that when its
// share sessions close or the locks expire.
func (g *shareGroup) fence(m *StateMachine, member string) ([]coordinator.Record, error) {
	leaving := g.members[member]
	hash := m.topicHashes.hash(g.topicsWith(leaving.topics, nil), m.options.Store.Image().Visible())
	records := g.removalRecords([]*shareMember{leaving}, shareGroupRecord(g.groupID, g.epoch+1, hash))
	return records, m.sh.Check(records)
}

// ShareGroupDescribe describes a share group. It fails with GROUP_ID_NOT_FOUND if the group is missing or of another
// kind, or with an error from coordinator.Do.
func (c *Coordinator) ShareGroupDescribe(ctx context.Context,
	id string,
) (protocol.ShareGroupDescribeResponseDescribedGroup, error) {
	return view(ctx, c, id, func(m *StateMachine) (d protocol.ShareGroupDescribeResponseDescribedGroup, err error) {
		g, err := lookUp[*shareGroup](m, id, shareKind)
		if err != nil {
			return d, err
		}
		d.GroupState = g.state()
		d.GroupEpoch = g.epoch
		d.AssignmentEpoch = g.assignmentEpoch
		d.AssignorName = config.ShareAssignor(m.options.Config())
		for _, id := range g.memberIDs() {
			mb := g.members[id]
			out := protocol.ShareGroupDescribeResponseMember{
				MemberId: id, RackId: orNil(mb.rack), MemberEpoch: mb.epoch, ClientId: mb.clientID,
				ClientHost: mb.clientHost, SubscribedTopicNames: mb.topics,
			}
			for _, tp := range describeAssignment(mb.assigned, m.options.Store.Image().Visible()).TopicPartitions {
				out.Assignment.TopicPartitions = append(out.Assignment.TopicPartitions,
					protocol.ShareGroupDescribeResponseTopicPartitions(tp))
			}
			d.Members = append(d.Members, out)
		}
		return d, nil
	})
}
