package group

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// TestShareAssignorProperties changes random groups step by step and checks each assignment. With even seeds, all
// members have the same subscription.
func TestShareAssignorProperties(t *testing.T) {
	topics := []protocol.UUID{topicID("x"), topicID("y"), topicID("z")}
	for seed := range uint64(300) {
		rnd := rand.New(rand.NewPCG(seed, 3))
		assignable := make(assignment)
		var members []assignorMember
		for step := range 20 {
			switch n := rnd.IntN(5); {
			case n == 0 && len(members) > 1:
				i := rnd.IntN(len(members))
				members = slices.Delete(members, i, i+1)
			case n == 1 && len(members) > 0:
				topic := topics[rnd.IntN(3)]
				assignable.add(topic, []int32{rnd.Int32N(8), rnd.Int32N(8)})
			default:
				members = append(members, assignorMember{Topics: topics[:3-rnd.IntN(3)*int(seed%2)]})
			}
			targets := assignShared(members, assignable)
			if err := checkShareAssignment(members, assignable, targets, seed%2 == 0); err != nil {
				t.Fatalf("seed %d, step %d: %v", seed, step, err)
			}
			for i := range members {
				members[i].Assigned = targets[i].Assignment
			}
			if slices.ContainsFunc(assignShared(members, assignable), func(t assignorTarget) bool { return t.Changed }) {
				t.Fatalf("seed %d, step %d: the assignment of an unchanged group changes", seed, step)
			}
		}
	}
}

func checkShareAssignment(members []assignorMember, assignable assignment, targets []assignorTarget, homogeneous bool) error {
	sharers, loads := make(map[topicPartition]int), make([]int, len(members))
	for i, m := range members {
		for p := range targets[i].Assignment.all() {
			if !slices.Contains(m.Topics, p.topic) || !slices.Contains(assignable[p.topic], p.index) {
				return fmt.Errorf("member %d must not have %v", i, p)
			}
			sharers[p]++
			loads[i]++
		}
	}
	for p := range assignable.all() {
		for i, m := range members {
			if slices.Contains(m.Topics, p.topic) && (sharers[p] == 0 || loads[i] == 0) {
				return fmt.Errorf("%v has %d members, and its subscriber %d has %d partitions", p, sharers[p], i, loads[i])
			}
		}
	}
	counts := slices.Collect(maps.Values(sharers))
	if homogeneous && len(counts) > 0 && (slices.Max(loads)-slices.Min(loads) > 1 || slices.Max(counts)-slices.Min(counts) > 1 ||
		slices.Max(counts) > (len(members)+len(counts)-1)/len(counts)) {
		return fmt.Errorf("unbalanced: %v partitions per member, %v members per partition", loads, counts)
	}
	return nil
}
