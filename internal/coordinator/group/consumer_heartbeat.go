package group

import (
	"context"
	"fmt"
	"strings"
	"weak"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/coordinator"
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
	regexErr := checkRegex(ctx, req.SubscribedTopicRegex)
	resp, err := execute(ctx, c, req.GroupId,
		func(m *StateMachine, a *coordinator.Response[*protocol.ConsumerGroupHeartbeatResponse]) ([]coordinator.Record, error) {
			if req.MemberEpoch < 0 {
				return m.leaveConsumer(req, a)
			}
			return m.heartbeatConsumer(cl, req, regexErr, a)
		})
	if err != nil {
		return heartbeatError(err)
	}
	return resp
}

func heartbeatError(err error) *protocol.ConsumerGroupHeartbeatResponse {
	resp := &protocol.ConsumerGroupHeartbeatResponse{}
	resp.ErrorCode, resp.ErrorMessage = errorFields(err)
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
	// regexErr is the result of checkRegex. As in Kafka, it counts only if the regex is new to the group.
	regexErr error

	memberChange[*consumerMember]
	upgraded *classicGroup    // classic group being upgraded, or nil
	classic  *classicMetadata // set if the member uses the classic protocol
	regexes  regexUpdate
}

// heartbeatConsumer processes a heartbeat. It creates or updates the member, which may bump the group epoch,
// computes a new target assignment if the group epoch is ahead of the assignment epoch, and reconciles the member
// with its target.
func (m *StateMachine) heartbeatConsumer(cl Client, req *protocol.ConsumerGroupHeartbeatRequest, regexErr error,
	a *coordinator.Response[*protocol.ConsumerGroupHeartbeatResponse],
) ([]coordinator.Record, error) {
	h := &heartbeat{m: m, req: req, img: m.options.Store.Image().Visible(), canDescribe: cl.CanDescribe, regexErr: regexErr}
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
		h.g, h.records, err = groupToJoin(h.m, h.req.GroupId, consumerKind, h.req.MemberEpoch == 0, newConsumerGroup)
	}
	if err != nil {
		return err
	}
	return h.g.checkSize(h.m.options, h.req.MemberId, orEmpty(h.req.InstanceId))
}

// join finds or creates the member.
func (h *heartbeat) join() error {
	id := h.req.MemberId
	if id == "" {
		id = h.m.options.NewID().String()
	}
	return h.g.admit(&h.memberChange, sender{id, h.req.InstanceId, h.req.MemberEpoch}, h.ownsSubset)
}

func (h *heartbeat) ownsSubset(m *consumerMember) bool {
	if h.req.TopicPartitions == nil {
		return false
	}
	for _, tp := range h.req.TopicPartitions {
		if m.assigned[tp.TopicId] == nil {
			return false
		}
		for _, index := range tp.Partitions {
			if !m.assigned.has(tp.TopicId, index) {
				return false
			}
		}
	}
	return true
}

// reconcile moves the member toward its target assignment, first computing a new target if one is due.
func (h *heartbeat) reconcile() error {
	epoch, target, err := h.g.resolveTarget(h.m, &h.memberChange, h.assign)
	if err != nil {
		return err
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

// updateSoftState updates timers and other soft state once the heartbeat can no longer be rejected. before is the
// member prior to reconciliation.
func (h *heartbeat) updateSoftState(before *consumerMember) {
	h.g.checkedImage = weak.Make(h.img)
	if h.upgraded != nil {
		h.m.retireClassic(h.upgraded)
	}
	h.m.touch(h.g.groupID, h.updated.id, h.m.sessionTimeout(h.g))
	if h.updated != before {
		h.m.scheduleRevocationTimeout(h.g.groupID, &h.updated.baseMember)
	}
	h.m.resolveRegexes(h)
}

// response builds the response. It includes the assignment if that changed, or if the member joined or sent a full
// request.
func (h *heartbeat) response() *protocol.ConsumerGroupHeartbeatResponse {
	resp := &protocol.ConsumerGroupHeartbeatResponse{
		MemberId: &h.updated.id, MemberEpoch: h.updated.epoch, // safe to alias: members are immutable
		HeartbeatIntervalMs: h.m.heartbeatIntervalMs(&h.g.groupEpochs),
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
