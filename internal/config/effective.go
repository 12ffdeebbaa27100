package config

// The values in force where Kafka's default isn't ours. The controller and the brokers both need
// them, of the same configs: a topic's own, the cluster's, and what the node that decides was
// started with. A node that is started with min.insync.replicas makes that the cluster's.

// MinISRSet is min.insync.replicas as it is set, 0 where it isn't.
func MinISRSet(l Lookup) int {
	if !MinInsyncReplicas.IsSet(l) {
		return 0
	}
	return MinInsyncReplicas.In(l)
}

// MinISR is min.insync.replicas in force for a partition of n replicas: as set, or all of them
// where that is fewer, as in Kafka. Where it isn't set it is 2 of three, so that an acknowledged
// record is in two places, and 1 below that.
func MinISR(set, n int) int {
	switch {
	case set > 0:
		return min(set, n)
	case n >= 3:
		return 2
	}
	return 1
}

// ReplicationFactor is default.replication.factor in force in a cluster of so many registered
// brokers: as set, or the smaller of 3 and that number.
func ReplicationFactor(l Lookup, brokers int) int {
	if DefaultReplicationFactor.IsSet(l) {
		return DefaultReplicationFactor.In(l)
	}
	return max(min(3, brokers), 1)
}
