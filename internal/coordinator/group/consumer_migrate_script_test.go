package group

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/testing/script"
)

// Script commands for classic consumers with real subscriptions and assignments:
//
//	cjoin GROUP client=a [member=a-1] topics=x [owned=x:0,1] [protocols=range,sticky] [instance=i] [rebalance=30s] [session=10s]
//	csync GROUP member=a-1 generation=1 [instance=i] [assign=a-1=x:0,1|b-2=x:2,3]
func init() {
	commands["cjoin"] = (*rig).classicJoin
	commands["csync"] = (*rig).classicSync
}

func (r *rig) classicJoin(c script.Command) string {
	s := &protocol.ConsumerProtocolSubscription{Topics: strings.Split(c.Options["topics"], ",")}
	for _, tp := range parseOwned(c.Options["owned"]) {
		s.OwnedPartitions = append(s.OwnedPartitions,
			protocol.ConsumerProtocolSubscriptionTopicPartition{
				Topic:      topicName(tp.TopicId),
				Partitions: tp.Partitions,
			})
	}
	e := protocol.NewEncoder()
	e.Int16(1)
	s.Encode(e, 1)
	rq := &protocol.JoinGroupRequest{
		GroupId: c.Arg(0), MemberId: r.id(c.Options["member"]), GroupInstanceId: c.Null("instance"),
		ProtocolType:       "consumer",
		SessionTimeoutMs:   millis(c, "session", 10*time.Second),
		RebalanceTimeoutMs: millis(c, "rebalance", 30*time.Second),
	}
	names := c.Options["protocols"]
	if names == "" {
		names = "range"
	}
	for name := range strings.SplitSeq(names, ",") {
		rq.Protocols = append(rq.Protocols, protocol.JoinGroupRequestProtocol{
			Name:     name,
			Metadata: append([]byte(nil), e.Bytes()...),
		})
	}
	cl := Client{ID: c.Options["client"], Host: "/127.0.0.1", Version: 9}
	return r.async(func() string {
		return printJoin(cl.ID, r.c.JoinGroup(context.Background(), cl, rq))
	})
}

func (r *rig) classicSync(c script.Command) string {
	rq := &protocol.SyncGroupRequest{
		GroupId: c.Arg(0), MemberId: r.id(c.Options["member"]),
		GenerationId: int32(c.Int("generation", 0)), GroupInstanceId: c.Null("instance"),
	}
	for w := range strings.SplitSeq(c.Options["assign"], "|") {
		member, partitions, ok := strings.Cut(w, "=")
		if !ok {
			continue
		}
		a := make(assignment)
		for _, tp := range parseOwned(partitions) {
			a[tp.TopicId] = tp.Partitions
		}
		b, err := classicAssignment(a, []byte{0, 1}, r.store.Image())
		if err != nil {
			r.t.Fatal(err)
		}
		rq.Assignments = append(rq.Assignments,
			protocol.SyncGroupRequestAssignment{MemberId: r.id(member), Assignment: b})
	}
	return r.async(func() string {
		resp := r.c.SyncGroup(context.Background(), rq)
		out := fmt.Sprintf("%s: sync %s", c.Options["member"], codeName(resp.ErrorCode))
		a, err := readClassicAssignment(resp.Assignment)
		if err != nil {
			return out + " " + err.Error()
		}
		have := make(assignment)
		for _, tp := range a.AssignedPartitions {
			have[topicID(tp.Topic)] = tp.Partitions
		}
		return out + " " + printAssignment(have)
	})
}
