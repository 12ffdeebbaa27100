package group

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/travisjeffery/jocko/internal/protocol"
	"pgregory.net/rapid"
)

// shape is how the subscriptions of a generated group relate.
type shape string

const (
	oneSubscription  shape = "homogeneous"
	twoCohorts       shape = "cohorts"
	anySubscriptions shape = "any"
)

// TestAssignorProperties applies joins, leaves and other changes to groups and checks the targets after each.
func TestAssignorProperties(t *testing.T) {
	for _, a := range assignors {
		for _, sh := range []shape{oneSubscription, twoCohorts, anySubscriptions} {
			t.Run(a.name+"/"+string(sh), rapid.MakeCheck(func(t *rapid.T) {
				h := newHistory(t, a, sh)
				for range rapid.IntRange(1, 6).Draw(t, "steps") {
					before := h.group.input()
					targets := h.step(before)
					h.checkOwners(before, targets)
					h.checkMaps(before, targets)
					h.checkIdempotent(before, targets)
					h.checkBalance(before, targets)
					h.checkStickiness(before, targets)
					h.checkRanges(before, targets)
					h.change()
				}
			}))
		}
	}
}

// history is a generated group and its sequence of changes.
type history struct {
	*rapid.T
	assignor assignor
	shape    shape
	topics   []protocol.UUID
	split    int // number of topics of the first of two cohorts
	group    *assignorGroup
	ids      int
}

func newHistory(t *rapid.T, a assignor, sh shape) *history {
	h := &history{T: t, assignor: a, shape: sh, group: newAssignorGroup()}
	for n := range rapid.IntRange(2, 6).Draw(t, "topics") {
		id := assignorTopic('a' + n)
		h.topics = append(h.topics, id)
		h.group.partitions[id] = rapid.Int32Range(1, 12).Draw(t, "partitions")
	}
	h.split = len(h.topics) / 2
	for range rapid.IntRange(1, 8).Draw(t, "members") {
		h.join()
	}
	if rapid.Bool().Draw(t, "had targets") {
		h.addInvalidTargets()
	}
	return h
}

func (h *history) join() {
	h.ids++
	id := fmt.Sprintf("%c%d", rapid.RuneFrom([]rune("abc")).Draw(h.T, "prefix"), h.ids)
	m := assignorMember{ID: id, Topics: h.subscription()}
	if rapid.Bool().Draw(h.T, "static") {
		m.InstanceID = fmt.Sprintf("i%d", 100-h.ids)
	}
	h.group.members[id] = m
}

func (h *history) subscription() []protocol.UUID {
	switch h.shape {
	case oneSubscription:
		return h.topics
	case twoCohorts:
		cohorts := [][]protocol.UUID{h.topics[:h.split], h.topics[h.split:]}
		return rapid.SampledFrom(cohorts).Draw(h.T, "cohort")
	}
	var out []protocol.UUID
	for _, id := range h.topics {
		if rapid.Bool().Draw(h.T, "subscribes") {
			out = append(out, id)
		}
	}
	return out
}

// addInvalidTargets gives members unbalanced targets, including nonexistent and duplicate partitions.
func (h *history) addInvalidTargets() {
	for _, m := range h.group.input().Members {
		m.Assigned = make(assignment)
		for _, id := range append([]protocol.UUID{assignorTopic('z')}, h.topics...) {
			partitions := rapid.SliceOfNDistinct(rapid.Int32Range(0, 14), 0, 6, rapid.ID).Draw(h.T,
				"target")
			if len(partitions) > 0 {
				slices.Sort(partitions)
				m.Assigned[id] = partitions
			}
		}
		h.group.members[m.ID] = m
	}
}

// change applies one random change to the group.
func (h *history) change() {
	ids := slices.Sorted(maps.Keys(h.group.members))
	id := rapid.SampledFrom(ids).Draw(h.T, "member")
	m := h.group.members[id]
	switch rapid.IntRange(0, 4).Draw(h.T, "change") {
	case 0:
		h.join()
	case 1:
		if len(ids) > 1 {
			delete(h.group.members, id)
		}
	case 2:
		h.group.partitions[rapid.SampledFrom(h.topics).Draw(h.T, "topic")] += rapid.Int32Range(1,
			5).Draw(h.T, "more")
	case 3:
		m.Topics = h.subscription()
		h.group.members[id] = m
	case 4:
		if len(h.topics) > h.split+1 {
			h.dropTopic()
		}
	}
}

// dropTopic deletes the last topic.
func (h *history) dropTopic() {
	last := len(h.topics) - 1
	gone := h.topics[last]
	h.topics = h.topics[:last]
	h.group.partitions[gone] = 0
	for id, m := range h.group.members {
		m.Topics = slices.DeleteFunc(slices.Clone(m.Topics), func(t protocol.UUID) bool {
			return t == gone
		})
		h.group.members[id] = m
	}
}

// step runs the assignor on the input and on a copy with a different map order, and requires equal results.
func (h *history) step(in *assignorInput) []assignorTarget {
	twin := &assignorInput{Partitions: in.Partitions}
	for _, m := range in.Members {
		m.Assigned, m.Topics = cloneAssignment(m.Assigned), slices.Clone(m.Topics)
		twin.Members = append(twin.Members, m)
	}
	again, err := h.assignor.assign(twin)
	if err != nil {
		h.Fatal(err)
	}
	targets, err := h.group.assign(h.assignor.name)
	if err != nil {
		h.Fatal(err)
	}
	for i := range targets {
		if targets[i].Changed != again[i].Changed ||
			!sameAssignment(targets[i].Assignment, again[i].Assignment) {
			h.Fatalf("nondeterministic assignment: %s got %v, then %v from the same input", in.Members[i].ID, targets[i],
				again[i])
		}
		if !sameAssignment(twin.Members[i].Assigned, in.Members[i].Assigned) {
			h.Fatalf("assignor modified the input of %s", in.Members[i].ID)
		}
	}
	return targets
}

func cloneAssignment(a assignment) assignment {
	out := make(assignment)
	for _, id := range slices.Backward(slices.Collect(maps.Keys(a))) {
		out[id] = slices.Clone(a[id])
	}
	return out
}

// checkOwners checks that each subscribed partition has exactly one owner, which subscribes to it.
func (h *history) checkOwners(in *assignorInput, targets []assignorTarget) {
	type partition struct {
		topic protocol.UUID
		n     int32
	}
	owners := make(map[partition]string)
	for i, target := range targets {
		for id, partitions := range target.Assignment {
			if !slices.Contains(in.Members[i].Topics, id) {
				h.Fatalf("%s is assigned topic %v without subscribing to it", in.Members[i].ID, id)
			}
			for _, n := range partitions {
				if other, owned := owners[partition{id, n}]; owned {
					h.Fatalf("%v-%d is assigned to both %s and %s", id, n, other, in.Members[i].ID)
				}
				owners[partition{id, n}] = in.Members[i].ID
			}
		}
	}
	want := 0
	for id, n := range subscribedTopics(in) {
		want += int(n)
		for p := range n {
			if owners[partition{id, p}] == "" {
				h.Fatalf("%v-%d is unassigned", id, p)
			}
		}
	}
	if len(owners) != want {
		h.Fatalf("got %d assigned partitions, want %d", len(owners), want)
	}
}

// subscribedTopics returns the number of partitions of each topic that a member subscribes to.
func subscribedTopics(in *assignorInput) map[protocol.UUID]int32 {
	out := make(map[protocol.UUID]int32)
	for _, m := range in.Members {
		for _, id := range m.Topics {
			out[id] = in.Partitions(id)
		}
	}
	return out
}

// checkMaps checks that partitions are sorted, no topic is empty, and Changed is accurate.
func (h *history) checkMaps(in *assignorInput, targets []assignorTarget) {
	for i, target := range targets {
		for id, partitions := range target.Assignment {
			if len(partitions) == 0 || !slices.IsSorted(partitions) {
				h.Fatalf("%s has %v-%v", in.Members[i].ID, id, partitions)
			}
		}
		if target.Changed == sameAssignment(target.Assignment, in.Members[i].Assigned) {
			h.Fatalf("%s went from %v to %v, but Changed = %v", in.Members[i].ID, in.Members[i].Assigned,
				target.Assignment, target.Changed)
		}
	}
}

// checkIdempotent checks that reassigning an unchanged group changes nothing.
func (h *history) checkIdempotent(in *assignorInput, targets []assignorTarget) {
	again, err := h.assignor.assign(h.group.input())
	if err != nil {
		h.Fatal(err)
	}
	for i := range again {
		if again[i].Changed {
			h.Fatalf("unstable assignment: %s got %v, then %v", in.Members[i].ID, targets[i].Assignment,
				again[i].Assignment)
		}
	}
}

// checkBalance checks that no partition could move to another subscriber to improve the balance.
func (h *history) checkBalance(in *assignorInput, targets []assignorTarget) {
	if h.assignor.name != "uniform" {
		return
	}
	for _, target := range targets {
		for k, m := range in.Members {
			if partitionCount(target.Assignment)-partitionCount(targets[k].Assignment) <= 1 {
				continue
			}
			for id := range target.Assignment {
				if slices.Contains(m.Topics, id) {
					h.Fatalf("unbalanced assignment: %s should get a partition of %v: %v vs. %v", m.ID, id, targets[k], target)
				}
			}
		}
	}
}

func partitionCount(a assignment) int32 {
	n := 0
	for _, partitions := range a {
		n += len(partitions)
	}
	return int32(n)
}

// checkStickiness checks that a cohort (members with the same subscription and no other subscribers) gives up only
// the partitions needed for balance: those beyond the even share, less the remainder that some members must keep.
func (h *history) checkStickiness(in *assignorInput, targets []assignorTarget) {
	if h.assignor.name != "uniform" || h.shape == anySubscriptions {
		return
	}
	cohorts := make(map[protocol.UUID][]int)
	for i, m := range in.Members {
		if len(m.Topics) > 0 {
			cohorts[m.Topics[0]] = append(cohorts[m.Topics[0]], i)
		}
	}
	valid := validTargets(in)
	for _, members := range cohorts {
		total, moved := int32(0), 0
		for _, id := range in.Members[members[0]].Topics {
			total += in.Partitions(id)
		}
		var counts []int32
		for _, i := range members {
			counts = append(counts, partitionCount(valid[i]))
			moved += partitionsLost(valid[i], targets[i].Assignment)
		}
		minMoves := fewestMoves(counts, total)
		if moved < minMoves || moved > minMoves*h.maxMoveFactor() {
			h.Fatalf("moved %d partitions, minimum is %d: counts %v, total %d", moved, minMoves, counts, total)
		}
	}
}

// maxMoveFactor returns the allowed multiple of the minimum number of moves. A heterogeneous group is balanced topic
// by topic, as in Kafka, so a member may give up a partition and then need a replacement. No generated group has
// exceeded a factor of two.
func (h *history) maxMoveFactor() int {
	if h.shape == twoCohorts {
		return 2
	}
	return 1
}

// validTargets returns the old targets without the partitions that their members cannot keep.
func validTargets(in *assignorInput) []assignment {
	taken := make(map[protocol.UUID][]int32)
	out := make([]assignment, len(in.Members))
	for i, m := range in.Members {
		out[i] = make(assignment)
		for _, id := range m.Topics {
			for _, p := range m.Assigned[id] {
				if p < in.Partitions(id) && !slices.Contains(taken[id], p) {
					taken[id] = append(taken[id], p)
					out[i][id] = append(out[i][id], p)
				}
			}
		}
	}
	return out
}

// fewestMoves returns the minimum number of moves needed to share total partitions evenly.
func fewestMoves(counts []int32, total int32) int {
	share, more := total/int32(len(counts)), total%int32(len(counts))
	moves := int32(0)
	for _, n := range counts {
		if n <= share {
			continue
		}
		moves += n - share
		if more > 0 {
			moves--
			more--
		}
	}
	return int(moves)
}

// checkRanges checks that a topic's subscribers, static members first, have consecutive ranges with the larger ones
// first. This implies co-partitioning.
func (h *history) checkRanges(in *assignorInput, targets []assignorTarget) {
	if h.assignor.name != "range" {
		return
	}
	for id, n := range subscribedTopics(in) {
		var order []int
		for i, m := range in.Members {
			if slices.Contains(m.Topics, id) {
				order = append(order, i)
			}
		}
		slices.SortStableFunc(order, func(a, b int) int {
			return slices.Compare(rangeKey(in, a), rangeKey(in, b))
		})
		next := int32(0)
		for k, i := range order {
			want := n / int32(len(order))
			if int32(k) < n%int32(len(order)) {
				want++
			}
			got := targets[i].Assignment[id]
			if int32(len(got)) != want || want > 0 && (got[0] != next ||
				got[want-1] != next+want-1) {
				h.Fatalf("%s has %v of %v, want %d from %d on", in.Members[i].ID, got, id, want,
					next)
			}
			next += want
		}
	}
}

// rangeKey sorts static members, by instance id, before the others, by member id.
func rangeKey(in *assignorInput, i int) []string {
	if m := in.Members[i]; m.InstanceID != "" {
		return []string{"0 static", m.InstanceID}
	}
	return []string{"1 dynamic", in.Members[i].ID}
}
