package config

// RackAware is the name by which Kafka knows the choice of a replica in the consumer's rack.
const RackAware = "org.apache.kafka.common.replica.RackAwareReplicaSelector"

// How followers fetch, who is in sync, and who leads.
var (
	AutoLeaderRebalanceEnable = Bool{declare(Brokers, Key{
		Name: "auto.leader.rebalance.enable", Type: TypeBoolean, Default: "true", Importance: High,
		Doc: "Whether leadership returns to preferred replicas by itself.",
	})}
	LeaderImbalanceCheckIntervalSeconds = Int{declare(Brokers, Key{
		Name: "leader.imbalance.check.interval.seconds", Type: TypeLong, Default: "300",
		Rule: atLeast(1), Importance: High,
		Doc: "How often the controller has leadership return to preferred replicas that are in sync. Each check moves all of them, 500 at a time.",
	})}
	ReplicaLagTimeMaxMs = Millis{declare(Brokers, Key{
		Name: "replica.lag.time.max.ms", Type: TypeLong, Default: "30000", Importance: High,
		Doc: "How long a follower may lag behind before it leaves the in-sync replicas.",
	})}
	ReplicaSelectorClass = Text{declare(Brokers, Key{
		Name: "replica.selector.class", Type: TypeString, Null: true, Rule: oneOf(RackAware),
		Importance: Medium,
		Doc:        "Who chooses the replica that a consumer reads from. Not set, it is the leader; with this class a replica in sync of the consumer's rack (client.rack), if there is one.",
	})}
	ReplicaFetchWaitMaxMs = Millis{declare(Brokers, Key{
		Name: "replica.fetch.wait.max.ms", Type: TypeInt, Default: "500", Importance: High,
		Doc: "How long a leader that has nothing new waits before it answers a follower. While nothing comes, it waits longer each time, up to eight times as long.",
	})}
	ReplicaFetchBackoffMs = Millis{declare(Brokers, Key{
		Name: "replica.fetch.backoff.ms", Type: TypeInt, Default: "1000", Rule: atLeast(0),
		Importance: Medium,
		Doc:        "The longest rest of a follower after an error. The first is 20 ms, and each is twice as long as the one before.",
	})}
	ReplicaFetchMaxBytes = Bytes{declare(Brokers, Key{
		Name: "replica.fetch.max.bytes", Type: TypeInt, Default: "1048576", Rule: atLeast(0),
		Importance: Medium,
		Doc:        "Bytes of one partition that a follower asks for at a time. A batch that is larger comes by itself.",
	})}
	ReplicaFetchResponseMaxBytes = Bytes{declare(Brokers, Key{
		Name: "replica.fetch.response.max.bytes", Type: TypeInt, Default: "10485760",
		Rule: atLeast(0), Importance: Medium,
		Doc: "Maximum bytes of records in one fetch response to a follower; at most 64 MiB is used. A larger first batch is still returned.",
	})}
	FollowerReplicationThrottledRate = Bytes{declare(Brokers, Key{
		Name: "follower.replication.throttled.rate", Internal: true, Type: TypeLong,
		Default: "9223372036854775807", Rule: atLeast(0), Importance: Medium, Mode: ClusterWide,
		Doc: "Bytes a second that a broker fetches for replicas that follower.replication.throttled.replicas names and that aren't in sync.",
	})}
	LeaderReplicationThrottledRate = Bytes{declare(Brokers, Key{
		Name: "leader.replication.throttled.rate", Internal: true, Type: TypeLong,
		Default: "9223372036854775807", Rule: atLeast(0), Importance: Medium, Mode: ClusterWide,
		Doc: "Bytes a second that a broker sends to followers that aren't in sync, of replicas that leader.replication.throttled.replicas names.",
	})}
	ReplicaAlterLogDirsIoMaxBytesPerSecond = Bytes{declare(Brokers, Key{
		Name: "replica.alter.log.dirs.io.max.bytes.per.second", Internal: true, Type: TypeLong,
		Default: "9223372036854775807", Rule: atLeast(0), Importance: Medium, Mode: ClusterWide,
		Doc: "Bytes a second that moves between log dirs may copy.",
	})}
)
