package main

import (
	"testing"
	"time"

	"github.com/travisjeffery/jocko/test/tier"
)

// TestInvariantsHold explores every state reachable with a few faults.
func TestInvariantsHold(t *testing.T) {
	for name, may := range map[string]budget{
		"a shrink and an unknown outcome":  budgetOf(records, shrinks, unknown),
		"a crash and a shrink":             budgetOf(records, crashes, shrinks),
		"a fence, a shrink and a delay":    budgetOf(records, fences, shrinks, delays),
		"a fence, an election and a delay": budgetOf(records, records, fences, elections, delays),
	} {
		t.Run(name, func(t *testing.T) { checkAllStates(t, may, topicConfig{}) })
	}
}

// TestInvariantsHoldInLargerSpaces is TestInvariantsHold for the budgets with the most states.
func TestInvariantsHoldInLargerSpaces(t *testing.T) {
	tier.Integration(t)
	t.Run("a crash and a stop", func(t *testing.T) { checkAllStates(t, budgetOf(records, crashes, stops), topicConfig{}) })
	t.Run("two fences and a shrink", func(t *testing.T) { checkAllStates(t, budgetOf(records, shrinks, fences, fences), topicConfig{}) })
}

// TestInvariantsHoldWithReplacedVolumes lets a volume be replaced and return. With min.insync.replicas=1, it can be
// the only one that has a committed record.
func TestInvariantsHoldWithReplacedVolumes(t *testing.T) {
	t.Run("default", func(t *testing.T) { checkAllStates(t, budgetOf(records, swaps), topicConfig{}) })
	t.Run("one in sync", func(t *testing.T) {
		tier.Integration(t)
		checkAllStates(t, budgetOf(records, fences, fences, swaps, swaps), topicConfig{minISR: 1})
	})
	t.Run("two in sync", func(t *testing.T) {
		tier.Integration(t)
		checkAllStates(t, budgetOf(records, fences, swaps, swaps), topicConfig{minISR: 2})
	})
}

func checkAllStates(t *testing.T, may budget, topic topicConfig) {
	checkStatesAfter(t, nil, may, topic)
}

// checkStatesAfter explores every history that begins with the given steps.
func checkStatesAfter(t *testing.T, opening []string, may budget, topic topicConfig) {
	m, first, err := newModel(may, rules{}, topic)
	if err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	res, err := m.searchAfter(first, opening, 1<<22, func(*result) {})
	if err != nil {
		t.Fatal(err)
	}
	if res.violation != "" {
		t.Fatalf("%s\n%s", res.violation, m.formatTrace(first, res.trace))
	}
	if !res.exhausted {
		t.Errorf("state space not exhausted after %d states", res.states)
	}
	t.Logf("%d states in %v", res.states, time.Since(began))
}

// TestEachRuleIsNeeded checks that disabling any rule violates an invariant.
func TestEachRuleIsNeeded(t *testing.T) {
	for _, r := range allRules {
		t.Run(r.name, func(t *testing.T) {
			if r.limits.remaining(swaps) > 0 { // its counterexample is several times as deep in the search
				tier.Integration(t)
			}
			m, first, err := newModel(r.limits, r.disabled, r.topic())
			if err != nil {
				t.Fatal(err)
			}
			res, err := m.searchAfter(first, r.disabled.opening(), 1<<20, func(*result) {})
			if err != nil {
				t.Fatal(err)
			}
			if res.violation == "" {
				t.Fatalf("no violation in %d states with this rule disabled: %s", res.states, r.description)
			}
			t.Logf("%d states, %d steps: %s", res.states, len(res.trace), res.violation)
		})
	}
}
