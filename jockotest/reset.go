package jockotest

import "testing"

// For returns a handle of the same cluster that reports failures to a subtest. A cluster's methods otherwise fail the test that has
// started the cluster, which ends all of its subtests. The cluster still stops only when that test ends.
func (c *Cluster) For(subtest testing.TB) *Cluster {
	handle := *c
	handle.tb = subtest
	handle.Brokers = nil
	for _, b := range c.Brokers {
		handle.Brokers = append(handle.Brokers, &Broker{tb: subtest, cluster: &handle, local: b.local})
	}
	return &handle
}

// For is like Cluster.For.
func (b *Broker) For(subtest testing.TB) *Broker { return b.cluster.For(subtest).Brokers[b.local.ID-1] }

// Reset returns a cluster that several tests share to its baseline, which is its state at the start unless SetBaseline was called.
// Reset removes the fault rules, makes all brokers available, aborts open transactions, and deletes all records and groups. It then
// restores the baseline's topics, configs, schemas, users, ACLs and quotas.
//
// Clients that are still running keep working. A topic that such a client depends on is emptied instead of being deleted or
// recreated, so its offsets continue where they were. A group with a running member is kept.
//
// Reset fails the test if the cluster has a mirror, or after 30 seconds.
func (c *Cluster) Reset() {
	c.tb.Helper()
	withWaitTimeout(c.tb, c.api.Reset)
}

// SetBaseline makes the current topics, configs, schemas, users, ACLs and quotas the state to which Reset returns. Records and groups
// are never part of the baseline. It fails the test if no broker is available.
func (c *Cluster) SetBaseline() {
	c.tb.Helper()
	withWaitTimeout(c.tb, c.api.SetBaseline)
}

// Reset is Cluster.Reset for the broker's cluster.
func (b *Broker) Reset() {
	b.tb.Helper()
	b.cluster.Reset()
}

// SetBaseline is Cluster.SetBaseline for the broker's cluster.
func (b *Broker) SetBaseline() {
	b.tb.Helper()
	b.cluster.SetBaseline()
}
