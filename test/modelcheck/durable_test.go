package main

import (
	"testing"

	"github.com/travisjeffery/jocko/test/tier"
)

// TestDurableInvariantsHold explores the durable mode, in which any number of brokers may lose power.
func TestDurableInvariantsHold(t *testing.T) {
	for name, may := range map[string]budget{
		"two outages":             budgetOf(records, outages, outages),
		"an outage and a shrink":  budgetOf(records, outages, shrinks),
		"an outage and a stall":   budgetOf(records, outages, stalls),
		"two records and a crash": budgetOf(records, records, crashes),
	} {
		t.Run(name, func(t *testing.T) { checkAllStates(t, may, topicConfig{durable: true}) })
	}
	t.Run("an outage with one in sync", func(t *testing.T) {
		checkAllStates(t, budgetOf(records, outages), topicConfig{minISR: 1, durable: true})
	})
}

// TestDurableInvariantsHoldInLargerSpaces is TestDurableInvariantsHold for the budgets with the most states.
func TestDurableInvariantsHoldInLargerSpaces(t *testing.T) {
	tier.Integration(t)
	for name, may := range map[string]budget{
		"three crashes":                    budgetOf(records, crashes, crashes, crashes),
		"two records and an outage":        budgetOf(records, records, outages),
		"an outage and a fence":            budgetOf(records, outages, fences),
		"an outage and an unknown outcome": budgetOf(records, outages, shrinks, unknown),
	} {
		t.Run(name, func(t *testing.T) { checkAllStates(t, may, topicConfig{durable: true}) })
	}
}

// divergedOpening leaves broker 2 with an uncommitted record of a later leader epoch than the record that broker 3 is
// about to commit. A search from the initial state runs out of its budget of states before it gets that deep.
var divergedOpening = []string{
	"broker 1 appends a record",
	"broker 3 fetches",
	"broker 1 is fenced while alive",
	"broker 2 applies the metadata",
	"broker 2 appends a record",
	"broker 2 is fenced while alive",
}

// TestDivergedLogWinsElectionAfterOutage records a known violation. The election of the longest log also considers
// replicas outside the last known ELR, and such a replica can have the latest epoch but lack a committed record.
func TestDivergedLogWinsElectionAfterOutage(t *testing.T) {
	m, first, err := newModel(budgetOf(records, records, fences, fences, outages), rules{}, topicConfig{durable: true})
	if err != nil {
		t.Fatal(err)
	}
	res, err := m.searchAfter(first, divergedOpening, 1<<20, func(*result) {})
	if err != nil {
		t.Fatal(err)
	}
	if res.violation == "" {
		t.Fatalf("no violation in %d states; if the election was fixed, require that the invariants hold", res.states)
	}
	t.Logf("%d states\n%s      %s", res.states, m.formatTrace(first, res.trace), res.violation)
}
