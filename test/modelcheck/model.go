package main

import (
	"fmt"
	"strings"

	"github.com/travisjeffery/jocko/internal/partition/replica/isr"
)

// A step is one possible transition. A trace identifies it by its index in model.steps.
type step struct {
	description string // may contain a format verb for arg
	do          func(m *model, s *state, broker, arg uint8) bool
	broker      uint8
	arg         uint8
}

func (st step) String() string {
	description := st.description
	if strings.Contains(description, "%") {
		description = fmt.Sprintf(description, st.arg)
	}
	if st.broker == brokers {
		return description
	}
	return fmt.Sprintf("broker %d %s", st.broker+1, description)
}

// topicConfig holds the configs of the partition's topic.
type topicConfig struct {
	minISR int // min.insync.replicas, or 0 for the default
	// durable selects the durable mode, in which a replica acknowledges only the records that it has flushed.
	durable bool
}

// model defines the steps. It is not safe for concurrent use.
type model struct {
	versions  *versions
	limits    budget
	disabled  rules
	durable   bool
	steps     []step
	replicas  [brokers]replica
	violation string // the invariant that the last step violated
	tracing   bool   // keep epoch numbers stable while printing a trace
}

// newModel returns the model and its initial state, in which all brokers are in sync and the first leads.
func newModel(limits budget, disabled rules, topic topicConfig) (*model, state, error) {
	all, err := newVersions(topic.minISR)
	if err != nil {
		return nil, state{}, err
	}
	m := &model{versions: all, limits: limits, disabled: disabled, durable: topic.durable && !disabled.durableMode}
	first := version{leaderEpoch: 1, partitionEpoch: 1, isr: 0b111}
	for id := range first.brokers {
		first.brokers[id].epoch = 1
	}
	s := state{remaining: limits, newest: all.number(first)}
	for id := range s.nodes {
		s.nodes[id].version = s.newest
	}
	r := m.open(&s, 0)
	r.leader = isr.Leader{Epoch: r.state.Epoch}
	r.leader.Begin(&r.state, &r.disk, now)
	r.save()
	m.canonicalize(&s)
	for id := range uint8(brokers) {
		m.addSteps(id)
	}
	m.steps = append(m.steps, step{description: "a leader is elected", do: electLeader, broker: brokers},
		step{description: "the preferred leader is elected", do: electPreferredLeader, broker: brokers})
	if limits.remaining(outages) > 0 {
		m.addOutageSteps()
	}
	return m, s, nil
}

func (m *model) addSteps(id uint8) {
	add := func(description string, do func(*model, *state, uint8, uint8) bool, args ...uint8) {
		if args == nil {
			args = []uint8{0}
		}
		for _, arg := range args {
			m.steps = append(m.steps, step{description, do, id, arg})
		}
	}
	add("appends a record", produce)
	if m.durable {
		add("flushes a record", flush)
	}
	add("fetches", fetch)
	add("fetches, and the response is delayed", fetchDelayed)
	add("applies the delayed response", deliver)
	add("applies the metadata", apply)
	add("proposes an ISR", propose)
	for other := range uint8(brokers) {
		if other != id {
			add("finds that broker %d lags, and proposes an ISR", shrink, other+1)
		}
	}
	add("has its proposal decided", decide)
	add("has its timed-out proposal decided", decideLost)
	add("times out waiting for the response to its proposal", timeOutProposal)
	add("crashes; its disk has %d records", crash, 0, 1, 2)
	add("crashes; its disk has %d records, and no checkpoints", crashWithoutCheckpoints, 0, 1, 2)
	add("begins a controlled shutdown", beginStop)
	add("stops", stop)
	add("starts", start)
	if id == 0 { // one broker with two volumes keeps the state space small, and it can get into every role
		add("restarts on its other volume", swapVolume)
		add("creates an empty log", createLog)
		add("reports the directory of its log", reportVolume)
	}
	add("is fenced while down", fenceDead)
	add("is fenced while alive", fenceLive)
	add("is unfenced", unfenceBroker)
	if m.limits.remaining(stalls) > 0 {
		add("reports a stalled disk", reportStall)
	}
}

// try applies a step to s. It returns false if the step is not enabled.
func (m *model) try(s *state, st *step) bool {
	m.violation = ""
	if !st.do(m, s, st.broker, st.arg) {
		return false
	}
	m.checkInvariants(s)
	m.canonicalize(s)
	return true
}

func (m *model) newest(s *state) *image { return m.versions.all[s.newest] }

// callController has the controller decide a request at the newest metadata version.
func (m *model) callController(s *state, q controllerRequest) reply {
	q.version = s.newest
	r := m.versions.decideCached(q)
	if r.violation != "" {
		m.fail("%s", r.violation)
	}
	s.newest = r.version
	return r
}
