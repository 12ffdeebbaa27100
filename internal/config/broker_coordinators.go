package config

const (
	noShareGroups = "Share groups are not supported in this version."
	noWarmups     = "The sticky assignor assigns no warm-up tasks, as in Kafka 4.4."
	noTwoPhase    = "Two-phase commit (KIP-939) is not supported. Kafka also disables it by default."
	noLinger      = "Coordinators batch the records that arrive during the previous write, and never wait for more."
	noSweep       = "Each transaction has its own timer."
	noBackoff     = "A partition waits for the transaction instead of retrying."
)

// Kafka's coordinator keys that are unsupported in this version or have no equivalent in Jocko.
var _ = []*Key{
	declare(Brokers, Key{
		Name: "group.share.assignor.offload.enable", Type: TypeBoolean, Default: "true",
		Importance: Medium, Mode: ClusterWide, Internal: true,
		Status: NotNeeded, Reason: noOffload,
		Doc: "Whether share group assignments are computed in the background.",
	}),
	declare(Brokers, Key{
		Name: "group.streams.assignor.offload.enable", Type: TypeBoolean, Default: "true",
		Importance: Medium, Mode: ClusterWide, Internal: true,
		Status: NotNeeded, Reason: noOffload,
		Doc: "Whether streams group assignments are computed in the background.",
	}),
	declare(Brokers, Key{
		Name: "group.streams.max.warmup.replicas", Type: TypeInt, Default: "20", Rule: atLeast(0),
		Importance: Medium, Internal: true,
		Status: NotNeeded, Reason: noWarmups,
		Doc: "Upper bound of streams.num.warmup.replicas.",
	}),
	declare(Brokers, Key{
		Name: "group.streams.num.warmup.replicas", Type: TypeInt, Default: "2", Rule: atLeast(0),
		Importance: Medium, Internal: true,
		Status: NotNeeded, Reason: noWarmups,
		Doc: "Maximum number of warm-up replicas that a streams group uses at a time.",
	}),
	declare(Brokers, Key{
		Name: "group.streams.topology.description.plugin.class", Type: TypeClass, Null: true,
		Importance: Medium,
		Status:     Unsupported, Reason: "Java plugins cannot be loaded, so topology descriptions are not stored.",
		Doc: "Java class that receives the topology descriptions of streams groups.",
	}),
	declare(Brokers, Key{
		Name: "transaction.two.phase.commit.enable", Type: TypeBoolean, Default: "false",
		Status: Unsupported, Reason: noTwoPhase,
		Doc: "Whether transactions may take part in two-phase commits.",
	}),
	declare(Brokers, Key{
		Name: "group.consumer.assignor.offload.enable", Type: TypeBoolean, Default: "true",
		Importance: Medium, Mode: ClusterWide, Internal: true,
		Status: NotNeeded, Reason: noOffload,
		Doc: "Whether consumer group assignments are computed in the background.",
	}),
	declare(Brokers, Key{
		Name: "group.coordinator.append.linger.ms", Type: TypeInt, Default: "-1", Rule: atLeast(-1),
		Importance: Medium,
		Status:     NotNeeded, Reason: noLinger,
		Doc: "How long the group coordinator batches records before appending them. -1 adapts to the load.",
	}),
	declare(Brokers, Key{
		Name: "group.coordinator.background.threads", Type: TypeInt, Default: "2", Rule: atLeast(1),
		Importance: High,
		Status:     NotNeeded, Reason: noThreads,
		Doc: "Number of threads for the group coordinator's background work.",
	}),
	declare(Brokers, Key{
		Name: "group.coordinator.cached.buffer.max.bytes", Type: TypeInt, Default: "1048588",
		Rule: atLeast(524288), Importance: Medium, Mode: ClusterWide,
		Status: NotNeeded, Reason: noThreads,
		Doc: "Maximum size of a buffer that the group coordinator keeps for the next append.",
	}),
	declare(Brokers, Key{
		Name: "group.coordinator.threads", Type: TypeInt, Default: "4", Rule: atLeast(1),
		Importance: High,
		Status:     NotNeeded, Reason: noThreads,
		Doc: "Number of threads of the group coordinator.",
	}),
	declare(Brokers, Key{
		Name: "offsets.load.buffer.size", Type: TypeInt, Default: "5242880", Rule: atLeast(1),
		Importance: High,
		Status:     NotNeeded, Reason: noThreads,
		Doc: "Read buffer size while committed offsets are loaded.",
	}),
	declare(Brokers, Key{
		Name: "add.partitions.to.txn.retry.backoff.max.ms", Type: TypeInt, Default: "100",
		Rule: atLeast(0), Importance: High,
		Status: NotNeeded, Reason: noBackoff,
		Doc: "Maximum retry backoff when the broker adds a partition to a transaction.",
	}),
	declare(Brokers, Key{
		Name: "add.partitions.to.txn.retry.backoff.ms", Type: TypeInt, Default: "20",
		Rule: atLeast(1), Importance: High,
		Status: NotNeeded, Reason: noBackoff,
		Doc: "Initial retry backoff when the broker adds a partition to a transaction.",
	}),
	declare(Brokers, Key{
		Name: "transaction.abort.timed.out.transaction.cleanup.interval.ms", Type: TypeInt,
		Default: "10000", Rule: atLeast(1),
		Status: NotNeeded, Reason: noSweep,
		Doc: "How often to check for timed-out transactions.",
	}),
	declare(Brokers, Key{
		Name: "transaction.state.log.load.buffer.size", Type: TypeInt, Default: "5242880",
		Rule: atLeast(1), Importance: High,
		Status: NotNeeded, Reason: noThreads,
		Doc: "Read buffer size while the transaction coordinator loads.",
	}),
}
