package group

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/testing/script"
)

// TestAssignorScripts runs the scripts in testdata/assignor:
//
//	group              start a new, empty group
//	topic a 3          set a topic's partition count; 0 deletes it
//	member A a b       add a member or change its subscription; A/i has instance ID i
//	leave A            remove a member
//	replace A B        a static member rejoins with a new ID and inherits its target
//	target A a:0-2,4   set a member's target
//	uniform            run this assignor
//	----
//	A a:0-2 b:1
//	B = a:3            unchanged
//	moved 2            partitions that members lost
func TestAssignorScripts(t *testing.T) {
	script.Run(t, "testdata/assignor/*.txt", func(t *testing.T, file *script.Script) {
		g := newAssignorGroup()
		file.Run(t, script.EachLine(func(line string) string {
			return g.run(t, script.ParseCommand(line))
		}))
	})
}

// assignorGroup is a group under test. Its topics are letters.
type assignorGroup struct {
	partitions map[protocol.UUID]int32
	members    map[string]assignorMember
}

func newAssignorGroup() *assignorGroup {
	return &assignorGroup{
		partitions: make(map[protocol.UUID]int32),
		members:    make(map[string]assignorMember),
	}
}

// input returns the group as assignor input.
func (g *assignorGroup) input() *assignorInput {
	members := slices.SortedFunc(maps.Values(g.members), func(a, b assignorMember) int {
		return cmp.Compare(a.ID, b.ID)
	})
	return &assignorInput{Members: members, Partitions: func(id protocol.UUID) int32 {
		return g.partitions[id]
	}}
}

// assign runs the named assignor and applies its targets.
func (g *assignorGroup) assign(name string) ([]assignorTarget, error) {
	a, known := assignorByName(name)
	if !known {
		return nil, fmt.Errorf("no assignor %q", name)
	}
	in := g.input()
	targets, err := a.assign(in)
	for i, target := range targets {
		m := in.Members[i]
		m.Assigned = target.Assignment
		g.members[m.ID] = m
	}
	return targets, err
}

// run executes a line. If it names an assignor, run returns the resulting assignment.
func (g *assignorGroup) run(t *testing.T, c script.Command) string {
	switch c.Name {
	case "group":
		*g = *newAssignorGroup()
	case "topic":
		g.partitions[topicOfName(c.Arg(0))] = int32(c.IntArg(1))
	case "member":
		id, instance, _ := strings.Cut(c.Arg(0), "/")
		m := assignorMember{ID: id, InstanceID: instance, Assigned: g.members[id].Assigned}
		for _, topic := range c.Args[1:] {
			m.Topics = append(m.Topics, topicOfName(topic))
		}
		g.members[id] = m
	case "leave":
		delete(g.members, c.Arg(0))
	case "replace":
		m := g.members[c.Arg(0)]
		delete(g.members, c.Arg(0))
		m.ID = c.Arg(1)
		g.members[m.ID] = m
	case "target":
		m := g.members[c.Arg(0)]
		m.Assigned = parseAssignment(t, c.Args[1:])
		g.members[m.ID] = m
	default:
		return g.report(c.Name)
	}
	return ""
}

// report assigns and returns the outcome as text.
func (g *assignorGroup) report(name string) string {
	before := g.input().Members
	targets, err := g.assign(name)
	if err != nil {
		return "error: " + err.Error()
	}
	var out []string
	moved := 0
	for i, target := range targets {
		words := []string{before[i].ID}
		if !target.Changed {
			words = append(words, "=")
		}
		out = append(out, strings.Join(append(words, formatAssignment(target.Assignment)...), " "))
		moved += partitionsLost(before[i].Assigned, target.Assignment)
	}
	return strings.Join(append(out, fmt.Sprintf("moved %d", moved)), "\n")
}

// partitionsLost counts the partitions that are in before and not in after.
func partitionsLost(before, after assignment) int {
	n := 0
	for topic, partitions := range before {
		for _, p := range partitions {
			if !slices.Contains(after[topic], p) {
				n++
			}
		}
	}
	return n
}

// assignorTopic returns the ID of topic number n.
func assignorTopic(n int) (id protocol.UUID) {
	id[14], id[15] = byte(n>>8), byte(n)
	return id
}

func topicOfName(name string) protocol.UUID { return assignorTopic(int(name[0])) }

// parseAssignment reads words like a:0-2,5.
func parseAssignment(t *testing.T, words []string) assignment {
	out := make(assignment)
	for _, word := range words {
		name, list, _ := strings.Cut(word, ":")
		for _, span := range strings.Split(list, ",") {
			first, last, isSpan := strings.Cut(span, "-")
			if !isSpan {
				last = first
			}
			lo, err1 := strconv.Atoi(first)
			hi, err2 := strconv.Atoi(last)
			if err := cmp.Or(err1, err2); err != nil {
				t.Fatal(err)
			}
			for p := lo; p <= hi; p++ {
				out[topicOfName(name)] = append(out[topicOfName(name)], int32(p))
			}
		}
	}
	return out
}

// formatAssignment is the inverse of parseAssignment.
func formatAssignment(a assignment) []string {
	var out []string
	for id, partitions := range a {
		var spans []string
		for i := 0; i < len(partitions); {
			first := i
			for i++; i < len(partitions) && partitions[i] == partitions[i-1]+1; i++ {
			}
			span := strconv.Itoa(int(partitions[first]))
			if i-first > 1 {
				span += fmt.Sprintf("-%d", partitions[i-1])
			}
			spans = append(spans, span)
		}
		out = append(out, string(rune(id[15]))+":"+strings.Join(spans, ","))
	}
	slices.Sort(out)
	return out
}
