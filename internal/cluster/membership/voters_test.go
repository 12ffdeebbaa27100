package membership

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// quorumOf parses the view of the leader, which is the first voter. In "1a 2b- 3b| 4c 5c? 6!", servers 1 to 3 are
// voters and the rest are not. A letter is a rack, - marks a dead server, ? one that has just become healthy, !
// one that is not a cluster member, and x one that is barred from voting.
func quorumOf(t *testing.T, text string) view {
	t.Helper()
	now := time.Unix(1000, 0)
	v := view{
		self: protocol.UUID{1}, now: now, leaderSince: now.Add(-time.Hour),
		healthySince: make(map[protocol.UUID]time.Time),
	}
	var records []metadata.Record
	votes, others, _ := strings.Cut(text, "|")
	for i, list := range []string{votes, others} {
		for _, s := range strings.Fields(list) {
			number := strings.TrimRight(s, "abcdef-?!x")
			id, err := strconv.Atoi(number)
			if err != nil {
				t.Fatal(err)
			}
			m := metadata.QuorumMember{
				ID: metadata.BrokerID(id), Directory: protocol.UUID{byte(id)}, Contact: now, CaughtUp: now,
			}
			v.healthySince[m.Directory] = now.Add(-time.Minute)
			if strings.Contains(s, "?") {
				v.healthySince[m.Directory] = now.Add(-time.Second)
			}
			if strings.Contains(s, "-") {
				m.Contact, m.CaughtUp = now.Add(-time.Minute), now.Add(-time.Minute)
				delete(v.healthySince, m.Directory)
			}
			if !strings.Contains(s, "!") {
				node := metadata.Node{ID: m.ID, Directory: m.Directory, NoVote: strings.Contains(s, "x")}
				records = append(records, node.Record())
			}
			if rack := strings.Trim(s, "0123456789-?!x"); rack != "" {
				records = append(records, &protocol.RegisterBrokerRecord{
					BrokerId: int32(id), BrokerEpoch: int64(id), Rack: &rack,
				})
			}
			if i == 0 {
				v.quorum.Voters = append(v.quorum.Voters, m)
			} else {
				v.quorum.Observers = append(v.quorum.Observers, m)
			}
		}
	}
	var err error
	if v.image, _, err = metadata.Empty().Apply(records); err != nil {
		t.Fatal(err)
	}
	return v
}

func (c change) String() string {
	if c.kind == noChange {
		return "nothing"
	}
	return fmt.Sprint(c.kind, " ", c.member.Directory[0])
}

func TestNextChange(t *testing.T) {
	for _, test := range []struct{ servers, want, name string }{
		{"1", "nothing", "single server"},
		{"1 | 2", "nothing", "two voters would be worse than one"},
		{"1 | 2 3", "promote 2", "three nodes"},
		{"1 2 | 3", "promote 3", "and the last of them"},
		{"1 | 2 3?", "nothing", "an even number for a while"},
		{"1 2 | 3?", "nothing", "a newcomer waits"},
		{"1 2 3 | 4", "nothing", "four nodes have three voters"},
		{"1 2 3 | 4 5", "promote 4", "five have five"},
		{"1 2 3 | 4 5-", "nothing", "but a dead one gets no vote"},
		{"1 2 3 4 5 | 6 7 8 9", "nothing", "five are enough"},
		{"1 2 3- | 4", "promote 4", "a dead voter is replaced"},
		{"1 2 3- 4 |", "demote 3", "and loses its vote then"},
		{"1 2- 4 | 3- 5", "promote 5", "dead observers do not block a replacement"},
		{"1 2- 4 5 | 3-", "demote 2", "nor the demotion that completes it"},
		{"1 2 3- |", "nothing", "no replacement is available"},
		{"1 2- 3- | 4", "nothing", "quorum is lost: no change can be committed"},
		{"1 2- 3- 4 |", "demote 3", "two of three are a majority again"},
		{"1 2- 3- 4- |", "nothing", "too few are healthy to demote any voter"},
		{"1 2 3 4 |", "demote 4", "there is one too many"},
		{"1 2 3 | 4!-", "remove 4", "a server that never came to be a member"},
		{"1 2 3 | 4!", "nothing", "or is about to"},
		{"1 2 3!- | 4", "remove 3", "a disk that was lost, and its vote"},
		{"1 2- 3!- | 4", "nothing", "which needs the others"},
		{"1 2x 3 |", "demote 2", "a barred voter"},
		{"1x 2 3 |", "demote 1", "also if it is the leader"},
		{"1x 2x 3 |", "demote 2", "but the leader is last"},
		{"1 2x 3- |", "nothing", "the others must have a healthy majority"},
		{"1 3 | 2x", "nothing", "it is not promoted again"},
		{"1 2x 3 | 4?", "promote 4", "its successor is promoted first, without waiting"},
		{"1 2x 3 4 | 5", "demote 2", "one successor is enough"},
		{"1 2x 3 | 4- 5x", "demote 2", "no server can succeed it"},
		{"1a 2a 3b | 4c", "promote 4", "a third rack"},
		{"1a 2a 3b 4c |", "demote 2", "instead of two in one"},
		{"1a 2b 3c | 4a 5b- 6c-", "nothing", "racks are balanced"},
		{"1a 2b 3c- | 4a 5b 6c", "promote 6", "the rack of the dead one has no voter"},
		{"1a 2a 3a | 4a 5b 6b", "promote 5", "five voters, and one rack has none"},
	} {
		if got := nextChange(quorumOf(t, test.servers)).String(); got != test.want {
			t.Errorf("%q (%s): %s, want %s", test.servers, test.name, got, test.want)
		}
	}
	v := quorumOf(t, "1 2 3 |")
	joins, _, err := v.image.Apply([]metadata.Record{
		(&metadata.Node{ID: 9, Directory: protocol.UUID{9}, Address: "nine"}).Record(),
	})
	if err != nil {
		t.Fatal(err)
	}
	v.image = joins
	if got := nextChange(v); got != (change{add, Member{protocol.UUID{9}, "nine"}}) {
		t.Errorf("a new member: %v", got)
	}
	v = quorumOf(t, "1 2- 3 | 4")
	v.leaderSince = v.now.Add(-time.Second)
	if got := nextChange(v); got.kind != noChange {
		t.Errorf("new leader without contact history: %v", got)
	}
}

// TestNextChangeConverges applies changes to random quorums until none is due. The changes must terminate and never
// lose a healthy majority.
func TestNextChangeConverges(t *testing.T) {
	for seed := range uint64(3000) {
		r := rand.New(rand.NewPCG(seed, 0))
		n := 1 + r.IntN(9)
		text := "1" + string("abc"[r.IntN(3)])
		votes := 1 + r.IntN(n)
		for i := 2; i <= n; i++ {
			if i == votes+1 {
				text += " |"
			}
			text += fmt.Sprintf(" %d%c%s", i, "abc"[r.IntN(3)], []string{"", "", "", "-"}[r.IntN(4)])
		}
		v := quorumOf(t, text)
		history := text
		for step := 0; ; step++ {
			c := nextChange(v)
			if c.kind == noChange {
				break
			}
			history += ", " + c.String()
			if step == 20 {
				t.Fatalf("changes do not converge: %s", history)
			}
			before := v.healthyMajority()
			v.apply(c)
			if before && !v.healthyMajority() {
				t.Fatalf("lost the healthy majority: %s", history)
			}
		}
		v.checkConverged(t, history)
	}
}

func (v *view) apply(c change) {
	is := func(s metadata.QuorumMember) bool { return s.Directory == c.member.Directory }
	from, to := &v.quorum.Voters, &v.quorum.Observers
	if c.kind == promote {
		from, to = to, from
	}
	i := slices.IndexFunc(*from, is)
	*to = append(*to, (*from)[i])
	*from = slices.Delete(*from, i, i+1)
}

func (v *view) healthyMajority() bool {
	healthyCount := 0
	for _, s := range v.quorum.Voters {
		if v.isHealthy(s) {
			healthyCount++
		}
	}
	return healthyCount > len(v.quorum.Voters)/2
}

// checkConverged checks a quorum that needs no further change.
func (v *view) checkConverged(t *testing.T, history string) {
	t.Helper()
	if !v.healthyMajority() {
		return
	}
	spare, dead, racks := 0, 0, make(map[string]int)
	for _, s := range v.quorum.Voters {
		if v.isDead(s) {
			dead++
		} else {
			racks[v.rackOf(s)]++
		}
	}
	maxPerRack := slices.Max(slices.Collect(maps.Values(racks)))
	all := slices.Concat(v.quorum.Voters, v.quorum.Observers)
	own := racks[v.rackOf(v.quorum.Voters[0])] // the leader keeps its vote
	for _, s := range v.quorum.Observers {
		if !v.isHealthy(s) {
			continue
		}
		spare++
		if len(v.quorum.Voters) == targetVoters(len(all)) && maxPerRack > max(own, racks[v.rackOf(s)]+1) {
			t.Errorf("voters are unbalanced across racks %v: %s", racks, history)
		}
	}
	if dead > 0 && spare > 0 {
		t.Errorf("%d dead voters were not replaced despite %d spare servers: %s", dead, spare, history)
	}
	if have := len(v.quorum.Voters); have > metadata.MaxVoters || have%2 == 0 && spare+dead > 0 {
		t.Errorf("%d voters: %s", have, history)
	}
}
