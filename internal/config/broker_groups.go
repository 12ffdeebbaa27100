package config

// The broker keys of the group coordinator.
var (
	DefaultGroupConsumerAssignmentIntervalMs = Millis{declare(Brokers, Key{
		Name: "group.consumer.assignment.interval.ms", Type: TypeInt, Default: "1000",
		Rule: atLeast(0), Importance: Medium, Mode: ClusterWide,
		Doc: "Minimum interval between assignment updates of a consumer group.",
	})}
	GroupConsumerAssignors = List{declare(Brokers, Key{
		Name: "group.consumer.assignors", Type: TypeList, Default: "uniform,range",
		Rule: assignorList("uniform", "range"), Importance: Medium,
		Doc: "Server-side assignors for consumer groups. The first is the default. Custom assignors cannot be loaded.",
	})}
	DefaultGroupConsumerHeartbeatIntervalMs = Millis{declare(Brokers, Key{
		Name: "group.consumer.heartbeat.interval.ms", Type: TypeInt, Default: "5000",
		Rule: atLeast(1), Importance: Medium,
		Doc: "Heartbeat interval given to members of consumer groups.",
	})}
	GroupConsumerMaxAssignmentIntervalMs = Millis{declare(Brokers, Key{
		Name: "group.consumer.max.assignment.interval.ms", Type: TypeInt, Default: "15000",
		Rule: atLeast(0), Importance: Medium,
		Doc: "Upper bound of consumer.assignment.interval.ms.",
	})}
	GroupConsumerMaxHeartbeatIntervalMs = Millis{declare(Brokers, Key{
		Name: "group.consumer.max.heartbeat.interval.ms", Type: TypeInt, Default: "15000",
		Rule: atLeast(1), Importance: Medium,
		Doc: "Upper bound of consumer.heartbeat.interval.ms.",
	})}
	GroupConsumerMaxSessionTimeoutMs = Millis{declare(Brokers, Key{
		Name: "group.consumer.max.session.timeout.ms", Type: TypeInt, Default: "60000",
		Rule: atLeast(1), Importance: Medium,
		Doc: "Upper bound of consumer.session.timeout.ms.",
	})}
	GroupConsumerMaxSize = Int{declare(Brokers, Key{
		Name: "group.consumer.max.size", Type: TypeInt, Default: "2147483647", Rule: atLeast(1),
		Importance: Medium,
		Doc:        "Maximum number of members of a consumer group.",
	})}
	GroupConsumerMigrationPolicy = Text{declare(Brokers, Key{
		Name: "group.consumer.migration.policy", Type: TypeString, Default: "bidirectional",
		Rule:       oneOfAnyCase("DISABLED", "DOWNGRADE", "UPGRADE", "BIDIRECTIONAL"),
		Importance: Medium,
		Doc:        "Directions in which a group may migrate between the classic and consumer protocols.",
	})}
	GroupConsumerMinAssignmentIntervalMs = Millis{declare(Brokers, Key{
		Name: "group.consumer.min.assignment.interval.ms", Type: TypeInt, Default: "0",
		Rule: atLeast(0), Importance: Medium,
		Doc: "Lower bound of consumer.assignment.interval.ms.",
	})}
	GroupConsumerMinHeartbeatIntervalMs = Millis{declare(Brokers, Key{
		Name: "group.consumer.min.heartbeat.interval.ms", Type: TypeInt, Default: "5000",
		Rule: atLeast(1), Importance: Medium,
		Doc: "Lower bound of consumer.heartbeat.interval.ms.",
	})}
	GroupConsumerMinSessionTimeoutMs = Millis{declare(Brokers, Key{
		Name: "group.consumer.min.session.timeout.ms", Type: TypeInt, Default: "45000",
		Rule: atLeast(1), Importance: Medium,
		Doc: "Lower bound of consumer.session.timeout.ms.",
	})}
	GroupConsumerRegexRefreshIntervalMs = Millis{declare(Brokers, Key{
		Name: "group.consumer.regex.refresh.interval.ms", Type: TypeInt, Default: "600000",
		Rule: atLeast(10000), Importance: Medium, Internal: true,
		Doc: "How often a group's regular expressions are resolved again.",
	})}
	DefaultGroupConsumerSessionTimeoutMs = Millis{declare(Brokers, Key{
		Name: "group.consumer.session.timeout.ms", Type: TypeInt, Default: "45000",
		Rule: atLeast(1), Importance: Medium,
		Doc: "Time without a heartbeat after which a member of a consumer group is removed.",
	})}
	GroupCoordinatorRebalanceProtocols = List{declare(Brokers, Key{
		Name: "group.coordinator.rebalance.protocols", Type: TypeList,
		Default: "classic,consumer,streams", Rule: listOf("consumer", "classic", "share",
			"streams"), Importance: Medium,
		Doc: "Enabled group rebalance protocols.",
	})}
	GroupInitialRebalanceDelayMs = Millis{declare(Brokers, Key{
		Name: "group.initial.rebalance.delay.ms", Type: TypeInt, Default: "3000",
		Importance: Medium,
		Doc:        "How long the coordinator waits for more members before the first rebalance of a classic group.",
	})}
	GroupMaxSessionTimeoutMs = Millis{declare(Brokers, Key{
		Name: "group.max.session.timeout.ms", Type: TypeInt, Default: "1800000", Importance: Medium,
		Doc: "Maximum session timeout that a member of a classic group may request.",
	})}
	GroupMaxSize = Int{declare(Brokers, Key{
		Name: "group.max.size", Type: TypeInt, Default: "2147483647", Rule: atLeast(1),
		Importance: Medium,
		Doc:        "Maximum number of members of a classic group.",
	})}
	GroupMinSessionTimeoutMs = Millis{declare(Brokers, Key{
		Name: "group.min.session.timeout.ms", Type: TypeInt, Default: "6000", Importance: Medium,
		Doc: "Minimum session timeout that a member of a classic group may request.",
	})}
	OffsetMetadataMaxBytes = Bytes{declare(Brokers, Key{
		Name: "offset.metadata.max.bytes", Type: TypeInt, Default: "4096", Importance: High,
		Doc: "Maximum size of the metadata of a committed offset.",
	})}
	OffsetsCommitTimeoutMs = Millis{declare(Brokers, Key{
		Name: "offsets.commit.timeout.ms", Type: TypeInt, Default: "5000", Rule: atLeast(1),
		Importance: High,
		Doc:        "How long the coordinator waits until a commit is replicated.",
	})}
	OffsetsRetentionCheckIntervalMs = Millis{declare(Brokers, Key{
		Name: "offsets.retention.check.interval.ms", Type: TypeLong, Default: "600000",
		Rule: atLeast(1), Importance: High,
		Doc: "How often to check for expired committed offsets.",
	})}
	OffsetsRetentionMinutes = Minutes{declare(Brokers, Key{
		Name: "offsets.retention.minutes", Type: TypeInt, Default: "10080", Rule: atLeast(1),
		Importance: High,
		Doc:        "How long committed offsets are kept once their group is empty. Without a subscription to the topic, the time counts from the commit.",
	})}
	OffsetsTopicCompressionCodec = Int{declare(Brokers, Key{
		Name: "offsets.topic.compression.codec", Type: TypeInt, Default: "0", Importance: High,
		Doc: "Numeric compression codec ID of __consumer_offsets.",
	})}
	OffsetsTopicNumPartitions = Int{declare(Brokers, Key{
		Name: "offsets.topic.num.partitions", Type: TypeInt, Default: "50", Rule: atLeast(1),
		Importance: High,
		Doc:        "Number of partitions of __consumer_offsets.",
	})}
	OffsetsTopicReplicationFactor = Int{declare(Brokers, Key{
		Name: "offsets.topic.replication.factor", Type: TypeShort, Default: "3", Rule: atLeast(1),
		Importance: High,
		Doc:        "Replication factor of __consumer_offsets. Capped at the number of brokers, and increased as more join.",
	})}
	OffsetsTopicSegmentBytes = Bytes{declare(Brokers, Key{
		Name: "offsets.topic.segment.bytes", Type: TypeInt, Default: "104857600", Rule: atLeast(1),
		Importance: High,
		Doc:        "Segment size of __consumer_offsets.",
	})}
)

// The broker keys of share group membership.
var (
	DefaultGroupShareAssignmentIntervalMs = Millis{declare(Brokers, Key{
		Name: "group.share.assignment.interval.ms", Type: TypeInt, Default: "1000",
		Rule: atLeast(0), Importance: Medium, Mode: ClusterWide,
		Doc: "Minimum interval between assignment updates of a share group.",
	})}
	GroupShareAssignors = List{declare(Brokers, Key{
		Name: "group.share.assignors", Type: TypeList, Default: "simple", Importance: Medium,
		Rule: assignorList("simple"),
		Doc:  "Assignor of share groups. Custom assignors cannot be loaded.",
	})}
	DefaultGroupShareHeartbeatIntervalMs = Millis{declare(Brokers, Key{
		Name: "group.share.heartbeat.interval.ms", Type: TypeInt, Default: "5000", Rule: atLeast(1),
		Importance: Medium,
		Doc:        "Heartbeat interval given to members of share groups.",
	})}
	GroupShareInitializeRetryIntervalMs = Millis{declare(Brokers, Key{
		Name: "group.share.initialize.retry.interval.ms", Type: TypeInt, Default: "30000",
		Rule: atLeast(1), Internal: true,
		Doc: "Time after which an unfinished initialization of a share group's state is retried. At least offsets.commit.timeout.ms is used.",
	})}
	GroupShareMaxAssignmentIntervalMs = Millis{declare(Brokers, Key{
		Name: "group.share.max.assignment.interval.ms", Type: TypeInt, Default: "15000",
		Rule: atLeast(0), Importance: Medium,
		Doc: "Upper bound of share.assignment.interval.ms.",
	})}
	GroupShareMaxHeartbeatIntervalMs = Millis{declare(Brokers, Key{
		Name: "group.share.max.heartbeat.interval.ms", Type: TypeInt, Default: "15000",
		Rule: atLeast(1), Importance: Medium,
		Doc: "Upper bound of share.heartbeat.interval.ms.",
	})}
	GroupShareMaxSessionTimeoutMs = Millis{declare(Brokers, Key{
		Name: "group.share.max.session.timeout.ms", Type: TypeInt, Default: "60000",
		Rule: atLeast(1), Importance: Medium,
		Doc: "Upper bound of share.session.timeout.ms.",
	})}
	GroupShareMaxSize = Int{declare(Brokers, Key{
		Name: "group.share.max.size", Type: TypeInt, Default: "200", Rule: between(1, 1000),
		Importance: Medium,
		Doc:        "Maximum number of members of a share group.",
	})}
	GroupShareMinAssignmentIntervalMs = Millis{declare(Brokers, Key{
		Name: "group.share.min.assignment.interval.ms", Type: TypeInt, Default: "0",
		Rule: atLeast(0), Importance: Medium,
		Doc: "Lower bound of share.assignment.interval.ms.",
	})}
	GroupShareMinHeartbeatIntervalMs = Millis{declare(Brokers, Key{
		Name: "group.share.min.heartbeat.interval.ms", Type: TypeInt, Default: "5000",
		Rule: atLeast(1), Importance: Medium,
		Doc: "Lower bound of share.heartbeat.interval.ms.",
	})}
	GroupShareMinSessionTimeoutMs = Millis{declare(Brokers, Key{
		Name: "group.share.min.session.timeout.ms", Type: TypeInt, Default: "45000",
		Rule: atLeast(1), Importance: Medium,
		Doc: "Lower bound of share.session.timeout.ms.",
	})}
	DefaultGroupShareSessionTimeoutMs = Millis{declare(Brokers, Key{
		Name: "group.share.session.timeout.ms", Type: TypeInt, Default: "45000", Rule: atLeast(1),
		Importance: Medium,
		Doc:        "Time without a heartbeat after which a member of a share group is removed.",
	})}
)

// The broker keys of streams groups.
var (
	DefaultGroupStreamsAcceptableRecoveryLag = Long{declare(Brokers, Key{
		Name: "group.streams.acceptable.recovery.lag", Type: TypeLong, Default: "10000",
		Rule: atLeast(0), Importance: Medium, Internal: true,
		Doc: "Lag below which a streams client counts as caught up with a task.",
	})}
	DefaultGroupStreamsAssignmentIntervalMs = Millis{declare(Brokers, Key{
		Name: "group.streams.assignment.interval.ms", Type: TypeInt, Default: "1000",
		Rule: atLeast(0), Importance: Medium, Mode: ClusterWide,
		Doc: "Minimum interval between assignment updates of a streams group.",
	})}
	GroupStreamsAssignors = List{declare(Brokers, Key{
		Name: "group.streams.assignors", Type: TypeList, Default: "sticky", Importance: Medium,
		Rule: assignorList("sticky"),
		Doc:  "Assignors of streams groups. Custom assignors cannot be loaded.",
	})}
	DefaultGroupStreamsHeartbeatIntervalMs = Millis{declare(Brokers, Key{
		Name: "group.streams.heartbeat.interval.ms", Type: TypeInt, Default: "5000",
		Rule: atLeast(1), Importance: Medium,
		Doc: "Heartbeat interval given to members of streams groups.",
	})}
	DefaultGroupStreamsInitialRebalanceDelayMs = Millis{declare(Brokers, Key{
		Name: "group.streams.initial.rebalance.delay.ms", Type: TypeInt, Default: "3000",
		Rule: atLeast(0), Importance: Medium,
		Doc: "How long the coordinator waits for more members before the first assignment of a streams group.",
	})}
	GroupStreamsMaxAssignmentIntervalMs = Millis{declare(Brokers, Key{
		Name: "group.streams.max.assignment.interval.ms", Type: TypeInt, Default: "15000",
		Rule: atLeast(0), Importance: Medium,
		Doc: "Upper bound of streams.assignment.interval.ms.",
	})}
	GroupStreamsMaxHeartbeatIntervalMs = Millis{declare(Brokers, Key{
		Name: "group.streams.max.heartbeat.interval.ms", Type: TypeInt, Default: "15000",
		Rule: atLeast(1), Importance: Medium,
		Doc: "Upper bound of streams.heartbeat.interval.ms.",
	})}
	GroupStreamsMaxSessionTimeoutMs = Millis{declare(Brokers, Key{
		Name: "group.streams.max.session.timeout.ms", Type: TypeInt, Default: "60000",
		Rule: atLeast(1), Importance: Medium,
		Doc: "Upper bound of streams.session.timeout.ms.",
	})}
	GroupStreamsMaxSize = Int{declare(Brokers, Key{
		Name: "group.streams.max.size", Type: TypeInt, Default: "2147483647", Rule: atLeast(1),
		Importance: Medium,
		Doc:        "Maximum number of members of a streams group.",
	})}
	GroupStreamsMaxStandbyReplicas = Int{declare(Brokers, Key{
		Name: "group.streams.max.standby.replicas", Type: TypeInt, Default: "2", Rule: atLeast(0),
		Importance: Medium,
		Doc:        "Upper bound of streams.num.standby.replicas.",
	})}
	GroupStreamsMinAssignmentIntervalMs = Millis{declare(Brokers, Key{
		Name: "group.streams.min.assignment.interval.ms", Type: TypeInt, Default: "0",
		Rule: atLeast(0), Importance: Medium,
		Doc: "Lower bound of streams.assignment.interval.ms.",
	})}
	GroupStreamsMinHeartbeatIntervalMs = Millis{declare(Brokers, Key{
		Name: "group.streams.min.heartbeat.interval.ms", Type: TypeInt, Default: "5000",
		Rule: atLeast(1), Importance: Medium,
		Doc: "Lower bound of streams.heartbeat.interval.ms.",
	})}
	GroupStreamsMinSessionTimeoutMs = Millis{declare(Brokers, Key{
		Name: "group.streams.min.session.timeout.ms", Type: TypeInt, Default: "45000",
		Rule: atLeast(1), Importance: Medium,
		Doc: "Lower bound of streams.session.timeout.ms.",
	})}
	GroupStreamsMinTaskOffsetIntervalMs = Millis{declare(Brokers, Key{
		Name: "group.streams.min.task.offset.interval.ms", Type: TypeInt, Default: "15000",
		Rule: atLeast(1), Importance: Medium, Internal: true,
		Doc: "Lower bound of streams.task.offset.interval.ms.",
	})}
	DefaultGroupStreamsNumStandbyReplicas = Int{declare(Brokers, Key{
		Name: "group.streams.num.standby.replicas", Type: TypeInt, Default: "0", Rule: atLeast(0),
		Importance: Medium,
		Doc:        "Number of standby replicas of each task of a streams group.",
	})}
	DefaultGroupStreamsRackAwareAssignmentTags = List{declare(Brokers, Key{
		Name: "group.streams.rack.aware.assignment.tags", Type: TypeList,
		Doc: "Client tags that members of streams groups should set. As in Kafka 4.4, missing tags are reported to the member, and the sticky assignor ignores them.",
	})}
	DefaultGroupStreamsSessionTimeoutMs = Millis{declare(Brokers, Key{
		Name: "group.streams.session.timeout.ms", Type: TypeInt, Default: "45000", Rule: atLeast(1),
		Importance: Medium,
		Doc:        "Time without a heartbeat after which a member of a streams group is removed.",
	})}
	DefaultGroupStreamsTaskOffsetIntervalMs = Millis{declare(Brokers, Key{
		Name: "group.streams.task.offset.interval.ms", Type: TypeInt, Default: "60000",
		Rule: atLeast(1), Importance: Medium, Internal: true,
		Doc: "How often members of a streams group report the offsets of their tasks.",
	})}
)
