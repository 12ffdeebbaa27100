package main

import (
	"fmt"
	"hash/maphash"
	"slices"
	"strings"
)

// packed is a state as it is kept by the million: nodes have numbers.
type packed struct {
	core
	left budget
}

// core is a packed state without its budget.
type core struct {
	nodes            [brokers]uint32
	newest           uint16
	wrote, committed [maxRecords]uint8
}

// nodeSet numbers the nodes that were met.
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
	p := packed{core: core{newest: from.newest, wrote: from.wrote, committed: from.committed}}
	for id := range from.nodes {
		p.nodes[id] = s.number(&from.nodes[id])
	}
	p.left = from.left
	return p
}

func (s *nodeSet) unpack(p *packed, into *state) {
	into.newest, into.left, into.wrote, into.committed = p.newest, p.left, p.wrote, p.committed
	for id, at := range p.nodes {
		into.nodes[id] = s.all[at]
	}
}

// seen is the set of states that were reached, by hash. A state that was reached with more left of each
// kind of its budget stands for this one too.
type seen struct {
	seed   maphash.Seed
	hashes []uint64 // open addressing; 0 is free
	left   []budget
	count  int
}

func newSeen() *seen {
	return &seen{seed: maphash.MakeSeed(), hashes: make([]uint64, 1<<16), left: make([]budget, 1<<16)}
}

// add returns false if there is nothing new in a state.
func (s *seen) add(p *packed) bool {
	if s.count*4 > len(s.hashes)*3 {
		hashes, left := s.hashes, s.left
		s.hashes, s.left = make([]uint64, 2*len(hashes)), make([]budget, 2*len(hashes))
		for i, h := range hashes {
			if h != 0 {
				s.put(h, left[i])
			}
		}
	}
	if !s.put(max(maphash.Comparable(s.seed, p.core), 1), p.left) {
		return false
	}
	s.count++
	return true
}

func (s *seen) put(h uint64, left budget) bool {
	mask := uint64(len(s.hashes) - 1)
	for i := h & mask; ; i = (i + 1) & mask {
		switch {
		case s.hashes[i] == 0:
			s.hashes[i], s.left[i] = h, left
			return true
		case s.hashes[i] == h && s.left[i].covers(left):
			return false
		}
	}
}

// result is what a search found.
type result struct {
	states, steps int
	depth         int
	closed        bool // there is no other state
	bad           string
	trace         []uint8 // the steps that lead to it
}

// search is a search under way.
type search struct {
	m       *model
	nodes   nodeSet
	seen    *seen
	parents []uint32
	how     []uint8 // the step from the parent
	next    []packed
	after   state
	result
}

// search looks at states, the nearest first, until an invariant breaks, there are no more, or there were
// most. progress is told of each level.
func (m *model) search(first state, most int, progress func(*result)) result {
	s := &search{m: m, nodes: nodeSet{numbers: make(map[node]uint32)}, seen: newSeen()}
	s.reach(&first, 0, 0)
	at, from := state{}, uint32(0)
	for level := []packed(nil); len(s.next) > 0 && s.states < most; {
		level, s.next = s.next, level[:0]
		for i := range level {
			s.nodes.unpack(&level[i], &at)
			if s.expand(&at, from); s.bad != "" || s.states >= most {
				return s.result
			}
			from++
		}
		s.depth++
		progress(&s.result)
	}
	s.closed = len(s.next) == 0
	return s.result
}

// expand makes every step that a state allows.
func (s *search) expand(at *state, from uint32) {
	after := &s.after
	for st := range s.m.steps {
		*after = *at
		if !s.m.try(after, &s.m.steps[st]) {
			continue
		}
		s.steps++
		if s.m.bad != "" {
			s.bad, s.trace = s.m.bad, s.traceTo(from, uint8(st))
			return
		}
		s.reach(after, from, uint8(st))
	}
}

// reach notes a state, if it is new.
func (s *search) reach(to *state, from uint32, step uint8) {
	p := s.nodes.pack(to)
	if s.seen.add(&p) {
		s.next = append(s.next, p)
		s.parents, s.how = append(s.parents, from), append(s.how, step)
		s.states++
	}
}

func (s *search) traceTo(at uint32, last uint8) []uint8 {
	trace := []uint8{last}
	for ; at != 0; at = s.parents[at] {
		trace = append(trace, s.how[at])
	}
	slices.Reverse(trace)
	return trace
}

// tell writes down how a search came to what it found.
func (m *model) tell(first state, trace []uint8) string {
	m.telling = true
	defer func() { m.telling = false }()
	var b strings.Builder
	s := first
	b.WriteString(m.describe(&s))
	for i, st := range trace {
		m.try(&s, &m.steps[st])
		fmt.Fprintf(&b, "%4d  %v\n%s", i+1, &m.steps[st], m.describe(&s))
	}
	return b.String()
}
