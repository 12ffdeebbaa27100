package main

import (
	"strings"
	"testing"
)

var allCutFaults = []kind{expiredHolds, stuckMarkers, movedCoordinator, movedLeader, lostPins, lostResults}

// TestCutInvariantsHold checks in every reachable state that:
//   - A restore of an exact checkpoint has each transaction completely or not at all, no offset or position that is ahead of its records,
//     and nothing that happened after the checkpoint's time.
//   - Without a fault, the checkpoint is exact.
func TestCutInvariantsHold(t *testing.T) {
	// The applications share no partition, so each is explored by itself.
	for name, application := range map[string][]applicationStep{"transaction": transactionSteps, "connector": connectorSteps, "consumer": consumerSteps} {
		t.Run(name, func(t *testing.T) {
			if counterexample := searchCut(t, application, budgetOf(allCutFaults...), "", ""); counterexample != "" {
				t.Fatal(counterexample)
			}
		})
	}
}

// cutRules has the rules in the order of decision 0082, with what happens without each.
var cutRules = []struct {
	name, violation string
	application     []applicationStep
	faults          []kind
}{
	{"hold", "inexact without a fault", transactionSteps, nil},
	{"drain", "restored in part", transactionSteps, nil},
	{"report-stuck", "restored in part", transactionSteps, []kind{stuckMarkers}},
	{"confirm", "restored in part", transactionSteps, []kind{expiredHolds}},
	{"offsets-first", "ahead of its result", consumerSteps, nil},
	{"connect-first", "skips a row", connectorSteps, nil},
	{"schemas-last", "lacks its schema", consumerSteps, nil},
	{"same-epochs", "restored in part", transactionSteps, []kind{movedCoordinator}},
	{"same-epochs", "ahead of its result", consumerSteps, []kind{movedLeader}},
	{"time-at-end", "after the checkpoint's time", connectorSteps, nil},
	{"stop-at-cut", "restored in part", transactionSteps, nil},
	{"deletions-wait", "inexact without a fault", consumerSteps, nil},
	{"cleaner-waits", "inexact without a fault", transactionSteps, nil},
	{"starts-first", "input is lost", consumerSteps, []kind{lostPins}},
	{"check-start", "input is lost", consumerSteps, []kind{lostPins}},
	{"check-compaction", "key of the changelog is lost", transactionSteps, []kind{lostPins}},
	{"check-history", "after the checkpoint's time", consumerSteps, []kind{lostResults}},
}

// TestEachCutRuleIsNeeded logs the shortest counterexample of each rule.
func TestEachCutRuleIsNeeded(t *testing.T) {
	for _, r := range cutRules {
		t.Run(r.name, func(t *testing.T) {
			counterexample := searchCut(t, r.application, budgetOf(r.faults...), r.name, r.violation)
			if counterexample == "" {
				t.Fatalf("no violation contains %q with this rule disabled", r.violation)
			}
			t.Log(counterexample)
		})
	}
}

// searchCut explores all states breadth first. It returns the first violation that contains wanted, with its steps, or "".
func searchCut(t *testing.T, application []applicationStep, may budget, without, wanted string) string {
	type reached struct {
		model  cutModel
		step   string
		before *reached
	}
	m := &cutModel{remaining: may, without: without}
	steps := m.listSteps(application)
	visited := make(map[cutModel]bool)
	for queue := []*reached{{model: *m}}; len(queue) > 0; queue = queue[1:] {
		from := queue[0]
		if violation := from.model.findViolation(may); violation != "" && strings.Contains(violation, wanted) {
			var trace string
			for at := from; at.before != nil; at = at.before {
				trace = "\n" + at.step + trace
			}
			return violation + ":" + trace
		}
		for _, step := range steps {
			*m = from.model
			if m.phase != written && step.do() && !visited[*m] {
				visited[*m] = true
				queue = append(queue, &reached{*m, step.description, from})
			}
		}
	}
	t.Logf("%d states", len(visited))
	return ""
}

// findViolation returns what is wrong with a written checkpoint, or "". initial is the budget with which the history began.
func (m *cutModel) findViolation(initial budget) string {
	switch {
	case m.phase != written:
		return ""
	case m.isExact:
		return m.checkRestore()
	case m.remaining == initial:
		return "the checkpoint is inexact without a fault"
	}
	return ""
}
