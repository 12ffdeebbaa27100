package main

// rules lists the protocol rules that the checker can disable to show that each is necessary. It does so by altering
// the inputs of the production code or ignoring its results; that code has no switches.
type rules struct {
	maximalISR      bool
	minISR          bool
	highWatermark   bool
	epochStart      bool
	newProgress     bool
	brokerEpochs    bool
	fencing         bool
	partitionEpochs bool
	unknownOutcome  bool
	truncation      bool
	fencedResponses bool
	divergenceFirst bool
	epochTruncation bool
	uncleanRestart  bool
	cleanElection   bool
	rounds          bool
	proposedConfirm bool
	eligibleConfirm bool
	directories     bool
	leaderFlush     bool
	followerFlush   bool
	durableMode     bool
	lastKnownELR    bool
}

// A rule describes one protocol rule that can be disabled.
type rule struct {
	name, description string
	disabled          rules
	limits            budget // events needed for a counterexample
}

// topic returns the configs that a counterexample needs.
func (r rule) topic() topicConfig {
	switch {
	case r.disabled.directories:
		// With the default min.insync.replicas, a broker that restarts on another volume is never the only candidate,
		// so it loses its eligibility as after a crash.
		return topicConfig{minISR: 1}
	case r.disabled.leaderFlush:
		// With the default min.insync.replicas, a follower has flushed each committed record, and the election waits
		// for that follower.
		return topicConfig{minISR: 1, durable: true}
	case r.disabled.followerFlush, r.disabled.durableMode, r.disabled.lastKnownELR:
		return topicConfig{durable: true}
	}
	return topicConfig{}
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

// opening returns the steps after which the search for a counterexample starts, if any.
func (r rules) opening() []string {
	if r.lastKnownELR {
		return divergedOpening
	}
	return nil
}

var allRules = []rule{
	{
		"maximal-isr", "the high watermark waits for every replica that may be in the ISR",
		rules{maximalISR: true},
		budgetOf(records, shrinks),
	},
	{
		"min-isr", "the high watermark stays while fewer than min.insync.replicas are in sync",
		rules{minISR: true},
		budgetOf(records, shrinks, crashes),
	},
	{
		"high-watermark", "a replica that joins the ISR has all committed records",
		rules{highWatermark: true},
		budgetOf(records, shrinks),
	},
	{
		"epoch-start", "a replica that joins the ISR has reached the leader epoch start offset (KAFKA-7128)",
		rules{epochStart: true},
		budgetOf(records, shrinks, fences, delays),
	},
	{
		"new-progress", "follower progress is reset in each leader epoch",
		rules{newProgress: true},
		budgetOf(records, records, fences, elections),
	},
	{
		"broker-epochs", "the process that joins the ISR is the one that fetched (KIP-903)",
		rules{brokerEpochs: true},
		budgetOf(records, crashes),
	},
	{
		"fencing", "a broker that joins the ISR isn't fenced (KIP-841)",
		rules{fencing: true},
		budgetOf(records, fences),
	},
	{
		"partition-epochs", "a proposal counts only in the epochs that it was made in (KIP-497)",
		rules{partitionEpochs: true},
		budgetOf(records, shrinks, unknown),
	},
	{
		"doubt", "a proposal without a response may still be committed",
		rules{unknownOutcome: true},
		budgetOf(records, shrinks, unknown),
	},
	{
		"truncation", "a follower truncates where the epochs diverge, not at its high watermark (KIP-101)",
		rules{truncation: true},
		budgetOf(records, fences),
	},
	{
		"fenced-responses", "a follower discards a response from an older epoch (KAFKA-18991)",
		rules{fencedResponses: true},
		budgetOf(records, records, fences, elections, delays),
	},
	{
		"divergence-first", "divergence takes precedence over the high watermark in the same response (KAFKA-14704)",
		rules{divergenceFirst: true},
		budgetOf(records, records, fences),
	},
	{
		"epoch-truncation", "leader epochs are truncated even if no record is (KAFKA-10706)",
		rules{epochTruncation: true},
		budgetOf(records, fences, elections),
	},
	{
		"unclean-restart", "a broker that crashed isn't in sync or eligible any more (KAFKA-18635)",
		rules{uncleanRestart: true},
		budgetOf(records, crashes, stops),
	},
	{
		"clean-election", "only a replica that is in sync, or eligible, is elected (KIP-966)",
		rules{cleanElection: true},
		budgetOf(records, shrinks, fences, fences),
	},
	{
		"rounds", "leadership is confirmed by fetches that follow the request, not by recent ones",
		rules{rounds: true},
		budgetOf(fences),
	},
	{
		"proposed-confirm", "a replica that may have joined the ISR must confirm the leadership",
		rules{proposedConfirm: true},
		budgetOf(records, shrinks, fences),
	},
	{
		"eligible-confirm", "an eligible leader replica must confirm the leadership",
		rules{eligibleConfirm: true},
		budgetOf(records, shrinks, shrinks, fences),
	},
	{
		"directories", "a replica that is assigned to a replacement directory loses its eligibility",
		rules{directories: true},
		budgetOf(records, fences, fences, swaps, swaps),
	},
	{
		"leader-flush", "in the durable mode, the high watermark does not pass the leader's flushed offset",
		rules{leaderFlush: true},
		budgetOf(records, outages, fences, fences),
	},
	{
		"follower-flush", "in the durable mode, a follower reports its position only once it has flushed its log",
		rules{followerFlush: true},
		budgetOf(records, outages),
	},
	{
		"durable-mode", "a topic that must survive a power failure of all brokers is in the durable mode",
		rules{durableMode: true},
		budgetOf(records, outages),
	},
	{
		"last-known-elr", "a replica outside the last known ELR cannot win an election with a later leader epoch",
		rules{lastKnownELR: true},
		budgetOf(records, records, fences, fences, outages),
	},
}

// budgetOf returns a budget that allows one event for each argument.
func budgetOf(events ...kind) budget {
	var b budget
	for _, k := range events {
		b = b.with(k, b.remaining(k)+1)
	}
	return b
}
