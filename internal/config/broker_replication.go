package config

// RackAware is the class name of Kafka's rack-aware replica selector.
const RackAware = "org.apache.kafka.common.replica.RackAwareReplicaSelector"

// Keys for replication, ISR maintenance and leader balancing.
var (
	AutoLeaderRebalanceEnable = Bool{declare(Brokers, Key{
		Name: "auto.leader.rebalance.enable", Type: TypeBoolean, Default: "true", Importance: High,
		Doc: "Whether leadership is automatically moved back to preferred replicas.",
	})}
	LeaderImbalanceCheckIntervalSeconds = Seconds{declare(Brokers, Key{
		Name: "leader.imbalance.check.interval.seconds", Type: TypeLong, Default: "300",
		Rule: atLeast(1), Importance: High,
		Doc: "How often the controller moves leadership back to in-sync preferred replicas. Each check moves all such partitions, in batches of 500.",
	})}
	ReplicaLagTimeMaxMs = Millis{declare(Brokers, Key{
		Name: "replica.lag.time.max.ms", Type: TypeLong, Default: "30000", Importance: High,
		Doc: "How long a follower may lag before it is removed from the ISR.",
	})}
	ReplicaSelectorClass = Text{declare(Brokers, Key{
		Name: "replica.selector.class", Type: TypeString, Null: true, Rule: oneOf(RackAware),
		Importance: Medium,
		Doc:        "Selector for a consumer's preferred read replica. If not set, consumers read from the leader. The rack-aware selector chooses an in-sync replica in the consumer's rack (client.rack), if there is one.",
	})}
	NumReplicaFetchers = Int{declare(Brokers, Key{
		Name: "num.replica.fetchers", Type: TypeInt, Default: "1", Rule: atLeast(1), Importance: High, Mode: ClusterWide,
		DefaultNote: "if not set, one for every four CPUs, from 1 to 8, and fewer in a cluster of more than five brokers; Kafka's default is 1.",
		Doc: "Number of fetchers with which a broker replicates from each leader, each on its own connection. " +
			"At most 64 are used, and at most 512 divided by the number of other brokers. If not set, the number follows the broker's CPUs.",
	})}
	ReplicaFetchWaitMaxMs = Millis{declare(Brokers, Key{
		Name: "replica.fetch.wait.max.ms", Type: TypeInt, Default: "500", Importance: High,
		Doc: "How long a leader waits for new records before responding to a follower's fetch. While there is no traffic, the wait grows to at most eight times this value.",
	})}
	ReplicaFetchBackoffMs = Millis{declare(Brokers, Key{
		Name: "replica.fetch.backoff.ms", Type: TypeInt, Default: "1000", Rule: atLeast(0),
		Importance: Medium,
		Doc:        "Maximum backoff of a follower after a fetch error. The backoff starts at 20 ms and doubles each time.",
	})}
	ReplicaFetchMaxBytes = Bytes{declare(Brokers, Key{
		Name: "replica.fetch.max.bytes", Type: TypeInt, Default: "1048576", Rule: atLeast(0),
		Importance: Medium,
		Doc:        "Maximum bytes per partition in a follower's fetch. A larger batch is returned on its own.",
	})}
	ReplicaFetchResponseMaxBytes = Bytes{declare(Brokers, Key{
		Name: "replica.fetch.response.max.bytes", Type: TypeInt, Default: "10485760",
		Rule: atLeast(0), Importance: Medium,
		Doc: "Maximum bytes of records in one fetch response to a follower; at most 64 MiB is used. A larger first batch is still returned.",
	})}
	FollowerReplicationThrottledRate = Bytes{declare(Brokers, Key{
		Name: "follower.replication.throttled.rate", Internal: true, Type: TypeLong,
		Default: "9223372036854775807", Rule: atLeast(0), Importance: Medium, Mode: ClusterWide,
		Doc: "Maximum rate, in bytes per second, at which a broker fetches for the out-of-sync replicas listed in follower.replication.throttled.replicas.",
	})}
	LeaderReplicationThrottledRate = Bytes{declare(Brokers, Key{
		Name: "leader.replication.throttled.rate", Internal: true, Type: TypeLong,
		Default: "9223372036854775807", Rule: atLeast(0), Importance: Medium, Mode: ClusterWide,
		Doc: "Maximum rate, in bytes per second, at which a broker sends to out-of-sync followers of the replicas listed in leader.replication.throttled.replicas.",
	})}
	ReplicaAlterLogDirsIoMaxBytesPerSecond = Bytes{declare(Brokers, Key{
		Name: "replica.alter.log.dirs.io.max.bytes.per.second", Internal: true, Type: TypeLong,
		Default: "9223372036854775807", Rule: atLeast(0), Importance: Medium, Mode: ClusterWide,
		Doc: "Maximum rate, in bytes per second, of replica moves between log directories.",
	})}
)
