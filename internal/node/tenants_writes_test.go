package node

import (
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/tenant"
	"github.com/travisjeffery/jocko/internal/vfs"
	"github.com/travisjeffery/jocko/test/tier"
)

// floodCommits repeats a commit of 200 kB for the given time, with a client's backoff. It returns the bytes of metadata
// that were accepted, and how long the slowest response took.
func floodCommits(t *testing.T, c *saslConn, topic protocol.UUID, d time.Duration) (accepted int, slowest time.Duration) {
	const partitions, metadata = 50, 4000
	request := &protocol.OffsetCommitRequest{
		GroupId: "flood", GenerationIdOrMemberEpoch: -1, Topics: []protocol.OffsetCommitRequestTopic{{TopicId: topic}},
	}
	for range partitions {
		request.Topics[0].Partitions = append(request.Topics[0].Partitions,
			protocol.OffsetCommitRequestPartition{CommittedMetadata: new(strings.Repeat("x", metadata))})
	}
	for end := time.Now().Add(d); time.Now().Before(end) && accepted < 32<<20; {
		begin := time.Now()
		switch got := commitError(call[*protocol.OffsetCommitResponse](c, request)); got {
		case 0:
			accepted += partitions * metadata
			slowest = max(slowest, time.Since(begin))
		case protocol.ErrCoordinatorNotAvailable:
			time.Sleep(10 * time.Second)
		default:
			t.Fatal(got)
		}
	}
	return accepted, slowest
}

func TestTenantCannotFillDiskWithCommits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const capacity = 16 << 20
		n, admin := runTenants(t, config.Map{"log.dir.capacity.bytes": strconv.Itoa(capacity)})
		call[*protocol.CreateAclsResponse](admin, grantAll("User:carol"))
		bob, carol := n.dialAs(t, "bob"), n.dialAs(t, "carol")
		accepted, slowest := floodCommits(t, bob, n.Image().Topic("t").ID, 5*time.Minute)
		if accepted < capacity/10 || accepted > capacity/5 || slowest != 3*time.Second {
			t.Errorf("in five minutes, %d KiB were accepted with delays of up to %v", accepted>>10, slowest)
		}
		if n.tenants.Stats().Rejected[tenant.CoordinatorWrites] == 0 {
			t.Error("no rejection was counted")
		}
		floodCommits(t, bob, n.Image().Topic("t").ID, time.Second)
		begin := time.Now()
		call[*protocol.OffsetFetchResponse](bob, &protocol.OffsetFetchRequest{
			Groups: []protocol.OffsetFetchRequestGroup{{GroupId: "flood", MemberEpoch: -1}},
		})
		got := commitError(call[*protocol.OffsetCommitResponse](carol, newCommit(n, "carol", "", 1)))
		if got != 0 || time.Since(begin) > time.Second {
			t.Errorf("the tenant's read and another tenant's commit took %v, and the commit got %v", time.Since(begin), got)
		}
		time.Sleep(time.Minute)
		if got := commitError(call[*protocol.OffsetCommitResponse](bob, newCommit(n, "flood", "", 1))); got != 0 {
			t.Errorf("a later commit: got %v", got)
		}
	})
}

func TestCommitThatWouldTakeMuchOfTheDiskIsRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _ := runTenants(t, config.Map{"log.dir.capacity.bytes": strconv.Itoa(16 << 20)})
		request := newCommit(n, "g", strings.Repeat("x", 4000), 1000)
		got := commitError(call[*protocol.OffsetCommitResponse](n.dialAs(t, "bob"), request))
		if got != protocol.ErrCoordinatorNotAvailable {
			t.Errorf("got %v", got)
		}
	})
}

func TestThousandConsumersAreNotDelayed(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		n, _ := runTenants(t, config.Map{"log.dir.capacity.bytes": strconv.Itoa(512 << 20)})
		bob, request := n.dialAs(t, "bob"), newCommit(n, "an-ordinary-group", "", 1)
		for second := range 60 {
			begin := time.Now()
			for range 1000 {
				if got := commitError(call[*protocol.OffsetCommitResponse](bob, request)); got != 0 {
					t.Fatalf("in second %d: got %v", second, got)
				}
			}
			if took := time.Since(begin); took > 0 {
				t.Fatalf("in second %d, the commits were delayed by %v", second, took)
			}
			time.Sleep(time.Second)
		}
	})
}

// anonymousTenant makes the clients of a testCluster a tenant.
func anonymousTenant() config.Map {
	return config.Map{
		"authorizer.class.name":          "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"allow.everyone.if.no.acl.found": "true", "offsets.topic.num.partitions": "1",
	}
}

func (s *testCluster) dial(i int) *saslConn {
	c, err := s.nodes[i].dial(s.Context(), "tcp", s.nodes[i].Addr())
	if err != nil {
		s.Fatal(err)
	}
	s.Cleanup(func() { c.Close() })
	return &saslConn{c, s}
}

// findGroupCoordinator returns the index of the node that leads the only partition of the offsets topic.
func (s *testCluster) findGroupCoordinator() int {
	call[*protocol.FindCoordinatorResponse](s.dial(0), &protocol.FindCoordinatorRequest{CoordinatorKeys: []string{"g"}})
	time.Sleep(time.Second)
	return s.indexOf(s.partition(0, "__consumer_offsets", 0).Leader)
}

func TestWriteRateFollowsFullestReplica(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		const capacity = 16 << 20
		s := runCluster(t, 3, anonymousTenant())
		createTopicAs(s.dial(0), "t")
		leader := s.findGroupCoordinator()
		follower := (leader + 1) % 3
		s.kill(follower, vfs.Written, 1)
		s.conf["log.dir.capacity.bytes"] = strconv.Itoa(capacity)
		s.start(follower)
		s.ready(follower)
		time.Sleep(30 * time.Second) // it rejoins the ISR
		c, topic := s.dial(leader), s.nodes[leader].Image().Topic("t").ID
		call[*protocol.OffsetCommitResponse](c, &protocol.OffsetCommitRequest{ // makes the leader poll its followers
			GroupId: "g", GenerationIdOrMemberEpoch: -1,
			Topics: []protocol.OffsetCommitRequestTopic{{TopicId: topic, Partitions: make([]protocol.OffsetCommitRequestPartition, 1)}},
		})
		synctest.Wait()
		if accepted, _ := floodCommits(t, c, topic, 2*time.Minute); accepted == 0 || accepted > capacity/20 {
			t.Errorf("in two minutes, %d KiB were accepted", accepted>>10)
		}
	})
}
