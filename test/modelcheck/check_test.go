package main

import (
	"testing"
	"time"
)

// TestNothingIsLost looks at every state that a few faults lead to.
func TestNothingIsLost(t *testing.T) {
	for name, may := range map[string]budget{
		"a shrink and a doubt":             some(records, shrinks, unknown),
		"a crash and a shrink":             some(records, crashes, shrinks),
		"a crash and a stop":               some(records, crashes, stops),
		"two fences and a shrink":          some(records, shrinks, fences, fences),
		"a fence, a shrink and a delay":    some(records, fences, shrinks, delays),
		"a fence, an election and a delay": some(records, records, fences, elections, delays),
	} {
		t.Run(name, func(t *testing.T) {
			m, first, err := newModel(may, rules{})
			if err != nil {
				t.Fatal(err)
			}
			began := time.Now()
			res := m.search(first, 1<<20, func(*result) {})
			if res.bad != "" {
				t.Fatalf("%s\n%s", res.bad, m.tell(first, res.trace))
			}
			if !res.closed {
				t.Errorf("there are more than %d states", res.states)
			}
			t.Logf("%d states in %v", res.states, time.Since(began))
		})
	}
}

// TestEachRuleIsNeeded: without it something is lost.
func TestEachRuleIsNeeded(t *testing.T) {
	for _, r := range allRules {
		t.Run(r.name, func(t *testing.T) {
			m, first, err := newModel(r.may, r.without)
			if err != nil {
				t.Fatal(err)
			}
			res := m.search(first, 1<<20, func(*result) {})
			if res.bad == "" {
				t.Fatalf("nothing is wrong in %d states though this doesn't hold: %s", res.states, r.says)
			}
			t.Logf("%d states, %d steps: %s", res.states, len(res.trace), res.bad)
		})
	}
}
