package config

import "time"

// Effective values of the keys whose defaults differ from Kafka's. The controller and the brokers both compute them
// from the same layers: topic overrides, cluster defaults, and the static config of the deciding node. A node
// started with min.insync.replicas makes it the cluster default.

// ConfiguredMinISR returns min.insync.replicas, or 0 if it is not set.
func ConfiguredMinISR(l Lookup) int {
	if !MinInsyncReplicas.IsSet(l) {
		return 0
	}
	return MinInsyncReplicas.In(l)
}

// MinISR returns the effective min.insync.replicas of a partition with n replicas. As in Kafka, a configured value
// is capped at n. If configured is 0, the result is 2 for three or more replicas, so that an acknowledged record has
// two copies, and 1 otherwise.
func MinISR(configured, n int) int {
	switch {
	case configured > 0:
		return min(configured, n)
	case n >= 3:
		return 2
	}
	return 1
}

// ReplicationFactor returns the effective default.replication.factor: the configured value, or else the smaller of 3
// and the number of registered brokers.
func ReplicationFactor(l Lookup, brokers int) int {
	if DefaultReplicationFactor.IsSet(l) {
		return DefaultReplicationFactor.In(l)
	}
	return max(min(3, brokers), 1)
}

// ConfiguredReplicaFetchers returns num.replica.fetchers, or 0 if it is not set.
func ConfiguredReplicaFetchers(l Lookup) int {
	if !NumReplicaFetchers.IsSet(l) {
		return 0
	}
	return NumReplicaFetchers.In(l)
}

// DefaultReplicaFetchers returns the effective num.replica.fetchers, if that is not set, of a broker with that many CPUs in a
// cluster of that many brokers.
//
// A fetcher can keep one CPU busy. The broker needs the other CPUs for fetching from other leaders, and for its producers and
// consumers. In a large cluster it already fetches from many leaders in parallel, and more fetchers than CPUs would only make
// the responses smaller.
func DefaultReplicaFetchers(cpus, brokers int) int {
	const cpusPerFetcher, maxFetchers = 4, 8
	if brokers < 2 {
		return 1
	}
	return min(max(cpus/max(cpusPerFetcher, brokers-1), 1), maxFetchers)
}

// ShareInitializeRetryInterval returns the effective group.share.initialize.retry.interval.ms. An attempt gets at least
// as long as one write of the coordinator, or it might never complete.
func ShareInitializeRetryInterval(l Lookup) time.Duration {
	return max(GroupShareInitializeRetryIntervalMs.In(l), OffsetsCommitTimeoutMs.In(l))
}
