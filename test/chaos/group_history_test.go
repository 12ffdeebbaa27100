package chaos

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// groupScenario writes the events of a made-up history.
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

func (s *groupScenario) answer(rq *GroupEvent, x *GroupEvent) {
	x.Of, x.What = rq, rq.What
	if x.Member == "" {
		x.Member = rq.Member
	}
	s.add(x)
}

// join is a classic member that is in a generation with what it was assigned.
func (s *groupScenario) join(member string, generation int32, partitions ...int32) {
	s.answer(s.add(&GroupEvent{What: JoinGroup, Member: member}), &GroupEvent{Epoch: generation})
	s.answer(s.add(&GroupEvent{What: SyncGroup, Member: member, Epoch: generation}), &GroupEvent{
		Epoch: generation,
		Told:  true, Partitions: partitions,
	})
	s.add(&GroupEvent{What: Assigned, Member: member, Epoch: generation, Partitions: partitions})
}

func (s *groupScenario) revoke(member string, partitions ...int32) {
	s.add(&GroupEvent{What: Revoked, Member: member, Partitions: partitions})
}

// beat is a consumer group's heartbeat: what the member says it has, nil for as before, and what it
// is given, likewise.
func (s *groupScenario) beat(member string, sent, got int32, has, is []int32) {
	rq := s.add(&GroupEvent{
		What: ConsumerGroupHeartbeat, Member: member, Epoch: sent,
		Told: has != nil, Partitions: has,
	})
	s.answer(rq, &GroupEvent{Epoch: got, Told: is != nil, Partitions: is})
}

// commit is one of a partition, with its answer.
func (s *groupScenario) commit(member string, epoch, partition int32, offset int64) {
	s.committed(s.commits(member, epoch, partition, offset))
}

func (s *groupScenario) commits(member string, epoch, partition int32, offset int64) *GroupEvent {
	return s.add(&GroupEvent{
		What: OffsetCommit, Member: member, Epoch: epoch,
		Offsets: map[int32]int64{partition: offset},
	})
}

func (s *groupScenario) committed(rq *GroupEvent) { s.answer(rq, &GroupEvent{Offsets: rq.Offsets}) }

func (s *groupScenario) read(partition int32, offset int64) {
	s.answer(s.add(&GroupEvent{What: OffsetFetch}),
		&GroupEvent{Offsets: map[int32]int64{partition: offset}})
}

func (s *groupScenario) groupEpoch(epoch int32) {
	s.answer(s.add(&GroupEvent{What: ConsumerGroupDescribe}), &GroupEvent{Epoch: epoch})
}

// some is a list that is told and may be empty.
func some(partitions ...int32) []int32 {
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
	s.beat("a", 0, 1, some(), some(0, 1, 2, 3))
	s.beat("b", 0, 2, some(), some())
	s.beat("a", 1, 1, some(0, 1, 2, 3), some(0, 1))
	s.beat("a", 1, 2, some(0, 1), some(0, 1))
	s.beat("b", 2, 2, nil, some(2, 3))
	s.commit("a", 2, 0, 10)
	s.commit("b", 2, 2, 20)
	s.groupEpoch(2)
}

// groupCases are ends of traces and what is to be found in them, nothing when they are right.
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
	{"a partition is taken before it is given up", classicStart, TwoOwners, func(s *groupScenario) {
		s.join("c", 2, 1)
	}},
	{"a partition is taken after it was given up", classicStart, "", func(s *groupScenario) {
		s.revoke("a", 0, 1)
		s.join("a", 2, 0)
		s.join("c", 2, 1)
	}},
	{
		"a partition is taken from a member that is out of touch", classicStart,
		"", func(s *groupScenario) {
			s.wait(testSession)
			s.join("c", 2, 0, 1)
		},
	},
	{
		"a generation is given a second time after a restart", classicStart, EpochFell,
		func(s *groupScenario) {
			s.revoke("a", 0, 1)
			s.join("a", 3, 0, 1)
			s.revoke("b", 2, 3)
			s.join("b", 2, 2, 3)
		},
	},
	{
		"a commit of a generation that is over is taken", classicStart, StaleCommit,
		func(s *groupScenario) {
			s.revoke("a", 0, 1)
			s.join("a", 2, 0, 1)
			s.commit("b", 1, 2, 21)
		},
	},
	{"a commit of a generation that is over is refused", classicStart, "", func(s *groupScenario) {
		s.revoke("a", 0, 1)
		s.join("a", 2, 0, 1)
		s.answer(s.commits("b", 1, 2, 21), &GroupEvent{Code: 22})
	}},
	{"a commit was under way when the generation ended", classicStart, "", func(s *groupScenario) {
		rq := s.commits("b", 1, 2, 21)
		s.revoke("a", 0, 1)
		s.join("a", 2, 0, 1)
		s.committed(rq)
	}},
	{"a committed offset went back by a commit", classicStart, OffsetFell, func(s *groupScenario) {
		s.commit("a", 1, 0, 9)
	}},
	{
		"a committed offset is read lower after a restart", classicStart, OffsetFell,
		func(s *groupScenario) {
			s.read(0, 9)
		},
	},
	{
		"a committed offset is gone after a restart", classicStart, OffsetFell,
		func(s *groupScenario) {
			s.read(0, -1)
		},
	},
	{"a commit that nobody answered is read", classicStart, "", func(s *groupScenario) {
		s.commits("a", 1, 0, 15)
		s.read(0, 15)
		s.read(0, 15)
	}},
	{
		"a commit that nobody answered is read, and then no longer", classicStart, OffsetFell,
		func(s *groupScenario) {
			s.commits("a", 1, 0, 15)
			s.read(0, 15)
			s.read(0, 10)
		},
	},
	{"a read overtakes a commit", classicStart, "", func(s *groupScenario) {
		rq := s.add(&GroupEvent{What: OffsetFetch})
		s.commit("a", 1, 0, 15)
		s.answer(rq, &GroupEvent{Offsets: map[int32]int64{0: 10}})
	}},
	{
		"a partition is given before it is given up", consumerStart, TwoOwners,
		func(s *groupScenario) {
			s.beat("c", 0, 3, some(), some(1))
		},
	},
	{
		"a partition is given when its member was asked for it and has not answered", consumerStart,
		TwoOwners, func(s *groupScenario) {
			s.beat("a", 2, 2, nil, some(0))
			s.beat("c", 0, 3, some(), some(1))
		},
	},
	{"a partition is given after it was given up", consumerStart, "", func(s *groupScenario) {
		s.beat("a", 2, 2, nil, some(0))
		s.beat("a", 2, 3, some(0), some(0))
		s.beat("c", 0, 3, some(), some(1))
	}},
	{"a partition is given after its member left", consumerStart, "", func(s *groupScenario) {
		s.beat("a", -1, -1, nil, nil)
		s.beat("c", 0, 3, some(), some(0, 1))
	}},
	{
		"a partition is given when its member's session is over", consumerStart,
		"", func(s *groupScenario) {
			s.wait(testSession)
			s.beat("c", 0, 3, some(), some(0, 1))
		},
	},
	{
		"a partition is given when its member took too long to give it up", consumerStart,
		"", func(s *groupScenario) {
			s.beat("a", 2, 2, nil, some(0))
			for range 3 {
				s.wait(testRebalance / 3)
				s.beat("a", 2, 2, nil, nil)
			}
			s.beat("c", 0, 3, some(), some(1))
		},
	},
	{"a partition is given after its member was fenced", consumerStart, "", func(s *groupScenario) {
		s.answer(s.add(&GroupEvent{What: ConsumerGroupHeartbeat, Member: "a", Epoch: 2}),
			&GroupEvent{Code: 110})
		s.beat("c", 0, 3, some(), some(0, 1))
	}},
	{"a member's epoch falls", consumerStart, EpochFell, func(s *groupScenario) {
		s.beat("a", 2, 1, nil, nil)
	}},
	{"a group's epoch falls", consumerStart, EpochFell, func(s *groupScenario) { s.groupEpoch(1) }},
	{
		"a commit of a member that lost the partition is taken", consumerStart, StaleCommit,
		func(s *groupScenario) {
			s.wait(testSession)
			s.beat("c", 0, 3, some(), some(0, 1))
			s.commit("a", 2, 0, 12)
		},
	},
	{"a commit went back", consumerStart, OffsetFell, func(s *groupScenario) {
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
					t.Fatalf("the start is right: %v", g.found)
				}
			}
			found := g.Problems()
			switch {
			case c.kind == "" && len(found) > 0:
				t.Errorf("it is right: %v", found)
			case c.kind != "" && !slices.ContainsFunc(found, func(p Violation) bool {
				return p.Kind == c.kind
			}):
				t.Errorf("%s is not found: %v", c.kind, found)
			}
		})
	}
}

// TestDescriptionsAreChecked gives views of a coordinator that can't be.
func TestDescriptionsAreChecked(t *testing.T) {
	for seed := range uint64(60) {
		rnd := rand.New(rand.NewPCG(seed, 10))
		good := []GroupMemberView{{"a", 4, []int32{0, 1}}, {"b", 5, []int32{2, 3}}, {"c", 5, nil}}
		judged := func(members []GroupMemberView) []Violation {
			g := NewGroupHistory(testSession, testRebalance)
			g.Add(&GroupEvent{Group: "g", What: ConsumerGroupDescribe})
			g.Described("g", 5, members)
			return g.Problems()
		}
		if p := judged(good); len(p) > 0 {
			t.Fatalf("it is right: %v", p)
		}
		twice := slices.Clone(good)
		twice[2].Partitions = []int32{rnd.Int32N(4)}
		if p := judged(twice); len(p) != 1 || p[0].Kind != TwoOwners {
			t.Errorf("seed %d: two owners: %v", seed, p)
		}
		ahead := slices.Clone(good)
		ahead[rnd.IntN(3)].Epoch = 6
		if p := judged(ahead); len(p) != 1 || p[0].Kind != MalformedView {
			t.Errorf("seed %d: an epoch ahead of the group's: %v", seed, p)
		}
	}
}

// TestConvergenceIsChecked tells groups at rest from others.
func TestConvergenceIsChecked(t *testing.T) {
	all := []int32{0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11}
	for _, c := range []struct {
		name string
		v    GroupView
		rest bool
	}{
		{
			"at rest",
			GroupView{"Stable", 3, []GroupMemberView{{"a", 3, all[:6]}, {"b", 3, all[6:]}}},
			true,
		},
		{"a classic group at rest", GroupView{"Stable", -1, []GroupMemberView{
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
		if why := c.v.Restless(2, groupPartitions); (why == "") != c.rest {
			t.Errorf("%s: %q", c.name, why)
		}
	}
}
