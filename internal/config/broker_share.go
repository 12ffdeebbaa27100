package config

// The broker keys of share partitions and the share coordinator.
var (
	ErrorsDeadletterqueueAutoCreateTopicsEnable = Bool{declare(Brokers, Key{
		Name: "errors.deadletterqueue.auto.create.topics.enable", Type: TypeBoolean,
		Default: "false", Importance: Medium, Mode: ClusterWide,
		Doc: "Whether the dead letter queue of a share group is created when it is first needed.",
	})}
	ErrorsDeadletterqueueTopicNamePrefix = Text{declare(Brokers, Key{
		Name: "errors.deadletterqueue.topic.name.prefix", Type: TypeString, Default: "dlq.",
		Importance: Medium, Mode: ClusterWide,
		Doc: "Name prefix of dead letter queue topics.",
	})}
	GroupShareMaxShareSessions = Int{declare(Brokers, Key{
		Name: "group.share.max.share.sessions", Type: TypeInt, Default: "2000", Rule: atLeast(1),
		Importance: Medium,
		Doc:        "Maximum number of share sessions per broker.",
	})}
	ShareCoordinatorColdPartitionSnapshotIntervalMs = Millis{declare(Brokers, Key{
		Name: "share.coordinator.cold.partition.snapshot.interval.ms", Type: TypeInt,
		Default: "300000", Rule: atLeast(1), Internal: true,
		Doc: "How often the state of an idle share-partition is snapshotted.",
	})}
	ShareCoordinatorSnapshotUpdateRecordsPerSnapshot = Int{declare(Brokers, Key{
		Name: "share.coordinator.snapshot.update.records.per.snapshot", Type: TypeInt,
		Default: "500", Rule: between(0, 500), Importance: Medium,
		Doc: "Updates between two snapshots of a share partition's state.",
	})}
	ShareCoordinatorStateTopicCompressionCodec = Int{declare(Brokers, Key{
		Name: "share.coordinator.state.topic.compression.codec", Type: TypeInt, Default: "0",
		Importance: High,
		Doc:        "Numeric compression codec ID of __share_group_state.",
	})}
	ShareCoordinatorStateTopicMinISR = Int{declare(Brokers, Key{
		Name: "share.coordinator.state.topic.min.isr", Type: TypeShort, Default: "2",
		Rule: atLeast(1), Importance: High,
		Doc: "min.insync.replicas of __share_group_state.",
	})}
	ShareCoordinatorStateTopicNumPartitions = Int{declare(Brokers, Key{
		Name: "share.coordinator.state.topic.num.partitions", Type: TypeInt, Default: "50",
		Rule: atLeast(1), Importance: High,
		Doc: "Number of partitions of __share_group_state.",
	})}
	ShareCoordinatorStateTopicPruneIntervalMs = Millis{declare(Brokers, Key{
		Name: "share.coordinator.state.topic.prune.interval.ms", Type: TypeInt, Default: "300000",
		Rule: atLeast(1), Internal: true,
		Doc: "How often obsolete records are pruned from __share_group_state.",
	})}
	ShareCoordinatorStateTopicReplicationFactor = Int{declare(Brokers, Key{
		Name: "share.coordinator.state.topic.replication.factor", Type: TypeShort, Default: "3",
		Rule: atLeast(1), Importance: High,
		Doc: "Replication factor of __share_group_state. Capped at the number of brokers, and increased as more join.",
	})}
	ShareCoordinatorStateTopicSegmentBytes = Bytes{declare(Brokers, Key{
		Name: "share.coordinator.state.topic.segment.bytes", Type: TypeInt, Default: "104857600",
		Rule: atLeast(1), Importance: High,
		Doc: "Segment size of __share_group_state.",
	})}
	ShareCoordinatorWriteTimeoutMs = Millis{declare(Brokers, Key{
		Name: "share.coordinator.write.timeout.ms", Type: TypeInt, Default: "5000",
		Rule: atLeast(1), Importance: High,
		Doc: "How long the share coordinator waits until its records are replicated.",
	})}
)

// Defaults and bounds of group configs, and keys that have no equivalent in Jocko.
var _ = []*Key{
	declare(Brokers, Key{
		Name: "group.share.delivery.count.limit", Type: TypeInt, Default: "5", Rule: between(2, 10),
		Importance: Medium,
		Doc:        "Maximum number of delivery attempts for a record in a share group.",
	}),
	declare(Brokers, Key{
		Name: "group.share.dlq.manager.class.name", Type: TypeString,
		Default:    "org.apache.kafka.server.share.dlq.DefaultShareGroupDLQManager",
		Importance: Medium, Internal: true,
		Status: NotNeeded, Reason: "Dead-letter queues are built in.",
		Doc: "Java class that writes to dead letter queues.",
	}),
	declare(Brokers, Key{
		Name: "group.share.max.delivery.count.limit", Type: TypeInt, Default: "10",
		Rule: between(5, 25), Importance: Medium,
		Doc: "Upper bound of share.delivery.count.limit.",
	}),
	declare(Brokers, Key{
		Name: "group.share.max.partition.max.record.locks", Type: TypeInt, Default: "4000",
		Rule: between(2000, 10000), Importance: Medium,
		Doc: "Upper bound of share.partition.max.record.locks.",
	}),
	declare(Brokers, Key{
		Name: "group.share.max.record.lock.duration.ms", Type: TypeInt, Default: "60000",
		Rule: between(30000, 3600000), Importance: Medium,
		Doc: "Upper bound of share.record.lock.duration.ms.",
	}),
	declare(Brokers, Key{
		Name: "group.share.min.delivery.count.limit", Type: TypeInt, Default: "2",
		Rule: between(2, 5), Importance: Medium,
		Doc: "Lower bound of share.delivery.count.limit.",
	}),
	declare(Brokers, Key{
		Name: "group.share.min.partition.max.record.locks", Type: TypeInt, Default: "100",
		Rule: between(100, 2000), Importance: Medium,
		Doc: "Lower bound of share.partition.max.record.locks.",
	}),
	declare(Brokers, Key{
		Name: "group.share.min.record.lock.duration.ms", Type: TypeInt, Default: "15000",
		Rule: between(1000, 30000), Importance: Medium,
		Doc: "Lower bound of share.record.lock.duration.ms.",
	}),
	declare(Brokers, Key{
		Name: "group.share.partition.max.record.locks", Type: TypeInt, Default: "2000",
		Rule: between(100, 10000), Importance: Medium,
		Doc: "Maximum number of record locks per share-partition.",
	}),
	declare(Brokers, Key{
		Name: "group.share.persister.class.name", Type: TypeString,
		Default:    "org.apache.kafka.server.share.persister.DefaultStatePersister",
		Importance: Medium, Internal: true,
		Status: NotNeeded, Reason: "State is always stored by the share coordinator.",
		Doc: "Java class that persists the state of share groups.",
	}),
	declare(Brokers, Key{
		Name: "group.share.record.lock.duration.ms", Type: TypeInt, Default: "30000",
		Rule: between(1000, 3600000), Importance: Medium,
		Doc: "Duration of a share group member's acquisition lock on a record.",
	}),
	declare(Brokers, Key{
		Name: "share.coordinator.append.linger.ms", Type: TypeInt, Default: "-1", Rule: atLeast(-1),
		Importance: Medium,
		Status:     NotNeeded, Reason: noLinger,
		Doc: "How long the share coordinator batches records before appending them. -1 adapts to the load.",
	}),
	declare(Brokers, Key{
		Name: "share.coordinator.cached.buffer.max.bytes", Type: TypeInt, Default: "1048588",
		Rule: atLeast(524288), Importance: Medium, Mode: ClusterWide,
		Status: NotNeeded, Reason: "Each partition of the coordinator reuses one buffer.",
		Doc: "Maximum size of a buffer that the share coordinator keeps for the next append.",
	}),
	declare(Brokers, Key{
		Name: "share.coordinator.load.buffer.size", Type: TypeInt, Default: "5242880",
		Rule: atLeast(1), Importance: High,
		Status: NotNeeded, Reason: "The buffer has a fixed size and grows for larger batches.",
		Doc: "Read buffer size while the share coordinator loads.",
	}),
	declare(Brokers, Key{
		Name: "share.coordinator.threads", Type: TypeInt, Default: "1", Rule: atLeast(1),
		Importance: Medium,
		Status:     NotNeeded, Reason: "Each partition of the coordinator has its own goroutine.",
		Doc: "Number of threads of the share coordinator.",
	}),
	declare(Brokers, Key{
		Name: "share.fetch.purgatory.purge.interval.requests", Type: TypeInt, Default: "1000",
		Importance: Medium,
		Status:     NotNeeded, Reason: "There is no purgatory.",
		Doc: "Number of requests between purges of the ShareFetch purgatory.",
	}),
}
