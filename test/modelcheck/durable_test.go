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

// TestDivergedLogLosesElectionAfterOutage explores the histories in which the rule last-known-elr has its
// counterexample, with the rule enabled.
func TestDivergedLogLosesElectionAfterOutage(t *testing.T) {
	checkStatesAfter(t, divergedOpening, budgetOf(records, records, fences, fences, outages), topicConfig{durable: true})
}
