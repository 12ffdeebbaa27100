package chaos

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// groupScenario builds a synthetic group history.
type groupScenario struct {
	steps []*GroupEvent
	at    time.Duration
}

const (
	testSession   = 3 * time.Second
	testRebalance = 6 * time.Second
)

// wait lets time pass.
func (s *groupScenario) wait(d time.Duration) { s.at += d }

func (s *groupScenario) add(x *GroupEvent) *GroupEvent {
	s.at += 10 * time.Millisecond
	x.At, x.Group = s.at, "g"
	s.steps = append(s.steps, x)
	return x
}

func (s *groupScenario) respond(rq *GroupEvent, x *GroupEvent) {
	x.Request, x.Kind = rq, rq.Kind
	if x.Member == "" {
		x.Member = rq.Member
	}
	s.add(x)
}

// join adds a classic member to a generation with the given assignment.
func (s *groupScenario) join(member string, generation int32, partitions ...int32) {
	s.respond(s.add(&GroupEvent{Kind: JoinGroup, Member: member}), &GroupEvent{Epoch: generation})
	s.respond(s.add(&GroupEvent{Kind: SyncGroup, Member: member, Epoch: generation}), &GroupEvent{
		Epoch:         generation,
		HasPartitions: true, Partitions: partitions,
	})
	s.add(&GroupEvent{Kind: Assigned, Member: member, Epoch: generation, Partitions: partitions})
}

func (s *groupScenario) revoke(member string, partitions ...int32) {
	s.add(&GroupEvent{Kind: Revoked, Member: member, Partitions: partitions})
}

// heartbeat adds a ConsumerGroupHeartbeat exchange. A nil owned or assigned list means unchanged.
func (s *groupScenario) heartbeat(member string, sent, got int32, owned, assigned []int32) {
	rq := s.add(&GroupEvent{
		Kind: ConsumerGroupHeartbeat, Member: member, Epoch: sent,
		HasPartitions: owned != nil, Partitions: owned,
	})
	s.respond(rq, &GroupEvent{Epoch: got, HasPartitions: assigned != nil, Partitions: assigned})
}

// commit adds a successful offset commit for one partition.
func (s *groupScenario) commit(member string, epoch, partition int32, offset int64) {
	s.ackCommit(s.sendCommit(member, epoch, partition, offset))
}

func (s *groupScenario) sendCommit(member string, epoch, partition int32, offset int64) *GroupEvent {
	return s.add(&GroupEvent{
		Kind: OffsetCommit, Member: member, Epoch: epoch,
		Offsets: map[int32]int64{partition: offset},
	})
}

func (s *groupScenario) ackCommit(rq *GroupEvent) { s.respond(rq, &GroupEvent{Offsets: rq.Offsets}) }

func (s *groupScenario) read(partition int32, offset int64) {
	s.respond(s.add(&GroupEvent{Kind: OffsetFetch}),
		&GroupEvent{Offsets: map[int32]int64{partition: offset}})
}

func (s *groupScenario) groupEpoch(epoch int32) {
	s.respond(s.add(&GroupEvent{Kind: ConsumerGroupDescribe}), &GroupEvent{Epoch: epoch})
}

// partitionList returns a non-nil, possibly empty list.
func partitionList(partitions ...int32) []int32 {
	if partitions == nil {
		return []int32{}
	}
	return partitions
}

// classicStart and consumerStart are two members with two partitions each, and some commits.
func classicStart(s *groupScenario) {
	s.join("a", 1, 0, 1)
	s.join("b", 1, 2, 3)
	s.commit("a", 1, 0, 10)
	s.commit("b", 1, 2, 20)
	s.read(0, 10)
}

func consumerStart(s *groupScenario) {
	s.heartbeat("a", 0, 1, partitionList(), partitionList(0, 1, 2, 3))
	s.heartbeat("b", 0, 2, partitionList(), partitionList())
	s.heartbeat("a", 1, 1, partitionList(0, 1, 2, 3), partitionList(0, 1))
	s.heartbeat("a", 1, 2, partitionList(0, 1), partitionList(0, 1))
	s.heartbeat("b", 2, 2, nil, partitionList(2, 3))
	s.commit("a", 2, 0, 10)
	s.commit("b", 2, 2, 20)
	s.groupEpoch(2)
}

// groupCases lists history endings and the anomaly each must produce, if any.
var groupCases = []struct {
	name  string
	start func(*groupScenario)
	kind  Anomaly
	end   func(*groupScenario)
}{
	{
		"two members of a generation are assigned a partition", classicStart, TwoOwners,
		func(s *groupScenario) {
			s.join("c", 2, 0, 1)
			s.join("b", 2, 1, 2)
		},
	},
	{"a partition is acquired before it is revoked", classicStart, TwoOwners, func(s *groupScenario) {
		s.join("c", 2, 1)
	}},
	{"a partition is acquired after it was revoked", classicStart, "", func(s *groupScenario) {
		s.revoke("a", 0, 1)
		s.join("a", 2, 0)
		s.join("c", 2, 1)
	}},
	{
		"a partition is acquired from an unreachable member", classicStart,
		"", func(s *groupScenario) {
			s.wait(testSession)
			s.join("c", 2, 0, 1)
		},
	},
	{
		"a generation is reused after a restart", classicStart, EpochRegressed,
		func(s *groupScenario) {
			s.revoke("a", 0, 1)
			s.join("a", 3, 0, 1)
			s.revoke("b", 2, 3)
			s.join("b", 2, 2, 3)
		},
	},
	{
		"a commit from an old generation is accepted", classicStart, StaleCommit,
		func(s *groupScenario) {
			s.revoke("a", 0, 1)
			s.join("a", 2, 0, 1)
			s.commit("b", 1, 2, 21)
		},
	},
	{"a commit from an old generation is rejected", classicStart, "", func(s *groupScenario) {
		s.revoke("a", 0, 1)
		s.join("a", 2, 0, 1)
		s.respond(s.sendCommit("b", 1, 2, 21), &GroupEvent{Code: 22})
	}},
	{"a commit was in flight when the generation ended", classicStart, "", func(s *groupScenario) {
		rq := s.sendCommit("b", 1, 2, 21)
		s.revoke("a", 0, 1)
		s.join("a", 2, 0, 1)
		s.ackCommit(rq)
	}},
	{"a commit rewinds a committed offset", classicStart, OffsetRegressed, func(s *groupScenario) {
		s.commit("a", 1, 0, 9)
	}},
	{
		"a committed offset regresses after a restart", classicStart, OffsetRegressed,
		func(s *groupScenario) {
			s.read(0, 9)
		},
	},
	{
		"a committed offset is lost after a restart", classicStart, OffsetRegressed,
		func(s *groupScenario) {
			s.read(0, -1)
		},
	},
	{"an unacknowledged commit is read", classicStart, "", func(s *groupScenario) {
		s.sendCommit("a", 1, 0, 15)
		s.read(0, 15)
		s.read(0, 15)
	}},
	{
		"an unacknowledged commit is read and then disappears", classicStart, OffsetRegressed,
		func(s *groupScenario) {
			s.sendCommit("a", 1, 0, 15)
			s.read(0, 15)
			s.read(0, 10)
		},
	},
	{"a read overtakes a commit", classicStart, "", func(s *groupScenario) {
		rq := s.add(&GroupEvent{Kind: OffsetFetch})
		s.commit("a", 1, 0, 15)
		s.respond(rq, &GroupEvent{Offsets: map[int32]int64{0: 10}})
	}},
	{
		"a partition is assigned before it is revoked", consumerStart, TwoOwners,
		func(s *groupScenario) {
			s.heartbeat("c", 0, 3, partitionList(), partitionList(1))
		},
	},
	{
		"a partition is reassigned while its revocation is pending", consumerStart,
		TwoOwners, func(s *groupScenario) {
			s.heartbeat("a", 2, 2, nil, partitionList(0))
			s.heartbeat("c", 0, 3, partitionList(), partitionList(1))
		},
	},
	{"a partition is assigned after it was revoked", consumerStart, "", func(s *groupScenario) {
		s.heartbeat("a", 2, 2, nil, partitionList(0))
		s.heartbeat("a", 2, 3, partitionList(0), partitionList(0))
		s.heartbeat("c", 0, 3, partitionList(), partitionList(1))
	}},
	{"a partition is assigned after its member left", consumerStart, "", func(s *groupScenario) {
		s.heartbeat("a", -1, -1, nil, nil)
		s.heartbeat("c", 0, 3, partitionList(), partitionList(0, 1))
	}},
	{
		"a partition is assigned after its member's session expired", consumerStart,
		"", func(s *groupScenario) {
			s.wait(testSession)
			s.heartbeat("c", 0, 3, partitionList(), partitionList(0, 1))
		},
	},
	{
		"a partition is assigned after its member's rebalance timeout", consumerStart,
		"", func(s *groupScenario) {
			s.heartbeat("a", 2, 2, nil, partitionList(0))
			for range 3 {
				s.wait(testRebalance / 3)
				s.heartbeat("a", 2, 2, nil, nil)
			}
			s.heartbeat("c", 0, 3, partitionList(), partitionList(1))
		},
	},
	{"a partition is assigned after its member was fenced", consumerStart, "", func(s *groupScenario) {
		s.respond(s.add(&GroupEvent{Kind: ConsumerGroupHeartbeat, Member: "a", Epoch: 2}),
			&GroupEvent{Code: 110})
		s.heartbeat("c", 0, 3, partitionList(), partitionList(0, 1))
	}},
	{"a member receives its assignment after its session expired", consumerStart, "", func(s *groupScenario) {
		delayed := s.add(&GroupEvent{Kind: ConsumerGroupHeartbeat, Member: "a", Epoch: 2})
		s.wait(testSession)
		s.heartbeat("c", 0, 4, partitionList(), partitionList(0, 1, 2, 3))
		s.add(&GroupEvent{Kind: Assigned, Member: "c", Epoch: 4, Partitions: partitionList(0, 1, 2, 3)})
		s.respond(delayed, &GroupEvent{Epoch: 3, HasPartitions: true, Partitions: partitionList(0, 1, 2)})
		s.add(&GroupEvent{Kind: Assigned, Member: "a", Epoch: 3, Partitions: partitionList(2)})
		s.commit("c", 4, 2, 21)
	}},
	{"two members with sessions take a partition", consumerStart, TwoOwners, func(s *groupScenario) {
		s.add(&GroupEvent{Kind: Assigned, Member: "b", Epoch: 2, Partitions: partitionList(2)})
		s.add(&GroupEvent{Kind: Assigned, Member: "a", Epoch: 2, Partitions: partitionList(2)})
	}},
	{"a member epoch decreases", consumerStart, EpochRegressed, func(s *groupScenario) {
		s.heartbeat("a", 2, 1, nil, nil)
	}},
	{"a group epoch decreases", consumerStart, EpochRegressed, func(s *groupScenario) { s.groupEpoch(1) }},
	{
		"a commit from a member that lost the partition is accepted", consumerStart, StaleCommit,
		func(s *groupScenario) {
			s.wait(testSession)
			s.heartbeat("c", 0, 3, partitionList(), partitionList(0, 1))
			s.commit("a", 2, 0, 12)
		},
	},
	{"a committed offset regresses", consumerStart, OffsetRegressed, func(s *groupScenario) {
		s.commit("b", 2, 2, 19)
	}},
}

func TestGroupHistoryFindsFaults(t *testing.T) {
	for _, c := range groupCases {
		t.Run(c.name, func(t *testing.T) {
			var s groupScenario
			c.start(&s)
			begin := len(s.steps)
			c.end(&s)
			g := NewGroupHistory(testSession, testRebalance)
			for i, x := range s.steps {
				g.Add(x)
				if i < begin && len(g.found) > 0 {
					t.Fatalf("violations in the valid prefix: %v", g.found)
				}
			}
			found := g.Problems()
			switch {
			case c.kind == "" && len(found) > 0:
				t.Errorf("violations in a valid history: %v", found)
			case c.kind != "" && !slices.ContainsFunc(found, func(p Violation) bool {
				return p.Kind == c.kind
			}):
				t.Errorf("violation %s was not detected, got %v", c.kind, found)
			}
		})
	}
}

// TestDescriptionsAreChecked passes impossible group descriptions to the checker.
func TestDescriptionsAreChecked(t *testing.T) {
	for seed := range uint64(60) {
		rnd := rand.New(rand.NewPCG(seed, 10))
		good := []GroupMemberView{{"a", 4, []int32{0, 1}}, {"b", 5, []int32{2, 3}}, {"c", 5, nil}}
		check := func(members []GroupMemberView) []Violation {
			g := NewGroupHistory(testSession, testRebalance)
			g.Add(&GroupEvent{Group: "g", Kind: ConsumerGroupDescribe})
			g.CheckDescription("g", 5, members)
			return g.Problems()
		}
		if p := check(good); len(p) > 0 {
			t.Fatalf("violations in a valid description: %v", p)
		}
		twice := slices.Clone(good)
		twice[2].Partitions = []int32{rnd.Int32N(4)}
		if p := check(twice); len(p) != 1 || p[0].Kind != TwoOwners {
			t.Errorf("seed %d: got %v, want one TwoOwners violation", seed, p)
		}
		ahead := slices.Clone(good)
		ahead[rnd.IntN(3)].Epoch = 6
		if p := check(ahead); len(p) != 1 || p[0].Kind != MalformedView {
			t.Errorf("seed %d: member epoch ahead of the group epoch: got %v, want one MalformedView violation", seed, p)
		}
	}
}

// TestConvergenceIsChecked distinguishes converged groups from others.
func TestConvergenceIsChecked(t *testing.T) {
	all := []int32{0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11}
	for _, c := range []struct {
		name   string
		v      GroupView
		stable bool
	}{
		{
			"converged",
			GroupView{"Stable", 3, []GroupMemberView{{"a", 3, all[:6]}, {"b", 3, all[6:]}}},
			true,
		},
		{"converged classic group", GroupView{"Stable", -1, []GroupMemberView{
			{"a", 0, all[:5]},
			{"b", 0, all[5:]},
		}}, true},
		{"not stable", GroupView{"Reconciling", 3, []GroupMemberView{
			{"a", 3, all[:6]},
			{"b", 3, all[6:]},
		}}, false},
		{"a member is missing", GroupView{"Stable", 3, []GroupMemberView{{"a", 3, all}}}, false},
		{"a partition is missing", GroupView{"Stable", 3, []GroupMemberView{
			{"a", 3, all[:6]},
			{"b", 3, all[7:]},
		}}, false},
		{"a partition has two members", GroupView{"Stable", -1, []GroupMemberView{
			{"a", 3, all[:7]},
			{"b", 3, all[6:]},
		}}, false},
		{"a member is behind", GroupView{"Stable", 3, []GroupMemberView{
			{"a", 2, all[:6]},
			{"b", 3, all[6:]},
		}}, false},
	} {
		if reason := c.v.UnstableReason(2, groupPartitions); (reason == "") != c.stable {
			t.Errorf("%s: %q", c.name, reason)
		}
	}
}
