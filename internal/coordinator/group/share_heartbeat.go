package group

import (
	"context"
	"maps"
	"slices"
	"weak"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
)

type shareResponse = coordinator.Response[*protocol.ShareGroupHeartbeatResponse]

// ShareGroupHeartbeat lets a member of a share group join, report its subscription, receive its assignment, and
// leave (KIP-932). A partition is assigned only after the share coordinator has initialized its state, so the first
// response of a new group has an empty assignment.
//
// It rejects a heartbeat, without changing the group, with INVALID_REQUEST, GROUP_ID_NOT_FOUND, GROUP_MAX_SIZE_REACHED,
// UNKNOWN_MEMBER_ID or FENCED_MEMBER_EPOCH. After the last two, the member must rejoin with epoch 0. Any other
// error is from coordinator.Do.
func (c *Coordinator) ShareGroupHeartbeat(ctx context.Context, cl Client,
	req *protocol.ShareGroupHeartbeatRequest,
) (*protocol.ShareGroupHeartbeatResponse, error) {
	switch {
	case blank(req.MemberId):
		return nil, invalid("MemberId can't be empty.")
	case blank(req.GroupId):
		return nil, invalid("GroupId can't be empty.")
	case isEmpty(req.RackId):
		return nil, invalid("RackId can't be empty.")
	case req.MemberEpoch == 0 && len(req.SubscribedTopicNames) == 0:
		return nil, invalid("SubscribedTopicNames must be set in first request.")
	case req.MemberEpoch < leaveEpoch:
		return nil, invalid("MemberEpoch is invalid.")
	}
	return execute(ctx, c, req.GroupId, func(m *StateMachine, a *shareResponse) ([]coordinator.Record, error) {
		if req.MemberEpoch == leaveEpoch {
			return m.leaveShare(req, a)
		}
		h := shareHeartbeat{m: m, req: req, img: m.options.Store.Image().Visible()}
		if err := h.run(cl); err != nil {
			return nil, err
		}
		if h.needsInitialization() || h.g.isStateCheckDue() {
			c.startShareInitialization(m.sh, req.GroupId)
		}
		a.Set(h.response())
		return h.records, nil
	})
}

// leaveShare removes a member that sent epoch -1. Share groups have no static members, so it never leaves temporarily.
func (m *StateMachine) leaveShare(req *protocol.ShareGroupHeartbeatRequest,
	a *shareResponse,
) ([]coordinator.Record, error) {
	g, err := lookUp[*shareGroup](m, req.GroupId, shareKind)
	if err == nil {
		_, err = g.member(req.MemberId)
	}
	if err != nil {
		return nil, err
	}
	a.Set(&protocol.ShareGroupHeartbeatResponse{MemberId: &req.MemberId, MemberEpoch: leaveEpoch})
	return g.fence(m, req.MemberId)
}

// shareHeartbeat holds the state of one heartbeat while it is processed.
type shareHeartbeat struct {
	m   *StateMachine
	g   *shareGroup
	req *protocol.ShareGroupHeartbeatRequest
	img *metadata.Image
	memberChange[*shareMember]
}

// run admits and updates the member and gives it its target assignment. It collects the records in h.records, and
// changes soft state only after they have passed Shard.Check, so a rejected heartbeat has no effect.
func (h *shareHeartbeat) run(cl Client) (err error) {
	if h.g, _, err = groupToJoin(h.m, h.req.GroupId, shareKind, h.req.MemberEpoch == 0, h.m.createShareGroup); err != nil {
		return err
	}
	if err := h.g.checkSize(h.m.options, h.req.MemberId, ""); err != nil {
		return err
	}
	from := sender{id: h.req.MemberId, epoch: h.req.MemberEpoch}
	// A member owns no partition exclusively, so its previous epoch is always acceptable.
	if err := h.g.admit(&h.memberChange, from, func(*shareMember) bool { return true }); err != nil {
		return err
	}
	h.updateMember(cl)
	if err := h.reconcile(); err != nil {
		return err
	}
	if err := h.m.sh.Check(h.records); err != nil {
		return err
	}
	h.g.checkedImage = weak.Make(h.img)
	h.g.awaitsHeartbeat = false
	h.m.touch(h.g.groupID, h.updated.id, h.m.sessionTimeout(h.g))
	return nil
}

// updateMember applies the request to the member. It bumps the group epoch if the subscription, the subscribed topics'
// metadata or the initialized partitions changed.
func (h *shareHeartbeat) updateMember(cl Client) {
	g := h.g
	next := *h.member
	next.update(cl, nil, h.req.RackId, -1)
	if h.req.SubscribedTopicNames != nil {
		next.topics = sortedNames(h.req.SubscribedTopicNames)
	}
	h.updated = &next
	bump := h.subscriptionChanged()
	if bump || !next.sameClient(&h.member.baseMember) {
		h.records = append(h.records, shareMemberRecord(g.groupID, h.updated))
	}
	// The common case. Replaying a change of the initialized partitions resets checkedImage.
	if !bump && g.checkedImage.Value() == h.img {
		return
	}
	hash := h.m.topicHashes.hash(g.topicsWith(h.member.topics, next.topics), h.img)
	assignmentPending := g.assignmentEpoch < g.epoch // it will include all initialized partitions
	if bump || hash != g.metadataHash || !assignmentPending && g.hasUnassignedPartitions(h.img) {
		h.epoch++
		h.records = append(h.records, shareGroupRecord(g.groupID, h.epoch, hash))
	}
}

func (h *shareHeartbeat) subscriptionChanged() bool {
	return !slices.Equal(h.updated.topics, h.member.topics)
}

// topicsWith returns the sorted topics the group would subscribe to if one subscription replaced another.
func (g *shareGroup) topicsWith(before, after []string) []string {
	counts := maps.Clone(g.topics)
	count(counts, before, -1)
	count(counts, after, 1)
	return slices.Sorted(maps.Keys(counts))
}

// hasUnassignedPartitions reports whether the target assignment lacks an assignable partition of a subscribed topic.
func (g *shareGroup) hasUnassignedPartitions(img *metadata.Image) bool {
	assigned := make(map[topicPartition]bool)
	for _, a := range g.target {
		for p := range a.all() {
			assigned[p] = true
		}
	}
	for p := range g.partitions.assignable().all() {
		if t := img.TopicByID(p.topic); t != nil && g.subscribed(t.Name) && !assigned[p] {
			return true
		}
	}
	return false
}

// reconcile gives the member its target assignment, without the topics that it no longer subscribes to. Unlike in a
// consumer group, this takes one step: record locks, not the assignment, keep two members from processing the same
// record.
func (h *shareHeartbeat) reconcile() error {
	epoch, target, err := h.g.resolveTarget(h.m, &h.memberChange, h.assign)
	if err != nil || epoch == h.updated.epoch && !h.subscriptionChanged() {
		return err
	}
	next := *h.updated
	next.assigned = make(assignment, len(target))
	for _, topic := range h.topicIDs(&next) {
		if partitions := target[topic]; partitions != nil {
			next.assigned[topic] = partitions
		}
	}
	if epoch != next.epoch {
		next.advance(epoch, stable)
	} else if sameAssignment(next.assigned, h.updated.assigned) {
		return nil
	}
	h.updated = &next
	h.records = append(h.records, shareCurrentRecord(h.g.groupID, h.updated))
	return nil
}

// topicIDs returns the IDs of the existing topics that a member subscribes to, ordered by name.
func (h *shareHeartbeat) topicIDs(m *shareMember) (ids []protocol.UUID) {
	for _, name := range m.topics {
		if t := h.img.Topic(name); t != nil {
			ids = append(ids, t.ID)
		}
	}
	return ids
}

// assign computes the target assignment from the assignable partitions only.
func (h *shareHeartbeat) assign(members []*shareMember, previous []assignment) ([]assignorTarget, error) {
	in := make([]assignorMember, len(members))
	for i, m := range members {
		in[i] = assignorMember{ID: m.id, Topics: h.topicIDs(m), Assigned: previous[i]}
	}
	return assignShared(in, h.g.partitions.assignable()), nil
}

// needsInitialization reports whether the member subscribes to a partition that is not assignable yet.
func (h *shareHeartbeat) needsInitialization() bool {
	return slices.ContainsFunc(h.updated.topics, func(name string) bool {
		t := h.img.Topic(name)
		if t == nil {
			return false
		}
		return len(h.g.partitions.initialized[t.ID]) < len(t.Partitions) || len(h.g.partitions.initializing[t.ID]) > 0
	})
}

// response builds the response. It includes the assignment if that changed or the request has a subscription.
func (h *shareHeartbeat) response() *protocol.ShareGroupHeartbeatResponse {
	resp := &protocol.ShareGroupHeartbeatResponse{
		MemberId: &h.updated.id, MemberEpoch: h.updated.epoch,
		HeartbeatIntervalMs: h.m.heartbeatIntervalMs(&h.g.groupEpochs),
	}
	// A member that sends its previous epoch has not received the last response.
	if h.req.SubscribedTopicNames != nil || h.req.MemberEpoch != h.member.epoch ||
		!sameAssignment(h.member.assigned, h.updated.assigned) {
		resp.Assignment = &protocol.ShareGroupHeartbeatResponseAssignment{
			TopicPartitions: encodeAssignment[protocol.ShareGroupHeartbeatResponseTopicPartitions](h.updated.assigned),
		}
	}
	return resp
}
