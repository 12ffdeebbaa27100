package main

import (
	"cmp"
	"hash/maphash"
	"strings"
	"testing"

	"github.com/travisjeffery/jocko/test/tier"
)

// TestTierInvariantsHold checks in every reachable state that:
//   - Each offset from the committed start to the high watermark is readable from the leader's log or from its image of the chain.
//   - The log and the chain form one history, and a clean election discards no log.
//   - The chain has the outcome of each evicted transaction.
//   - The start that clients see moves only by a deletion.
//
// Three unclean elections can join two histories: a replica that has evicted the offsets in which it differs from the chain keeps
// its later records, if their epoch is not older than the chain's.
func TestTierInvariantsHold(t *testing.T) {
	checkAllTierStates(t, map[string]budget{
		"a transaction and an election":   backupBudget(3, 0, transactions, cleanElections),
		"a deletion and the collector":    backupBudget(2, 1, retentions),
		"a deletion and an election":      backupBudget(2, 0, retentions, cleanElections),
		"a late commit and the collector": backupBudget(2, 1, lateActions),
		"two unclean elections":           backupBudget(3, 0, uncleanElections, uncleanElections),
	})
}

func TestTierInvariantsHoldInLargerSpaces(t *testing.T) {
	tier.Integration(t)
	checkAllTierStates(t, map[string]budget{
		"a deletion and two unclean elections": backupBudget(2, 0, retentions, uncleanElections, uncleanElections),
		"both elections and a late commit":     backupBudget(2, 0, cleanElections, uncleanElections, lateActions),
		"a deletion and a late commit":         backupBudget(2, 0, retentions, lateActions),
		"a repeated upload":                    backupBudget(3, 1, latePuts),
	})
}

func checkAllTierStates(t *testing.T, budgets map[string]budget) {
	for name, may := range budgets {
		t.Run(name, func(t *testing.T) {
			if counterexample := searchTier(t, may, "", ""); counterexample != "" {
				t.Fatal(counterexample)
			}
		})
	}
}

// tierRules has the rules in the order of decision 0080, with what happens without each.
var tierRules = []struct {
	name, violation string
	limits          budget
}{
	{"current-epoch", "two histories", backupBudget(2, 0, uncleanElections)},
	{"committed-end", "unreadable", backupBudget(2, 0, lateActions)},
	{"ceiling", "unreadable", backupBudget(1, 0)},
	{"committed-upload", "unreadable", backupBudget(1, 0)},
	{"stable-end", "lacks its outcome", backupBudget(1, 0, transactions)},
	{"chain-start", "start moves", backupBudget(1, 0)},
	{"restart", "reuse an offset", backupBudget(1, 0, uncleanElections)},
	{"last-epoch", "two histories", backupBudget(2, 0, uncleanElections, uncleanElections)},
	{"always-in-backup", "unreadable", backupBudget(1, 1)},
}

// TestEachTierRuleIsNeeded logs the shortest counterexample of each rule.
func TestEachTierRuleIsNeeded(t *testing.T) {
	for _, r := range tierRules {
		t.Run(r.name, func(t *testing.T) {
			counterexample := searchTier(t, r.limits, r.name, r.violation)
			if counterexample == "" {
				t.Fatalf("no violation contains %q with this rule disabled", r.violation)
			}
			t.Log(counterexample)
		})
	}
}

// searchTier is searchBackup for the model of tiered storage.
func searchTier(t *testing.T, may budget, without, wanted string) string {
	type reached struct {
		model tierModel
		trace *backupTrace
	}
	m := &tierModel{remaining: may, without: without}
	m.epoch = 1
	m.replicas[0].epoch = 1
	steps := m.listSteps()
	visited := newSeen()
	for queue := []*reached{{model: *m}}; len(queue) > 0; queue = queue[1:] {
		from := queue[0]
		queue[0] = nil // the states are large
		for i, step := range steps {
			*m = from.model
			if step.event != unlimited && !m.remaining.spend(step.event) || !step.do() {
				continue
			}
			if !visited.add(maphash.Comparable(visited.seed, m.tierState), m.remaining) && m.violation == "" {
				continue
			}
			next := &reached{*m, &backupTrace{&steps[i], from.trace}}
			violation := cmp.Or(m.violation, m.check())
			if violation != "" && strings.Contains(violation, wanted) {
				return violation + ":" + next.trace.String()
			}
			if m.violation == "" {
				queue = append(queue, next)
			}
		}
	}
	t.Logf("%d states", visited.count)
	return ""
}
