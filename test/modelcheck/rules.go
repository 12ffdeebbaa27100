package main

// rules are the rules of the protocol that the checker can do without, to show that each is needed. The
// checker changes what it gives the shipped code to see, or passes over what that code says; the code
// itself has no switch.
type rules struct {
	maximalISR      bool
	minISR          bool
	highWatermark   bool
	epochStart      bool
	newProgress     bool
	brokerEpochs    bool
	fencing         bool
	partitionEpochs bool
	doubt           bool
	truncation      bool
	fencedAnswers   bool
	divergenceFirst bool
	epochTruncation bool
	uncleanRestart  bool
	cleanElection   bool
	rounds          bool
	proposedConfirm bool
	eligibleConfirm bool
}

// A rule can be done without.
type rule struct {
	name, says string
	without    rules
	may        budget // what has to happen before it is missed
}

var allRules = []rule{
	{
		"maximal-isr", "the high watermark waits for whoever may be in sync by now",
		rules{maximalISR: true},
		some(records, shrinks),
	},
	{
		"min-isr", "the high watermark stays while fewer than min.insync.replicas are in sync",
		rules{minISR: true},
		some(records, shrinks, crashes),
	},
	{
		"high-watermark", "a replica that joins the ISR has what is committed",
		rules{highWatermark: true},
		some(records, shrinks),
	},
	{
		"epoch-start", "a replica that joins the ISR has what earlier leaders left (KAFKA-7128)",
		rules{epochStart: true},
		some(records, shrinks, fences, delays),
	},
	{
		"new-progress", "what a leader knows of its followers ends with its epoch",
		rules{newProgress: true},
		some(records, records, fences, elections),
	},
	{
		"broker-epochs", "the process that joins the ISR is the one that fetched (KIP-903)",
		rules{brokerEpochs: true},
		some(records, crashes),
	},
	{
		"fencing", "a broker that joins the ISR isn't fenced (KIP-841)",
		rules{fencing: true},
		some(records, fences),
	},
	{
		"partition-epochs", "a proposal counts only in the epochs that it was made in (KIP-497)",
		rules{partitionEpochs: true},
		some(records, shrinks, unknown),
	},
	{
		"doubt", "a proposal that wasn't answered may still be carried out",
		rules{doubt: true},
		some(records, shrinks, unknown),
	},
	{
		"truncation", "a follower cuts its log where the epochs part, not at its high watermark (KIP-101)",
		rules{truncation: true},
		some(records, fences),
	},
	{
		"fenced-answers", "a follower drops an answer of an older epoch (KAFKA-18991)",
		rules{fencedAnswers: true},
		some(records, records, fences, elections, delays),
	},
	{
		"divergence-first", "a log is cut before the high watermark of the same answer counts (KAFKA-14704)",
		rules{divergenceFirst: true},
		some(records, records, fences),
	},
	{
		"epoch-truncation", "leader epochs are cut even if no record is (KAFKA-10706)",
		rules{epochTruncation: true},
		some(records, fences, elections),
	},
	{
		"unclean-restart", "a broker that crashed isn't in sync or eligible any more (KAFKA-18635)",
		rules{uncleanRestart: true},
		some(records, crashes, stops),
	},
	{
		"clean-election", "only a replica that is in sync, or eligible, is elected (KIP-966)",
		rules{cleanElection: true},
		some(records, shrinks, fences, fences),
	},
	{
		"rounds", "leadership is confirmed by fetches that follow the request, not by recent ones",
		rules{rounds: true},
		some(fences),
	},
	{
		"proposed-confirm", "a replica that may have joined the ISR must confirm the leadership",
		rules{proposedConfirm: true},
		some(records, shrinks, fences),
	},
	{
		"eligible-confirm", "an eligible leader replica must confirm the leadership",
		rules{eligibleConfirm: true},
		some(records, shrinks, shrinks, fences),
	},
}

// some is a budget for one thing of each kind, and one more for each time that a kind is repeated.
func some(what ...kind) budget {
	var b budget
	for _, k := range what {
		b = b.with(k, b.of(k)+1)
	}
	return b
}
