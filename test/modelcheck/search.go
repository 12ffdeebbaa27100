package main

import (
	"fmt"
	"hash/maphash"
	"slices"
	"strings"
)

// packed is the compact form of a state, in which nodes are interned.
type packed struct {
	core
	remaining budget
}

// core is a packed state without its budget.
type core struct {
	nodes            [brokers]uint32
	newest           uint16
	wrote, committed [maxRecords]uint8
}

// nodeSet interns nodes.
type nodeSet struct {
	all     []node
	numbers map[node]uint32
}

func (s *nodeSet) number(n *node) uint32 {
	if at, ok := s.numbers[*n]; ok {
		return at
	}
	at := uint32(len(s.all))
	s.numbers[*n] = at
	s.all = append(s.all, *n)
	return at
}

func (s *nodeSet) pack(from *state) packed {
	p := packed{core: core{newest: from.newest, wrote: from.recordEpochs, committed: from.committed}}
	for id := range from.nodes {
		p.nodes[id] = s.number(&from.nodes[id])
	}
	p.remaining = from.remaining
	return p
}

func (s *nodeSet) unpack(p *packed, into *state) {
	into.newest, into.remaining, into.recordEpochs, into.committed = p.newest, p.remaining, p.wrote, p.committed
	for id, at := range p.nodes {
		into.nodes[id] = s.all[at]
	}
}

// seen is the set of visited states, by hash. A state visited with a budget that covers another's subsumes it.
type seen struct {
	seed      maphash.Seed
	hashes    []uint64 // open addressing; 0 is free
	remaining []budget
	count     int
}

func newSeen() *seen {
	return &seen{seed: maphash.MakeSeed(), hashes: make([]uint64, 1<<16), remaining: make([]budget, 1<<16)}
}

// add inserts a state and returns false if it is already covered.
func (s *seen) add(hash uint64, left budget) bool {
	if s.count*4 > len(s.hashes)*3 {
		hashes, remaining := s.hashes, s.remaining
		s.hashes, s.remaining = make([]uint64, 2*len(hashes)), make([]budget, 2*len(hashes))
		for i, h := range hashes {
			if h != 0 {
				s.put(h, remaining[i])
			}
		}
	}
	if !s.put(max(hash, 1), left) {
		return false
	}
	s.count++
	return true
}

func (s *seen) put(h uint64, remaining budget) bool {
	mask := uint64(len(s.hashes) - 1)
	for i := h & mask; ; i = (i + 1) & mask {
		switch {
		case s.hashes[i] == 0:
			s.hashes[i], s.remaining[i] = h, remaining
			return true
		case s.hashes[i] == h && s.remaining[i].covers(remaining):
			return false
		}
	}
}

// result is the outcome of a search.
type result struct {
	states, steps int
	depth         int
	exhausted     bool // all reachable states were visited
	violation     string
	trace         []uint8 // the steps that lead to the violation
}

// search is the state of a running search.
type search struct {
	m           *model
	nodes       nodeSet
	seen        *seen
	parents     []uint32
	parentSteps []uint8 // the step from the parent
	next        []packed
	after       state
	result
}

// search explores states breadth first until an invariant is violated, the state space is exhausted, or maxStates is
// reached. It calls progress after each level.
func (m *model) search(first state, maxStates int, progress func(*result)) result {
	s := &search{m: m, nodes: nodeSet{numbers: make(map[node]uint32)}, seen: newSeen()}
	s.visit(&first, 0, 0)
	at, from := state{}, uint32(0)
	for level := []packed(nil); len(s.next) > 0 && s.states < maxStates; {
		level, s.next = s.next, level[:0]
		for i := range level {
			s.nodes.unpack(&level[i], &at)
			s.expand(&at, from)
			if s.violation != "" || s.states >= maxStates {
				return s.result
			}
			from++
		}
		s.depth++
		progress(&s.result)
	}
	s.exhausted = len(s.next) == 0
	return s.result
}

// expand tries every step from a state.
func (s *search) expand(at *state, from uint32) {
	after := &s.after
	for st := range s.m.steps {
		*after = *at
		if !s.m.try(after, &s.m.steps[st]) {
			continue
		}
		s.steps++
		if s.m.violation != "" {
			s.violation, s.trace = s.m.violation, s.traceTo(from, uint8(st))
			return
		}
		s.visit(after, from, uint8(st))
	}
}

// visit queues a state if it is new.
func (s *search) visit(to *state, from uint32, step uint8) {
	p := s.nodes.pack(to)
	if s.seen.add(maphash.Comparable(s.seen.seed, p.core), p.remaining) {
		s.next = append(s.next, p)
		s.parents, s.parentSteps = append(s.parents, from), append(s.parentSteps, step)
		s.states++
	}
}

func (s *search) traceTo(at uint32, last uint8) []uint8 {
	trace := []uint8{last}
	for ; at != 0; at = s.parents[at] {
		trace = append(trace, s.parentSteps[at])
	}
	slices.Reverse(trace)
	return trace
}

// replay applies the steps with the given descriptions to s and returns their trace, so that a search can start deep in
// a history. It fails if a step is unknown, is not enabled or violates an invariant, and s is then undefined.
func (m *model) replay(s *state, descriptions []string) (trace []uint8, err error) {
	for _, description := range descriptions {
		i := slices.IndexFunc(m.steps, func(st step) bool { return st.String() == description })
		if i < 0 || !m.try(s, &m.steps[i]) || m.violation != "" {
			return nil, fmt.Errorf("cannot replay the step %q", description)
		}
		trace = append(trace, uint8(i))
	}
	return trace, nil
}

// searchAfter is like search, but explores only the histories that begin with the given steps. The trace of a violation
// includes those steps. It fails like replay.
func (m *model) searchAfter(first state, opening []string, maxStates int, progress func(*result)) (result, error) {
	trace, err := m.replay(&first, opening)
	if err != nil {
		return result{}, err
	}
	res := m.search(first, maxStates, progress)
	res.trace = append(trace, res.trace...)
	return res, nil
}

// formatTrace replays a trace and returns each step with the resulting state.
func (m *model) formatTrace(first state, trace []uint8) string {
	m.tracing = true
	defer func() { m.tracing = false }()
	var b strings.Builder
	s := first
	b.WriteString(m.describe(&s))
	for i, st := range trace {
		m.try(&s, &m.steps[st])
		fmt.Fprintf(&b, "%4d  %v\n%s", i+1, &m.steps[st], m.describe(&s))
	}
	return b.String()
}
