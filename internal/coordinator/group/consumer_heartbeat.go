package group

import (
	"context"
	"fmt"
	"strings"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// ConsumerGroupHeartbeat implements the consumer protocol (KIP-848). Members use it to join, report their
// subscription and owned partitions, receive their assignment, and leave.
func (c *Coordinator) ConsumerGroupHeartbeat(ctx context.Context, cl Client,
	req *protocol.ConsumerGroupHeartbeatRequest,
) *protocol.ConsumerGroupHeartbeatResponse {
	if err := checkHeartbeat(req, cl.Version, c.options.Config()); err != nil {
		return heartbeatError(err)
	}
	resp, err := execute(ctx, c, req.GroupId,
		func(m *StateMachine, a *coordinator.Response[*protocol.ConsumerGroupHeartbeatResponse]) ([]coordinator.Record, error) {
			if req.MemberEpoch < 0 {
				return m.leaveConsumer(req, a)
			}
			return m.heartbeatConsumer(cl, req, a)
		})
	if err != nil {
		return heartbeatError(err)
	}
	return resp
}

func heartbeatError(err error) *protocol.ConsumerGroupHeartbeatResponse {
	resp := protocol.NewConsumerGroupHeartbeatResponse()
	resp.ErrorCode, resp.ErrorMessage, resp.MemberId, resp.Assignment = protocol.CodeOf(err), nil,
		nil, nil
	if text, ok := protocol.TextOf(err); ok {
		resp.ErrorMessage = &text
	}
	return resp
}

// checkHeartbeat performs the validation that does not depend on the group's state. Since version 1, members
// generate their own IDs.
func checkHeartbeat(req *protocol.ConsumerGroupHeartbeatRequest, version int16,
	cfg *config.Broker,
) error {
	joins := req.MemberEpoch == 0
	switch {
	case blank(req.MemberId) && (version >= 1 || req.MemberEpoch > 0 ||
		req.MemberEpoch == leaveEpoch):
		return invalid("MemberId can't be empty.")
	case blank(req.GroupId):
		return invalid("GroupId can't be empty.")
	case isEmpty(req.InstanceId):
		return invalid("InstanceId can't be empty.")
	case isEmpty(req.RackId):
		return invalid("RackId can't be empty.")
	case joins && req.RebalanceTimeoutMs == -1:
		return invalid("RebalanceTimeoutMs must be provided in first request.")
	case joins && (req.TopicPartitions == nil || len(req.TopicPartitions) > 0):
		return invalid("TopicPartitions must be empty when (re-)joining.")
	case joins && req.SubscribedTopicNames == nil && req.SubscribedTopicRegex == nil:
		return invalid("Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when (re-)joining.")
	case req.MemberEpoch == leaveStaticEpoch && req.InstanceId == nil:
		return invalid("InstanceId can't be null.")
	case req.MemberEpoch < leaveStaticEpoch:
		return invalid("MemberEpoch is invalid.")
	}
	return checkAssignor(req.ServerAssignor, cfg)
}

func checkAssignor(name *string, cfg *config.Broker) error {
	if name == nil {
		return nil
	}
	allowed := config.ConsumerAssignors(cfg)
	for _, a := range allowed {
		if a == *name {
			return nil
		}
	}
	return protocol.Reject(protocol.ErrUnsupportedAssignor,
		fmt.Sprintf("ServerAssignor %s is not supported. Supported assignors: %s.", *name,
			strings.Join(allowed, ", ")))
}

func invalid(text string) error { return protocol.Reject(protocol.ErrInvalidRequest, text) }

func isEmpty(s *string) bool { return s != nil && blank(*s) }

// blank reports whether s contains only spaces and control characters.
func blank(s string) bool {
	return strings.TrimFunc(s, func(r rune) bool { return r <= ' ' }) == ""
}

// heartbeat holds the state of one heartbeat while it is processed.
type heartbeat struct {
	m   *StateMachine
	g   *consumerGroup
	req *protocol.ConsumerGroupHeartbeatRequest
	img *metadata.Image
	// canDescribe is the sender's Client.CanDescribe.
	canDescribe func(*metadata.Image, string) bool

	member  *consumerMember // before the heartbeat, or newly created
	updated *consumerMember // after the heartbeat
	// replaced is the ID of the member whose instance ID, target and partitions are taken over, or "".
	replaced string
	upgraded *classicGroup    // classic group being upgraded, or nil
	classic  *classicMetadata // set if the member uses the classic protocol
	epoch    int32            // group epoch after this heartbeat
	regexes  regexUpdate
	records  []coordinator.Record
}

// heartbeatConsumer processes a heartbeat. It creates or updates the member, which may bump the group epoch,
// computes a new target assignment if the group epoch is ahead of the assignment epoch, and reconciles the member
// with its target.
func (m *StateMachine) heartbeatConsumer(cl Client, req *protocol.ConsumerGroupHeartbeatRequest,
	a *coordinator.Response[*protocol.ConsumerGroupHeartbeatResponse],
) ([]coordinator.Record, error) {
	h := &heartbeat{m: m, req: req, img: m.options.Store.Image(), canDescribe: cl.CanDescribe}
	if err := h.findGroup(); err != nil {
		return nil, err
	}
	if err := h.join(); err != nil {
		return nil, err
	}
	if err := h.update(cl); err != nil {
		return nil, err
	}
	before := h.updated
	if err := h.reconcile(); err != nil {
		return nil, err
	}
	if len(h.records) > 0 {
		if err := m.sh.Check(h.records); err != nil {
			return nil, err
		}
	}
	h.updateSoftState(before)
	a.Set(h.response())
	return h.records, nil
}

// findGroup looks up the group. A joining member creates it if necessary, replacing an empty classic group or
// upgrading a non-empty one.
func (h *heartbeat) findGroup() (err error) {
	if g, ok := h.m.groups[h.req.GroupId].(*classicGroup); ok && h.req.MemberEpoch == 0 &&
		!g.empty() {
		h.upgraded = g
		h.g, h.records, err = h.m.upgrade(g)
	} else {
		h.g, h.records, err = h.m.consumerToJoin(h.req.GroupId, h.req.MemberEpoch == 0)
	}
	if err != nil {
		return err
	}
	h.epoch = h.g.epoch
	return h.m.checkSize(h.g, h.req.MemberId, orEmpty(h.req.InstanceId))
}

// checkSize rejects a new member if the group is full.
func (m *StateMachine) checkSize(g *consumerGroup, member, instance string) error {
	limit := config.GroupConsumerMaxSize.In(m.options.Config())
	if len(g.members) < limit || g.members[member] != nil || instance != "" &&
		g.static(instance) != nil {
		return nil
	}
	return protocol.Reject(protocol.ErrGroupMaxSizeReached,
		fmt.Sprintf("The consumer group has reached its maximum capacity of %d members.", limit))
}

// join finds or creates the member.
func (h *heartbeat) join() (err error) {
	id := h.req.MemberId
	if id == "" {
		id = h.m.options.NewID().String()
	}
	switch {
	case h.req.InstanceId != nil:
		return h.joinStatic(id, *h.req.InstanceId)
	case h.req.MemberEpoch == 0 && h.g.members[id] == nil:
		h.member = newConsumerMember(id)
		return nil
	}
	if h.member, err = h.g.member(id); err != nil {
		return err
	}
	return h.checkEpoch()
}

// checkEpoch accepts the member's current epoch and epoch 0, which rejoins. It also accepts the previous epoch if
// the client owns a subset of its assigned partitions, which means the last response was lost.
func (h *heartbeat) checkEpoch() error {
	got, known := h.req.MemberEpoch, h.member.epoch
	word := "smaller"
	switch {
	case got == 0 || got == known:
		return nil
	case got > known:
		word = "greater"
	case got == h.member.previous && h.ownsSubset():
		return nil
	}
	return protocol.Reject(protocol.ErrFencedMemberEpoch,
		fmt.Sprintf("The consumer group member has a %s member epoch (%d) "+
			"than the one known by the group coordinator (%d). The member must abandon all its partitions and rejoin.", word, got, known))
}

func (h *heartbeat) ownsSubset() bool {
	if h.req.TopicPartitions == nil {
		return false
	}
	for _, tp := range h.req.TopicPartitions {
		if h.member.assigned[tp.TopicId] == nil {
			return false
		}
		for _, index := range tp.Partitions {
			if !h.member.assigned.has(tp.TopicId, index) {
				return false
			}
		}
	}
	return true
}

// joinStatic finds the member for an instance ID. A join with a new member ID replaces a member that left
// temporarily.
func (h *heartbeat) joinStatic(id, instance string) error {
	known := h.g.static(instance)
	switch {
	case h.req.MemberEpoch != 0 && known == nil:
		return protocol.Reject(protocol.ErrUnknownMemberId, "Instance id "+instance+" is unknown.")
	case h.req.MemberEpoch != 0 && known.id != id:
		return fencedInstance(id, instance, known)
	case h.req.MemberEpoch != 0:
		h.member = known
		return h.checkEpoch()
	case known == nil:
		if h.member = h.g.members[id]; h.member == nil {
			h.member = newConsumerMember(id)
		}
		return nil
	case known.epoch != leaveStaticEpoch && known.classic == nil:
		return protocol.Reject(protocol.ErrUnreleasedInstanceId, fmt.Sprintf(
			"Static member %s with instance id %s cannot join the group because the instance id is owned by %s member.", id, instance, known.id))
	}
	h.replace(known, id)
	return nil
}

// replace transfers the state of known to the new member ID.
func (h *heartbeat) replace(known *consumerMember, id string) {
	next := *known
	next.id, next.epoch, next.previous = id, 0, 0
	h.member, h.replaced = &next, known.id
	h.records = append(h.records, memberTombstones(h.g.groupID, known.id)...)
	h.records = append(h.records, memberRecord(h.g.groupID, &next),
		targetRecord(h.g.groupID, id, h.g.target[known.id]), currentRecord(h.g.groupID, &next))
}

func fencedInstance(id, instance string, known *consumerMember) error {
	return protocol.Reject(protocol.ErrFencedInstanceId,
		fmt.Sprintf("Static member %s with instance id %s was fenced by member %s.", id, instance,
			known.id))
}

// reconcile moves the member toward its target assignment, first computing a new target if one is due.
func (h *heartbeat) reconcile() error {
	epoch, target := h.g.assignmentEpoch, h.g.targetOf(h.updated)
	if h.epoch > epoch && h.m.mayAssign(h.g) {
		own, records, err := h.m.assign(h.g, h.epoch, h.updated, h.replaced, h.img)
		if err != nil {
			return err
		}
		epoch, target = h.epoch, own
		h.records = append(h.records, records...)
	}
	changed := h.regexes.changed || h.namesChanged()
	if !changed && h.updated.reconciledTo(epoch) {
		return nil
	}
	r := reconciliation{
		member: h.updated, epoch: epoch, target: target, changed: changed, free: h.g.holders.free,
		subscribed: func(topic protocol.UUID) bool {
			return h.g.subscribes(h.updated, topic, h.img)
		},
		ownedReported: h.req.TopicPartitions != nil, owned: h.req.TopicPartitions,
	}
	next, err := r.next()
	if err != nil {
		return err
	}
	if !next.sameState(h.updated) {
		h.records = append(h.records, currentRecord(h.g.groupID, next))
		h.updated = next
	}
	return nil
}

// response builds the response. It includes the assignment if that changed, or if the member joined or sent a full
// request.
func (h *heartbeat) response() *protocol.ConsumerGroupHeartbeatResponse {
	resp := &protocol.ConsumerGroupHeartbeatResponse{
		MemberId: &h.updated.id, MemberEpoch: h.updated.epoch, // safe to alias: members are immutable
		HeartbeatIntervalMs: int32(config.GroupConsumerHeartbeatIntervalMs.In(
			h.m.options.groupConfig(h.g.groupID)).Milliseconds()),
	}
	full := h.req.RebalanceTimeoutMs != -1 && h.req.TopicPartitions != nil &&
		(h.req.SubscribedTopicNames != nil || h.req.SubscribedTopicRegex != nil)
	if full || h.req.MemberEpoch == 0 || !h.member.assigned.equal(h.updated.assigned) {
		resp.Assignment = &protocol.ConsumerGroupHeartbeatResponseAssignment{TopicPartitions: h.updated.assigned.response()}
	}
	return resp
}

func (o owned) response() []protocol.ConsumerGroupHeartbeatResponseTopicPartitions {
	out := make([]protocol.ConsumerGroupHeartbeatResponseTopicPartitions, 0, len(o))
	for _, topic := range sortedTopics(o) {
		tp := protocol.ConsumerGroupHeartbeatResponseTopicPartitions{TopicId: topic}
		for _, p := range o[topic] {
			tp.Partitions = append(tp.Partitions, p.index)
		}
		out = append(out, tp)
	}
	return out
}
