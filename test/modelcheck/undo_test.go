package main

import (
	"cmp"
	"strings"
	"testing"
)

var undoBudget = budgetOf(undoWrites, undoTransactions, undoTrims, undoTrims, undoDeletions, undoReplacements, undoLostObjects, undoElections)

// TestUndoInvariantsHold checks in every reachable state that:
//   - Each acknowledged record is on the disk, or a checkpoint can restore it.
//   - A replacement that fails leaves the live topic in place.
//   - Once the faults end, the deleted and trimmed records leave the disk.
func TestUndoInvariantsHold(t *testing.T) {
	if counterexample := searchUndo(t, "", ""); counterexample != "" {
		t.Fatal(counterexample)
	}
}

// undoRules has the rules in the order of decision 0086, with what happens without each.
var undoRules = []struct{ name, violation string }{
	{"deletion-hides", "nor restorable"},
	{"new-epoch", "nor restorable"},
	{"wait-for-uploads", "nor restorable"},
	{"wait-for-transactions", "nor restorable"},
	{"check-objects", "nor restorable"},
	{"write-first", "nor restorable"},
	{"spare", "nor restorable"},
	{"trim-hides", "nor restorable"},
	{"untrimmed-first", "nor restorable"},
	{"release-to-cut", "nor restorable"},
	{"restore-first", "leaves no topic"},
}

// TestEachUndoRuleIsNeeded logs the shortest counterexample of each rule.
func TestEachUndoRuleIsNeeded(t *testing.T) {
	for _, r := range undoRules {
		t.Run(r.name, func(t *testing.T) {
			counterexample := searchUndo(t, r.name, r.violation)
			if counterexample == "" {
				t.Fatalf("no violation contains %q with this rule disabled", r.violation)
			}
			t.Log(counterexample)
		})
	}
}

// searchUndo explores all states breadth first. It returns the first violation that contains wanted, with its steps, or "".
func searchUndo(t *testing.T, without, wanted string) string {
	type reached struct {
		model undoModel
		trace string
	}
	m := &undoModel{remaining: undoBudget, without: without}
	steps := m.listSteps()
	visited := make(map[undoModel]bool)
	for queue := []reached{{model: *m}}; len(queue) > 0; queue = queue[1:] {
		from := queue[0]
		if violation := cmp.Or(from.model.findViolation(), from.model.checkSettled()); violation != "" && strings.Contains(violation, wanted) {
			return violation + ":" + from.trace
		}
		for _, step := range steps {
			*m = from.model
			if !step.isPossible() || step.event != unlimited && !m.remaining.spend(step.event) {
				continue
			}
			step.do()
			if !visited[*m] {
				visited[*m] = true
				queue = append(queue, reached{*m, from.trace + "\n" + step.description})
			}
		}
	}
	t.Logf("%d states", len(visited))
	return ""
}
