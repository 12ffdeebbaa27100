package jockotest

import (
	"context"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/testing/fault"
)

// A FaultRule makes the next client requests that match it fail. Replication is never affected. If several rules match a
// partition of a request, the oldest applies.
type FaultRule struct {
	// API is "Produce", "Fetch", "OffsetCommit" or "EndTxn". "Fetch" also matches a consumer that is waiting for records.
	API string
	// Topic, Partition and ClientID restrict the rule, unless they are "" or nil. EndTxn has no topic or partition.
	Topic     string
	Partition *int32
	ClientID  string
	// Count is the number of requests to affect. 0 means 1, and -1 means all until Fault.Remove.
	Count int

	// Exactly one of the remaining fields must be set.

	// Error is the name of a Kafka error, such as "NOT_ENOUGH_REPLICAS". The matching partitions get it and store nothing.
	// The request's other partitions are served as usual.
	Error string
	// Delay holds the response back after the work is done.
	Delay time.Duration
	// DropResponse closes the connection after the work is done, so the client cannot know whether it was.
	DropResponse bool
}

// A Fault is a rule that has been added. Most clients retry silently, so a test should check its hits.
type Fault struct {
	tb   testing.TB
	rule *fault.Rule
}

// AddFault adds a rule for the requests to any broker. It outlasts restarts. An invalid rule fails the test.
func (c *Cluster) AddFault(rule FaultRule) *Fault {
	c.tb.Helper()
	return c.addFault(rule, fault.AnyBroker)
}

// AddFault is like Cluster.AddFault, but only for the requests to this broker.
func (b *Broker) AddFault(rule FaultRule) *Fault {
	b.tb.Helper()
	if len(b.cluster.Brokers) == 1 { // it may have any node.id
		return b.cluster.AddFault(rule)
	}
	return b.cluster.addFault(rule, metadata.BrokerID(b.local.ID))
}

func (c *Cluster) addFault(rule FaultRule, broker metadata.BrokerID) *Fault {
	c.tb.Helper()
	added, err := c.faults.Add(fault.Spec(rule), broker)
	must(c.tb, err)
	return &Fault{c.tb, added}
}

// Hits returns the number of requests that the rule has affected. A request counts before its client can notice.
func (f *Fault) Hits() int { return f.rule.Hits() }

// WaitForHits waits for at least n hits. It fails the test after 30 seconds, or if n exceeds the rule's Count.
func (f *Fault) WaitForHits(n int) {
	f.tb.Helper()
	withWaitTimeout(f.tb, func(ctx context.Context) error { return f.rule.AwaitHits(ctx, n) })
}

// Remove ends the rule and sends the responses that it delays. It may be called more than once.
func (f *Fault) Remove() { f.rule.Remove() }
