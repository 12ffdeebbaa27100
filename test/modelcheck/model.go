package main

import (
	"fmt"
	"strings"

	"github.com/travisjeffery/jocko/internal/replica/isr"
)

// A step is one thing that can happen. Its number in model.steps is all that a trace needs.
type step struct {
	what string // with a verb for arg
	do   func(m *model, s *state, who, arg uint8) bool
	who  uint8
	arg  uint8
}

func (st step) String() string {
	what := st.what
	if strings.Contains(what, "%") {
		what = fmt.Sprintf(what, st.arg)
	}
	if st.who == brokers {
		return what
	}
	return fmt.Sprintf("broker %d %s", st.who+1, what)
}

// model says which steps there are. It isn't safe for concurrent use.
type model struct {
	versions *versions
	may      budget
	without  rules
	steps    []step
	replicas [brokers]replica
	bad      string // the invariant that the last step broke
	telling  bool   // epochs keep their numbers, for whoever reads a trace
}

// newModel returns the model and its first state: all brokers are in sync, the first leads.
func newModel(may budget, without rules) (*model, state, error) {
	all, err := newVersions()
	if err != nil {
		return nil, state{}, err
	}
	m := &model{versions: all, may: may, without: without}
	first := version{leaderEpoch: 1, partitionEpoch: 1, isr: 0b111}
	for id := range first.brokers {
		first.brokers[id].epoch = 1
	}
	s := state{left: may, newest: all.number(first)}
	for id := range s.nodes {
		s.nodes[id].version = s.newest
	}
	r := m.open(&s, 0)
	r.leader = isr.Leader{Epoch: r.state.Epoch}
	r.leader.Begin(&r.state, &r.disk, now)
	r.save()
	m.settle(&s)
	for id := range uint8(brokers) {
		m.addSteps(id)
	}
	m.steps = append(m.steps, step{what: "a leader is elected", do: electOne, who: brokers},
		step{what: "the preferred leader is elected", do: electPreferredOne, who: brokers})
	return m, s, nil
}

func (m *model) addSteps(id uint8) {
	each := func(what string, do func(*model, *state, uint8, uint8) bool, args ...uint8) {
		if args == nil {
			args = []uint8{0}
		}
		for _, arg := range args {
			m.steps = append(m.steps, step{what, do, id, arg})
		}
	}
	each("appends a record", produce)
	each("fetches", fetch)
	each("fetches, and the answer is late", fetchSlowly)
	each("takes over the late answer", deliver)
	each("applies the metadata", apply)
	each("proposes an ISR", propose)
	for other := range uint8(brokers) {
		if other != id {
			each("finds that broker %d lags, and proposes an ISR", shrink, other+1)
		}
	}
	each("has its proposal decided", decide)
	each("has the proposal decided that it gave up", decideLost)
	each("hears no answer to its proposal", giveUp)
	each("crashes; its disk has %d records", crash, 0, 1, 2)
	each("crashes; its disk has %d records, and no checkpoints", crashBare, 0, 1, 2)
	each("wants to stop", beginStop)
	each("stops", stop)
	each("starts", start)
	each("is fenced, because it is gone", fenceGone)
	each("is fenced, though it lives", fenceLiving)
	each("is unfenced", letIn)
}

// try makes a step of a state. It returns false if it can't happen.
func (m *model) try(s *state, st *step) bool {
	m.bad = ""
	if !st.do(m, s, st.who, st.arg) {
		return false
	}
	m.judge(s)
	m.settle(s)
	return true
}

func (m *model) newest(s *state) *image { return m.versions.all[s.newest] }

// ask has the controller decide, on the newest version of the metadata.
func (m *model) ask(s *state, q question) reply {
	q.version = s.newest
	r := m.versions.ask(q)
	if r.bad != "" {
		m.fail("%s", r.bad)
	}
	s.newest = r.version
	return r
}
