package main

import (
	"cmp"
	"hash/maphash"
	"strings"
	"testing"

	"github.com/travisjeffery/jocko/test/tier"
)

// backupBudget allows that many records and checkpoints, and one event for each further argument.
func backupBudget(records, rounds int, events ...kind) budget {
	return budgetOf(events...).with(appends, records).with(checkpoints, rounds)
}

// TestBackupInvariantsHold checks in every reachable state that:
//   - Each retained checkpoint resolves to one history, in which no deleted key returns and no record is missing.
//   - The backup's end decreases only after an unclean election.
//   - Once the faults end, the backup catches up, and the garbage behind its position is collected.
func TestBackupInvariantsHold(t *testing.T) {
	checkAllBackupStates(t, map[string]budget{
		"an election and a late action":  backupBudget(2, 1, cleanElections, lateActions),
		"an unclean election":            backupBudget(3, 1, uncleanElections),
		"a power loss and a late PUT":    backupBudget(2, 2, powerLosses, latePuts),
		"a purge and a rewrite":          backupBudget(2, 1, cleanings, cleanings, rewrites),
		"retention and an election":      backupBudget(2, 1, retentions, cleanElections),
		"an exclusion and a lost object": backupBudget(1, 2, exclusions, lostObjects),
		"a copy":                         backupBudget(1, 3, clusterCopies),
	})
}

func TestBackupInvariantsHoldInLargerSpaces(t *testing.T) {
	tier.Integration(t)
	checkAllBackupStates(t, map[string]budget{
		"a purge and an unclean election":   backupBudget(3, 1, cleanings, cleanings, uncleanElections),
		"a purge and an election":           backupBudget(2, 1, cleanings, cleanings, cleanElections),
		"retention and an unclean election": backupBudget(3, 1, retentions, uncleanElections),
		"an exclusion and late events":      backupBudget(1, 2, exclusions, cleanElections, latePuts, lateActions),
		"a copy and a late PUT":             backupBudget(1, 3, clusterCopies, latePuts),
	})
}

func checkAllBackupStates(t *testing.T, budgets map[string]budget) {
	for name, may := range budgets {
		t.Run(name, func(t *testing.T) {
			if counterexample := searchBackup(t, may, "", ""); counterexample != "" {
				t.Fatal(counterexample)
			}
		})
	}
}

// backupRules has the rules in the order of decision 0079, with what happens without each.
var backupRules = []struct {
	name, violation string
	limits          budget
}{
	{"flush", "loses records", backupBudget(1, 0, powerLosses)},
	{"chain-index", "lacks an object", backupBudget(1, 2, exclusions)},
	{"chain-order", "never catches up", backupBudget(1, 0, uncleanElections)},
	{"current-epoch", "lacks an object", backupBudget(2, 2, cleanElections)},
	{"new-epoch", "lacks an object", backupBudget(2, 2, powerLosses, lateActions)}, // decision 0007
	{"not-behind", "loses records", backupBudget(1, 0, lateActions)},
	{"chain-start", "lacks an object", backupBudget(2, 2, retentions, cleanElections)},
	{"last-epoch", "mixes two histories", backupBudget(3, 1, uncleanElections)},
	{"log-end", "never catches up", backupBudget(1, 0, uncleanElections)},
	{"log-start", "never catches up", backupBudget(1, 0, retentions)},
	{"purged-to", "deleted key returns", backupBudget(2, 1, cleanings, cleanings)},
	{"excluded-record", "lacks an object", backupBudget(1, 2, exclusions)},
	{"excluded-leader", "lacks an object", backupBudget(1, 2, exclusions)},
	{"compacted-to", "lacks a record", backupBudget(2, 1, cleanings)},
	{"old-end", "loses records", backupBudget(2, 0, rewrites)},
	{"older-chains", "garbage stays", backupBudget(1, 0, rewrites)},
	{"orphans", "garbage stays", backupBudget(1, 0, latePuts)},
	{"deleted-topics", "garbage stays", backupBudget(1, 0, exclusions)},
	{"expire-first", "lacks an object", backupBudget(1, 2, retentions)},
	{"broken", "never catches up", backupBudget(1, 0, lostObjects)},
	{"claim", "only writer stops", backupBudget(0, 1, latePuts)},
	{"one-writer", "lacks an object", backupBudget(1, 2, clusterCopies)},
	{"unique-numbers", "lacks an object", backupBudget(1, 3, clusterCopies, latePuts)},
}

// TestEachBackupRuleIsNeeded logs the shortest counterexample of each rule.
func TestEachBackupRuleIsNeeded(t *testing.T) {
	for _, r := range backupRules {
		t.Run(r.name, func(t *testing.T) {
			counterexample := searchBackup(t, r.limits, r.name, r.violation)
			if counterexample == "" {
				t.Fatalf("no violation contains %q with this rule disabled", r.violation)
			}
			t.Log(counterexample)
		})
	}
}

// A backupTrace is a list of steps, from the last to the first.
type backupTrace struct {
	step   *backupStep
	before *backupTrace
}

func (t *backupTrace) String() string {
	if t == nil {
		return ""
	}
	return t.before.String() + "\n" + t.step.description
}

// searchBackup explores all states breadth first. It returns the first violation that contains wanted, with its steps, or "".
func searchBackup(t *testing.T, may budget, without, wanted string) string {
	type reached struct {
		model backupModel
		trace *backupTrace
	}
	m := &backupModel{remaining: may, without: without}
	m.lastEpoch = 1
	m.clusters[0].leader = uploader{epoch: 1, index: 1}
	m.checkpoints[0].presence = stored
	steps := append(m.listSteps("", &m.clusters[0]), m.listSteps("in the copy, ", &m.clusters[1])...)
	visited := newSeen()
	for queue := []*reached{{model: *m}}; len(queue) > 0; queue = queue[1:] {
		from := queue[0]
		for i, step := range steps {
			*m = from.model
			isAllowed := step.cluster.leader.epoch != 0 && (step.event == unlimited || m.remaining.spend(step.event))
			if !isAllowed || !step.do() {
				continue
			}
			isNew := visited.add(maphash.Comparable(visited.seed, m.backupState), m.remaining)
			if !isNew && m.violation == "" {
				continue
			}
			next := &reached{*m, &backupTrace{&steps[i], from.trace}}
			violation := cmp.Or(next.model.violation, m.checkRetained(), m.settle())
			if violation != "" && strings.Contains(violation, wanted) {
				return violation + ":" + next.trace.String()
			}
			if next.model.violation == "" {
				queue = append(queue, next)
			}
		}
	}
	t.Logf("%d states", visited.count)
	return ""
}
