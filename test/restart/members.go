package restart

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// joinClassic adds a member to a classic group and rebalances it.
func (w *Workload) joinClassic() error {
	name := fmt.Sprint("classic-", w.rnd.IntN(3))
	g := w.m.group(name, "classic")
	if len(g.members) > 2 {
		return errNotApplicable
	}
	w.ordinal++
	m := &memberModel{client: fmt.Sprint("client-", w.ordinal), metadata: subscription(w.text(20))}
	m.conn = newRawConn(w.dial, m.client)
	w.touched = "group " + name
	w.logOp("%s joins %s", m.client, name)
	rs, err := m.conn.call(joinRequest(name, m))
	if err != nil {
		return err
	}
	m.id = rs.(*kmsg.JoinGroupResponse).MemberID
	g.members = append(g.members, m)
	return w.rebalance(name, g)
}

// subscription encodes the consumer protocol metadata of a classic group member.
func subscription(user string) []byte {
	m := kmsg.NewConsumerMemberMetadata()
	m.Topics, m.UserData = []string{membersTopic}, []byte(user)
	return m.AppendTo(nil)
}

func joinRequest(group string, m *memberModel) *kmsg.JoinGroupRequest {
	p := kmsg.NewJoinGroupRequestProtocol()
	p.Name, p.Metadata = "range", m.metadata
	rq := kmsg.NewPtrJoinGroupRequest()
	rq.Version, rq.Group, rq.SessionTimeoutMillis, rq.RebalanceTimeoutMillis = 9, group, 300_000,
		30_000
	rq.MemberID, rq.ProtocolType, rq.Protocols = m.id, "consumer", append(rq.Protocols, p)
	return rq
}

// rebalance rejoins all members of a classic group, the newest first, and distributes assignments.
func (w *Workload) rebalance(name string, g *groupModel) error {
	responses := make([]*kmsg.JoinGroupResponse, len(g.members))
	failed := make(chan error, len(g.members))
	join := func(i int) {
		rs, err := callWithRetry[*kmsg.JoinGroupResponse](g.members[i].conn, joinRequest(name, g.members[i]))
		responses[i] = rs
		failed <- err
	}
	last := len(g.members) - 1
	go join(last)
	if last > 0 {
		if err := w.awaitState(name, "PreparingRebalance"); err != nil {
			return err
		}
	}
	for i := range last {
		go join(i)
	}
	var err error
	for range g.members {
		err = errors.Join(err, <-failed)
	}
	if err != nil {
		return fmt.Errorf("join %s: %w", name, err)
	}
	g.epoch = responses[0].Generation
	return w.syncGroup(name, g, responses)
}

// syncGroup sends SyncGroup for every member of a classic group, the leader first.
func (w *Workload) syncGroup(name string, g *groupModel, responses []*kmsg.JoinGroupResponse) error {
	var assignments []kmsg.SyncGroupRequestGroupAssignment
	for _, m := range g.members {
		a := kmsg.NewSyncGroupRequestGroupAssignment()
		m.assigned = []byte(w.text(15))
		a.MemberID, a.MemberAssignment = m.id, m.assigned
		assignments = append(assignments, a)
	}
	for _, leader := range []bool{true, false} {
		for i, m := range g.members {
			if (responses[i].LeaderID == m.id) != leader {
				continue
			}
			rq := kmsg.NewPtrSyncGroupRequest()
			rq.Version, rq.Group, rq.Generation, rq.MemberID, rq.ProtocolType, rq.Protocol = 5,
				name, responses[i].Generation, m.id, ref("consumer"), ref("range")
			if leader {
				rq.GroupAssignment = assignments
			}
			if _, err := callWithRetry[*kmsg.SyncGroupResponse](m.conn, rq); err != nil {
				return fmt.Errorf("sync %s: %w", name, err)
			}
		}
	}
	return nil
}

// awaitState waits until a classic group is in a state.
func (w *Workload) awaitState(name, state string) error {
	rq := kmsg.NewPtrDescribeGroupsRequest()
	rq.Version, rq.Groups = 5, []string{name}
	for deadline := time.Now().Add(retryTimeout); ; {
		rs, err := callWithRetry[*kmsg.DescribeGroupsResponse](w.s, rq)
		if err != nil {
			return fmt.Errorf("describe %s: %w", name, err)
		}
		if rs.Groups[0].State == state {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("%s is %s, not %s", name, rs.Groups[0].State, state)
		}
	}
}

func (w *Workload) leaveClassic() error {
	name, g, m, err := w.pickMember("classic")
	if err != nil {
		return err
	}
	w.touched = "group " + name
	w.logOp("%s leaves %s", m.client, name)
	lm := kmsg.NewLeaveGroupRequestMember()
	lm.MemberID = m.id
	rq := kmsg.NewPtrLeaveGroupRequest()
	rq.Version, rq.Group, rq.Members = 5, name, append(rq.Members, lm)
	if _, err := callWithRetry[*kmsg.LeaveGroupResponse](w.s, rq); err != nil {
		return fmt.Errorf("leave %s: %w", name, err)
	}
	m.conn.close()
	g.members = slices.DeleteFunc(g.members, func(o *memberModel) bool { return o == m })
	if len(g.members) == 0 {
		return nil
	}
	return w.rebalance(name, g)
}

// heartbeat sends a ConsumerGroupHeartbeat and updates the member's epoch and assignment.
func (w *Workload) heartbeat(name string, m *memberModel,
	epoch int32,
) (*kmsg.ConsumerGroupHeartbeatResponse, error) {
	rq := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	rq.Version, rq.Group, rq.MemberID, rq.MemberEpoch = 1, name, m.id, epoch
	if epoch == 0 {
		rq.RebalanceTimeoutMillis, rq.SubscribedTopicNames, rq.Topics = 30_000,
			[]string{membersTopic}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	} else if epoch > 0 {
		t := kmsg.NewConsumerGroupHeartbeatRequestTopic()
		t.TopicID, t.Partitions = w.m.topics[membersTopic].id, m.owned[membersTopic]
		rq.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		if len(t.Partitions) > 0 {
			rq.Topics = append(rq.Topics, t)
		}
	}
	rs, err := callWithRetry[*kmsg.ConsumerGroupHeartbeatResponse](m.conn, rq)
	if err != nil {
		return rs, fmt.Errorf("heartbeat of %s in %s at epoch %d: %w", m.id, name, epoch, err)
	}
	m.epoch = rs.MemberEpoch
	if rs.Assignment != nil {
		m.owned = map[string][]int32{}
		for _, t := range rs.Assignment.Topics {
			m.owned[membersTopic] = slices.Sorted(slices.Values(t.Partitions))
		}
	}
	return rs, nil
}

// awaitStable sends heartbeats until a consumer group is stable.
func (w *Workload) awaitStable(name string, g *groupModel) error {
	for range 200 {
		if len(g.members) == 0 {
			return nil
		}
		for _, m := range g.members {
			if _, err := w.heartbeat(name, m, m.epoch); err != nil {
				return err
			}
		}
		rq := kmsg.NewPtrConsumerGroupDescribeRequest()
		rq.Version, rq.Groups = 1, []string{name}
		rs, err := callWithRetry[*kmsg.ConsumerGroupDescribeResponse](w.s, rq)
		if err != nil {
			return fmt.Errorf("describe %s: %w", name, err)
		}
		if d := rs.Groups[0]; d.State == "Stable" && len(d.Members) == len(g.members) {
			return nil
		}
	}
	return fmt.Errorf("group %s did not become stable", name)
}

func (w *Workload) joinConsumer() error {
	name := fmt.Sprint("consumer-", w.rnd.IntN(3))
	g := w.m.group(name, "consumer")
	if len(g.members) > 2 {
		return errNotApplicable
	}
	w.ordinal++
	m := &memberModel{id: fmt.Sprint("member-", w.ordinal), client: fmt.Sprint("client-",
		w.ordinal), owned: map[string][]int32{}}
	m.conn = newRawConn(w.dial, m.client)
	w.touched = "group " + name
	w.logOp("%s joins %s", m.id, name)
	if _, err := w.heartbeat(name, m, 0); err != nil {
		return err
	}
	g.members = append(g.members, m)
	return w.awaitStable(name, g)
}

func (w *Workload) leaveConsumer() error {
	name, g, m, err := w.pickMember("consumer")
	if err != nil {
		return err
	}
	w.touched = "group " + name
	w.logOp("%s leaves %s", m.id, name)
	if _, err := w.heartbeat(name, m, -1); err != nil {
		return err
	}
	m.conn.close()
	g.members = slices.DeleteFunc(g.members, func(o *memberModel) bool { return o == m })
	return w.awaitStable(name, g)
}

// verifyMembership sends a heartbeat for every member and fails if any must rejoin.
func (w *Workload) verifyMembership() error {
	for _, name := range slices.Sorted(maps.Keys(w.m.groups)) {
		g := w.m.groups[name]
		for _, m := range g.members {
			if g.kind == "consumer" {
				before := m.epoch
				if _, err := w.heartbeat(name, m, m.epoch); err != nil || m.epoch != before {
					return fmt.Errorf("after the restart, at epoch %d: %w", m.epoch, err)
				}
				continue
			}
			rq := kmsg.NewPtrHeartbeatRequest()
			rq.Version, rq.Group, rq.Generation, rq.MemberID = 4, name, g.epoch, m.id
			if _, err := callWithRetry[*kmsg.HeartbeatResponse](m.conn, rq); err != nil {
				return fmt.Errorf("heartbeat of %s in %s after the restart: %w", m.client, name,
					err)
			}
		}
	}
	return nil
}
