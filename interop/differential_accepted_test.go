//go:build differential

package interop

import "slices"

// acceptedDifference is an intentional difference from Apache Kafka, with its reason. Patterns are regular
// expressions that must match the whole text. An empty pattern matches anything.
type acceptedDifference struct {
	api          string // as kmsg names it; empty for all
	path         string
	theirs, ours string
	reason       string
}

// acceptedForTarget returns the accepted differences between the target and a single Kafka broker.
func acceptedForTarget() []acceptedDifference {
	if isCluster() {
		return slices.Concat(accepted, acceptedInCluster)
	}
	return accepted
}

// acceptedBetweenClusters are the only differences that TestDifferentialClusters accepts. The other lists would hide a
// missing NOT_LEADER_OR_FOLLOWER.
var acceptedBetweenClusters = []acceptedDifference{
	{
		api: "Fetch", path: `.*\.ErrorCode`, theirs: `3|103`, ours: `100`,
		reason: "the ID of a deleted topic is unknown with and without a session; Kafka's session remembers its name",
	},
	{
		api: "WriteTxnMarkers", path: `.*\.ErrorCode`, theirs: `3`, ours: `6`,
		reason: "a broker without a replica returns NOT_LEADER_OR_FOLLOWER, as in every other API",
	},
}

// acceptedInCluster are the differences that follow from comparing three brokers with one.
var acceptedInCluster = []acceptedDifference{
	{api: "Metadata", path: `\.Brokers\.[23]`, theirs: `absent`, reason: "the cluster has brokers 2 and 3 too"},
	{api: "DescribeCluster", path: `\.Brokers\.[23]`, theirs: `absent`, reason: "the cluster has brokers 2 and 3 too"},
	{
		api: "ListConfigResources", path: `\.ConfigResources\.[23]/[48]`, theirs: `absent`,
		reason: "the cluster has brokers 2 and 3 too",
	},
	{api: "Metadata", path: `\.ControllerID`, theirs: `1`, ours: `2|3`, reason: "another node is the controller"},
	{api: "DescribeCluster", path: `\.ControllerID`, theirs: `1`, ours: `2|3`, reason: "another node is the controller"},
}

// accepted lists the intentional differences that apply to every target.
var accepted = []acceptedDifference{
	{
		api: "EndTxn", path: `\.ErrorCode`, theirs: `48`, ours: `90`,
		reason: "a commit in the epoch of an aborted transaction is fenced, as in Kafka after 4.4.0 (KAFKA-20785)",
	},
	{
		api: "Fetch", path: `\.DeadLetter\d+\.CopiedHeaders`, theirs: `\[\]`, ours: `\[\{h v\}\]`,
		reason: "a dead letter keeps the original's headers, as in Kafka after 4.4.0 (KAFKA-21197)",
	},
	{
		api: "Fetch", path: `.*\.EndsInPart`, theirs: `true`, ours: `false`,
		reason: "Kafka fills the size limit with a partial batch, which clients drop; Jocko sends only whole batches",
	},
	{
		path: `.*\.CurrentLeader\.Leader(ID|Epoch)`, theirs: `0`, ours: `-1`,
		reason: "a failed share partition without a leader hint: Kafka leaves 0, which franz-go takes for a broker ID",
	},
	{
		api: "Metadata", path: `.*__share_group_state\.retention\.bytes`, theirs: `absent`,
		reason: "the broker's log.retention.bytes must not delete share group state",
	},
	{
		api: "CreateTopics", path: `.*\.Configs\.(backup|retention\.(min|percent|resize|topic)|write\.caching)`, theirs: `absent`,
		reason: "topics have retention, backup and durability configs that Kafka lacks",
	},
	{
		api: "ApiVersions", path: `\.(Finalized|Supported)Features\.jocko.*`, theirs: `absent`,
		reason: "jocko.version gates Jocko's own metadata records",
	},
	{
		api: "ApiVersions", path: `\.FinalizedFeatures\.kraft.*`, theirs: `absent`,
		reason: "Jocko's quorum is always dynamic; this Kafka broker is formatted with a static one",
	},
	{
		api: "StreamsGroupHeartbeat", path: `.*\.StatusDetail`,
		theirs: `Internal topics are missing: .*`, ours: `Internal topics are missing: .*`,
		reason: "Kafka lists the topics in hash table order",
	},
	{
		api: "Produce", path: ``, theirs: `no response`,
		reason: "Kafka never responds to a Produce request with null records",
	},
	{
		api: "Fetch", path: `.*epsilon.*`, theirs: `.*crc.*`, ours: `.*crc.*`,
		reason: "the broker compresses this topic's batches itself, and compressors differ",
	},
	{
		api: "DescribeLogDirs", path: `.*epsilon.*\.Size`,
		reason: "the broker compresses this topic's batches itself, and compressors differ",
	},
	{
		api: "GetTelemetrySubscriptions", theirs: `response`, ours: `closed`,
		reason: "neither advertises it without a receiver; Kafka responds anyway, Jocko treats it as an unknown key",
	},
	{
		api: "PushTelemetry", theirs: `response`, ours: `closed`,
		reason: "neither advertises it without a receiver; Kafka responds anyway, Jocko treats it as an unknown key",
	},
	{
		api: "FindCoordinator", path: `.*`, theirs: `15|-1|`,
		reason: "Jocko returns the coordinator from the request that creates its topic; Kafka first returns " +
			"COORDINATOR_NOT_AVAILABLE",
	},
	{
		api: "AddPartitionsToTxn", theirs: `no response`, ours: `response`,
		reason: "Kafka never responds to an inter-broker request without transactions; Jocko returns an empty result",
	},
	{
		api: "WriteTxnMarkers", theirs: `no response`, ours: `response`,
		reason: "Kafka miscounts markers for which it has nothing to write, and then never responds; Jocko responds " +
			"for each marker",
	},
	{
		api: "Produce", path: `.*\.ErrorCode`, theirs: `45`, ours: `0`,
		reason: "after rejecting a batch with a later epoch, Kafka also rejects the open transaction's next batch; " +
			"Jocko accepts it",
	},
	{
		api: "Produce", path: `.*\.BaseOffset`, theirs: `-1`, ours: `\d+`,
		reason: "after rejecting a batch with a later epoch, Kafka also rejects the open transaction's next batch; " +
			"Jocko accepts it",
	},
	{
		api: "AddPartitionsToTxn", path: `\.Transactions\[\d*\]\.Topics\..*`,
		theirs: `absent|present`, ours: `absent|present`,
		reason: "duplicate transactional ID: Kafka returns the last entry's partitions twice; Jocko returns each entry's",
	},
	{
		api: "AddPartitionsToTxn", path: `\.Transactions\[\d*\]\.Topics\..*\.ErrorCode`, theirs: `49`, ours: `3`,
		reason: "duplicate transactional ID: Kafka returns one entry's error for another",
	},
	{
		path: `.*\.ErrorCode`, theirs: `-1`,
		reason: "Kafka throws an exception where Jocko returns a specific error or accepts a harmless irregularity",
	},
	{
		api: "Metadata", path: `\.Topics.*`, theirs: `3|5|absent|present|no id`,
		reason: "Jocko returns an auto-created topic from the request that creates it; Kafka first returns " +
			"UNKNOWN_TOPIC_OR_PARTITION",
	},
	{
		api: "CreateTopics", path: `\.Topics.*min\.insync\.replicas\.Source`, theirs: `3`,
		ours:   `5`,
		reason: "with ELR, Kafka sets min.insync.replicas as a dynamic cluster default when it formats its storage",
	},
	{
		api: "DescribeConfigs", path: `.*min\.insync\.replicas\..*`,
		reason: "with ELR, Kafka sets min.insync.replicas as a dynamic cluster default when it formats its storage",
	},
	{
		api: "CreateTopics", path: `.*\.TopicID`, theirs: `a new id`, ours: `no id`,
		reason: "with validateOnly no topic is created, so it has no ID; Kafka generates one",
	},
	{
		api: "CreateACLs", theirs: `closed`, ours: `response`,
		reason: "an enumeration value that doesn't exist: SECURITY_DISABLED comes first, Kafka fails to decode it",
	},
	{
		api: "DescribeACLs", theirs: `closed`, ours: `response`,
		reason: "an enumeration value that doesn't exist: SECURITY_DISABLED comes first, Kafka fails to decode it",
	},
	{
		api: "DeleteACLs", theirs: `closed`, ours: `response`,
		reason: "an enumeration value that doesn't exist: SECURITY_DISABLED comes first, Kafka fails to decode it",
	},
	{
		api: "InitProducerID", theirs: `14|-1`, ours: `0|producer id`,
		reason: "Kafka returns COORDINATOR_LOAD_IN_PROGRESS while it fetches a block of producer IDs; Jocko waits for the block",
	},
	{
		api: "ApiVersions", path: `\.ZkMigrationReady|\.FinalizedFeaturesEpoch`,
		reason: "meaningless for a broker without ZooKeeper",
	},
	{
		api: "Fetch", path: `.*\.ErrorCode`, theirs: `6`,
		reason: "Kafka lists a new partition shortly before it becomes the leader",
	},
	{
		api: "DescribeConfigs", path: `\.Resources\..*\.(ErrorCode|Configs.*)|\.Resources\[\d*\]\.(ErrorCode|Configs.*)`, theirs: `42|0|absent|present`, ours: `0|3|17|\d+|absent|present`,
		reason: "unknown resource type: Kafka also rejects the request's other resources",
	},
	{
		api: "DescribeTopicPartitions", path: `\.NextCursor.*`, theirs: `null`,
		reason: "Kafka throws an exception where Jocko returns a specific error or accepts a harmless irregularity",
	},
	{
		path: `.*RecordBatches.*|log\..*`, theirs: `.*attributes [34],.*`,
		ours:   `.*attributes [34],.*`,
		reason: "the broker compresses these batches itself, and compressors differ",
	},
	{
		api: "Produce", path: `.*\.ErrorCode`, theirs: `0|32|47`, ours: `87`,
		reason: "a producer ID with epoch -1 is invalid; Kafka accepts its batches: decision 0003",
	},
	{
		api: "Produce", path: `.*\.BaseOffset`, theirs: `\d+`, ours: `-1`,
		reason: "a batch that Kafka accepts and decision 0003 rejects has no offset",
	},
	{
		api: "Produce", path: `.*\.LogAppendTime`, theirs: `time`, ours: `-1`,
		reason: "a batch that Kafka accepts and decision 0003 rejects has no append time",
	},
	{
		api: "Produce", path: `.*\.ErrorCode`, theirs: `0`, ours: `32`,
		reason: "producers may not set the timestamp type LogAppendTime; Kafka usually accepts it: decision 0003",
	},
	{
		api: "Produce", path: `.*\.ErrorCode`, theirs: `87`, ours: `32`,
		reason: "producers may not set the timestamp type LogAppendTime; Kafka usually accepts it: decision 0003",
	},
	{
		api: "Produce", path: `.*\.ErrorRecords(\.len|\[\d+\].*)`, theirs: `\d+|present`,
		ours:   `0|absent`,
		reason: "producers may not set the timestamp type LogAppendTime: Jocko rejects the batch, Kafka lists each record",
	},
	{
		api: "Produce", path: `.*\.ErrorCode`, theirs: `2`, ours: `0|3|10|32|45|87|100`,
		reason: "malformed batch: Kafka also rejects the request's other partitions: decision 0013",
	},
	{
		api: "Produce", path: `.*\.(BaseOffset|LogStartOffset|LogAppendTime)`, theirs: `-1`,
		ours:   `\d+|time`,
		reason: "malformed batch: Kafka also rejects the request's other partitions: decision 0013",
	},
	{
		api: "Produce", path: `\.Topics\[\d+\]\.TopicID`,
		reason: "two topics have the same id, and are sorted by their error codes, which differ: decision 0013",
	},
}
