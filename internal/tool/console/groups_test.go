package console

import (
	"encoding/binary"
	"fmt"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/test/tier"
)

// startGroupsFixture returns a console with minMemory, and the group "victim" with a lag of 2.
func startGroupsFixture(t *testing.T, partitions int) *recordsFixture {
	f := startRecordsFixture(t, partitions, Options{Memory: minMemory})
	f.produce(textRecord(0, "a"), textRecord(0, "b"))
	f.commit("victim", 1, "")
	return f
}

// commit commits offset 0 in the first partitions of the topic.
func (f *recordsFixture) commit(group string, partitions int32, metadata string) {
	var offsets kadm.Offsets
	for p := range partitions {
		offsets.Add(kadm.Offset{Topic: "t", Partition: p, LeaderEpoch: -1, Metadata: metadata})
	}
	f.check(kadm.NewClient(f.producer).CommitAllOffsets(f.t.Context(), group, offsets))
}

// leadGroup creates a classic group whose only member has the given subscription and assignment.
func (f *recordsFixture) leadGroup(group string, subscription, assignment []byte) {
	join := kmsg.NewPtrJoinGroupRequest()
	join.Group = group
	join.InstanceID = new("static") // which needs no second attempt with a member ID
	join.SessionTimeoutMillis = 1_000_000
	join.RebalanceTimeoutMillis = 1000
	join.ProtocolType = "consumer"
	join.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription}}
	joined, err := join.RequestWith(f.t.Context(), f.producer)
	f.check(err)
	f.check(kerr.ErrorForCode(joined.ErrorCode))
	assign := &kmsg.SyncGroupRequest{
		Group: group, Generation: joined.Generation, MemberID: joined.MemberID, InstanceID: join.InstanceID,
		ProtocolType: joined.ProtocolType, Protocol: joined.Protocol,
		GroupAssignment: []kmsg.SyncGroupRequestGroupAssignment{{MemberID: joined.MemberID, MemberAssignment: assignment}},
	}
	synced, err := assign.RequestWith(f.t.Context(), f.producer)
	f.check(err)
	f.check(kerr.ErrorForCode(synced.ErrorCode))
}

// encodeAssignment assigns the first partitions of each topic.
func encodeAssignment(partitions int32, topics ...string) []byte {
	var assignment kmsg.ConsumerMemberAssignment
	for _, topic := range topics {
		assigned := kmsg.ConsumerMemberAssignmentTopic{Topic: topic}
		for p := range partitions {
			assigned.Partitions = append(assigned.Partitions, p)
		}
		assignment.Topics = append(assignment.Topics, assigned)
	}
	return assignment.AppendTo(nil)
}

// getWithinMemory sends a request that must allocate at most maxCallAllocation.
func (f *recordsFixture) getWithinMemory(path string) (w *httptest.ResponseRecorder) {
	f.t.Helper()
	allocated := measureAllocation(func() { w = send(f.console, "GET /api/"+path, "") })
	if allocated > maxCallAllocation {
		f.t.Errorf("%.50s allocated %d MiB", path, allocated>>20)
	}
	return w
}

// checkList requires a complete list with the lag of "victim", in which exactly the given groups are too large.
func (f *recordsFixture) checkList(tooLarge ...string) {
	f.t.Helper()
	list := callAPI[partialResponse[[]groupView]](f.t, f.console, "GET /api/groups", "")
	var failed []string
	for _, v := range list.Result {
		if strings.Contains(v.Error, "too large") && v.Unavailable {
			failed = append(failed, v.Group)
		} else if v.Error != "" {
			f.t.Errorf("%s: %s", v.Group, v.Error)
		}
	}
	var victim groupView
	if len(list.Result) > 0 {
		victim = list.Result[len(list.Result)-1]
	}
	if victim.Lag == nil || *victim.Lag != 2 || !slices.Equal(victim.Topics, []string{"t"}) {
		f.t.Errorf("got %+v", victim)
	}
	if list.Incomplete != nil || !slices.Equal(failed, tooLarge) {
		f.t.Errorf("too large: %v, want %v; incomplete: %v", failed, tooLarge, list.Incomplete)
	}
}

func TestHostileMembersAffectOnlyTheirGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startGroupsFixture(t, 1)
		subscription := (&kmsg.ConsumerMemberMetadata{Topics: []string{"t"}}).AppendTo(nil)
		const elements = 450_000
		longList := append(binary.BigEndian.AppendUint32([]byte{0, 0}, elements), make([]byte, 2*elements)...)
		f.leadGroup("partitions", subscription, encodeAssignment(240_000, "t"))
		f.leadGroup("rows", subscription, encodeAssignment(20_000, "t"))
		f.leadGroup("subscription", longList, nil)
		f.leadGroup("name", subscription, encodeAssignment(1000, strings.Repeat("n", 30_000)))
		f.leadGroup("ordinary", subscription, encodeAssignment(3, "t"))
		f.leadGroup("truncated", subscription[:7], encodeAssignment(3, "t", "u")[:27])

		for _, group := range []string{"partitions", "rows", "subscription", "name"} {
			expect(t, f.getWithinMemory("groups/describe?group="+group), 422, "too large")
		}
		expect(t, f.getWithinMemory("groups/describe?group=ordinary"), 200, `"assignment":[{"topic":"t","partitions":[0,1,2]}]`)
		expect(t, f.getWithinMemory("groups/describe?group=truncated"), 200, `"assignment":[{"topic":"t","partitions":[0,1,2]}]`)
		expect(t, f.getWithinMemory("groups?topic=t"), 200, `"group":"ordinary"`)
		f.checkList("partitions", "subscription")
	})
}

func TestTopicsOfOneGroupDoNotFillTheList(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startGroupsFixture(t, 1)
		var topics []string
		for i := range 25 {
			topics = append(topics, fmt.Sprint(i, strings.Repeat("<", 30_000))) // six times as long in JSON
		}
		f.leadGroup("topics", nil, encodeAssignment(1, topics...))
		f.checkList()
	})
}

// Each task of a streams group has a name that repeats the ID of its subtopology.
func TestStreamsTasksAreCharged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startGroupsFixture(t, 200)
		req := kmsg.NewPtrStreamsGroupHeartbeatRequest()
		req.Group = "streams"
		req.MemberID = "member"
		req.RebalanceTimeoutMillis = 1000
		req.ProcessID = new("process")
		req.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{
			{SubtopologyID: strings.Repeat("s", 30_000), SourceTopics: []string{"t"}},
		}}
		req.ActiveTasks, req.StandbyTasks, req.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
		for range 2 { // the second join follows the initial rebalance delay, and is assigned the tasks
			resp, err := req.RequestWith(t.Context(), f.producer.SeedBrokers()[0])
			f.check(err)
			f.check(kerr.ErrorForCode(resp.ErrorCode))
			time.Sleep(10 * time.Second)
		}
		f.checkList("streams")
	})
}

func TestLargeOffsetsAffectOnlyTheirGroups(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		f := startGroupsFixture(t, 800)
		metadata := strings.Repeat("m", 4096)
		for i := range 4 { // together they exceed the limit on a response
			f.commit(fmt.Sprint("large", i), 250, metadata)
		}
		f.checkList()
		f.commit("oversized", 800, metadata)
		var calls sync.WaitGroup
		for range maxReads { // they share a connection, which each oversized response closes
			calls.Go(func() { f.checkList("oversized") })
		}
		calls.Wait()

		f.post("topics/trim", trimOffsets{[]partitionOffset{{Topic: "t", Offset: 1}}})
		expect(t, send(f.console, "GET /api/doctor", ""), 200, `group \"victim\" is at offset 0`)
	})
}

// The doctor has a line of evidence for each offset, which repeats the group ID. It skips very long IDs, and says so.
func TestDoctorOmitsEvidenceEarly(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		const partitions = 100
		f := startGroupsFixture(t, partitions)
		var trim trimOffsets
		for p := range int32(partitions) {
			f.produce(textRecord(p, "a"), textRecord(p, "b"))
			trim.Offsets = append(trim.Offsets, partitionOffset{Topic: "t", Partition: p, Offset: 1})
		}
		for i := range 6 {
			f.commit(fmt.Sprint(i, strings.Repeat("g", 1000)), partitions, "")
			f.commit(fmt.Sprint(i, strings.Repeat("g", 30_000)), partitions, "")
		}
		f.post("topics/trim", trim)
		report := f.getWithinMemory("doctor")
		expect(t, report, 200, "and 591 more")
		expect(t, report, 200, "bytes are not examined")
	})
}
