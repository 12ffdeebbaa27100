package metrics

import "github.com/travisjeffery/jocko/internal/base/preview"

const groups section = "Groups"

// Group coordinator state.
var (
	GroupCount = groups.gauge("jocko_groups",
		"kafka.server:type=group-coordinator-metrics,name=group-count,protocol=*",
		"Groups whose coordinator is this broker.", "type", "state")
	GroupMembers = groups.gauge("jocko_group_members", "",
		"Members of groups whose coordinator is this broker.", "type")
	GroupRebalance = groups.histogram("jocko_group_rebalance_duration_seconds",
		"kafka.server:type=group-coordinator-metrics,name=group-completed-rebalance-rate",
		"Time from the start of a classic group's rebalance to its assignment.")
	ConsumerRebalances = groups.counter("jocko_consumer_group_rebalances_total",
		"kafka.server:type=group-coordinator-metrics,name=consumer-group-rebalance-rate",
		"Group epoch bumps of consumer groups. Each triggers a new assignment.")
	ShareRebalances = groups.counter("jocko_share_group_rebalances_total",
		"kafka.server:type=group-coordinator-metrics,name=share-group-rebalance-rate",
		"Group epoch bumps of share groups. Each triggers a new assignment.")
	StreamsRebalances = groups.counter("jocko_streams_group_rebalances_total",
		"kafka.server:type=group-coordinator-metrics,name=streams-group-rebalance-rate",
		"Group epoch bumps of streams groups. Each triggers a new assignment.")
	HeartbeatsExpired = groups.counter("jocko_group_heartbeats_expired_total", "",
		"Members removed because their session timed out.")
	OffsetCommits = groups.counter("jocko_offset_commits_total",
		"kafka.server:type=group-coordinator-metrics,name=offset-commit-rate",
		"Offsets committed by groups.")
	OffsetExpirations = groups.counter("jocko_offset_expirations_total",
		"kafka.server:type=group-coordinator-metrics,name=offset-expiration-rate",
		"Committed offsets that expired.")
	OffsetDeletions = groups.counter("jocko_offset_deletions_total",
		"kafka.server:type=group-coordinator-metrics,name=offset-deletion-rate",
		"Committed offsets deleted by clients.")
	OffsetCount = groups.gauge("jocko_group_offsets",
		"kafka.coordinator.group:type=GroupMetadataManager,name=NumOffsets",
		"Stored committed offsets, one per group and partition.")
	GroupLag = groups.gauge("jocko_group_lag_records", "",
		"Consumer lag: records between a group's committed offsets and the end offsets, summed over a topic's partitions. "+
			"Exported by the group's coordinator, for every kind of group.", "group", "topic")
	GroupLagSeconds = groups.gauge("jocko_group_lag_seconds", "",
		"Age of the oldest record in a topic that a group has not read, or 0 if there is none.", "group", "topic")
	GroupLagUnknown = groups.gauge("jocko_group_lag_unknown_partitions", "",
		"Partitions whose lag in the unit records or seconds is unknown, usually because the leader did not respond. "+
			"Above 0, the group's lag in that unit is a lower bound. It has no series if no partition is known.",
		"group", "topic", "unit")
	GroupLagUnknownShards = groups.gauge("jocko_group_lag_unknown_coordinator_partitions", "",
		"Partitions of __consumer_offsets whose groups have no lag series, because this broker leads them but could not "+
			"read them, or because they have no leader.")
	GroupLagMax = groups.gauge("jocko_group_lag_max_records", "",
		"Maximum consumer lag of a group in any partition of a topic, in records.", "group", "topic")
	GroupsWithoutSeries = groups.gauge("jocko_metrics_groups_without_series", "",
		"Group and topic pairs without lag series because metrics.groups.max is exceeded.")
	CoordinatorLoading = groups.gauge("jocko_coordinator_loading_partitions",
		"kafka.server:type=group-coordinator-metrics,name=num-partitions,state=loading",
		"Partitions of a coordinator's topic that are being loaded.", "coordinator")
	CoordinatorLoadedBytes = groups.gauge("jocko_coordinator_loaded_bytes", "",
		"Bytes read during the last load of a coordinator's partitions.", "coordinator")
	CoordinatorLoadDuration = groups.gauge("jocko_coordinator_load_duration_seconds",
		"kafka.server:type=group-coordinator-metrics,name=partition-load-time-max",
		"Longest time taken to load one of a coordinator's partitions.", "coordinator")
)

const transactions section = "Transactions"

// Transaction coordinator state.
var (
	TransactionalIDs = transactions.gauge("jocko_transactional_ids",
		"", "Transactional IDs whose coordinator is this broker.", "state")
	TransactionsOpen = transactions.gauge("jocko_transactions_open",
		"", "Transactions that have begun and not yet completed.")
	TransactionsOldest = transactions.gauge("jocko_transactions_oldest_seconds",
		"kafka.server:type=ReplicaManager,name=PartitionsWithLateTransactionsCount",
		"Age of the oldest open transaction, or 0 if there is none.")
)

const schemaRegistry section = "Schema registry"

// The schema registry's state and traffic. A broker without it has no series.
var (
	SchemaRegistryRequests = schemaRegistry.counter("jocko_schema_registry_requests_total", "",
		"Requests that this broker accepted for the schema registry, by HTTP status: 2xx, 4xx or 5xx.", "status")
	SchemaRegistrySchemas = schemaRegistry.gauge("jocko_schema_registry_schemas", "",
		"Schema IDs in use, including those of soft-deleted versions. Only the leader of _schemas reports this metric.")
	SchemaRegistrySubjects = schemaRegistry.gauge("jocko_schema_registry_subjects", "",
		"Subjects, including soft-deleted ones. Only the leader of _schemas reports this metric.")
)

const mirrors section = "Mirrors"

// The progress of the mirrored partitions that a broker leads.
var (
	MirrorLagRecords = mirrors.gauge("jocko_mirror_lag_records", "",
		"Offsets that the source is known to have and that are not copied yet, in the partitions that this broker leads.", "mirror")
	MirrorLagSeconds = mirrors.gauge("jocko_mirror_lag_seconds", "",
		"Longest time since a mirrored partition that this broker leads was known to be complete. It grows while the source is unavailable.", "mirror")
	MirrorBytes = mirrors.counter("jocko_mirror_copied_bytes_total", "",
		"Bytes of records that this broker has copied from the source.", "mirror")
	MirrorFailedPartitions = mirrors.gauge("jocko_mirror_failed_partitions", "",
		"Partitions that this broker leads and cannot copy.", "mirror")
)

const backup section = "Online backup"

// The state of the online backup.
var (
	BackupAge = backup.gauge("jocko_backup_age_seconds", "",
		"How far the online backup is behind: the age of the most outdated partition in the newest checkpoint. "+
			"Every node with remote.storage.url reports this metric.").inPreview(preview.OnlineBackup)
	BackupFailing = backup.gauge("jocko_backup_failing", "",
		"1 if jocko_backup_age_seconds exceeds both 30 seconds and three times backup.interval.ms, "+
			"or if the backup cannot continue without an operator.").inPreview(preview.OnlineBackup)
	BackupOK = backup.gauge("jocko_backup_ok", "",
		"1 if the state of the backup is ok. It is 0 before the first checkpoint and after a single failed request to the bucket, "+
			"so alert on jocko_backup_failing instead.").inPreview(preview.OnlineBackup)
	BackupUploadedBytes = backup.counter("jocko_backup_uploaded_bytes_total", "",
		"Bytes of records that this broker has uploaded to the bucket.").inPreview(preview.OnlineBackup)
	BackupRestoredBytes = backup.counter("jocko_backup_restored_bytes_total", "",
		"Bytes of records that this broker has restored.").inPreview(preview.OnlineBackup)
)

const tier section = "Tiered storage"

// The state of tiered storage.
var (
	TierBytes = tier.gauge("jocko_tier_bytes", "kafka.server:type=BrokerTopicMetrics,name=RemoteLogSizeBytes",
		"Estimated bytes in the bucket of the tiered partitions that this broker leads.").inPreview(preview.TieredStorage)
	TierPendingOffsets = tier.gauge("jocko_tier_pending_offsets", "",
		"Committed offsets that are not uploaded yet, and so cannot be evicted, "+
			"in the tiered partitions that this broker leads.").inPreview(preview.TieredStorage)
	TierEvictedBytes = tier.counter("jocko_tier_evicted_bytes_total", "",
		"Bytes that this broker has evicted early because of disk usage, "+
			"before they reached local.retention.ms or local.retention.bytes.").inPreview(preview.TieredStorage)
	TierDownloadedBytes = tier.counter("jocko_tier_downloaded_bytes_total", "kafka.server:type=BrokerTopicMetrics,name=RemoteFetchBytesPerSec",
		"Bytes of records that this broker has downloaded for consumers.").inPreview(preview.TieredStorage)
	TierDownloadErrors = tier.counter("jocko_tier_download_errors_total", "kafka.server:type=BrokerTopicMetrics,name=RemoteFetchErrorsPerSec",
		"Requests for tiered records that have failed.").inPreview(preview.TieredStorage)
	TierFailing = tier.gauge("jocko_tier_failing", "",
		"1 while this broker keeps failing to upload or to read tiered records.", "operation").inPreview(preview.TieredStorage)
)

const perPartition section = "Series for each partition"

// Per-partition series, enabled by metrics.partitions.max.
var (
	PartitionSeries = perPartition.gauge("jocko_metrics_partition_series", "",
		"1 if per-partition series are exposed, because the partition count is at most metrics.partitions.max.")
	PartitionStart = perPartition.gauge("jocko_partition_log_start_offset",
		"kafka.log:type=Log,name=LogStartOffset,topic=*,partition=*",
		"Log start offset of this broker's replica, including tiered storage.", "topic", "partition")
	PartitionLocalStart = perPartition.gauge("jocko_partition_local_log_start_offset", "",
		"First offset of a tiered partition that is on this broker's disk.", "topic", "partition").inPreview(preview.TieredStorage)
	PartitionTierSize = perPartition.gauge("jocko_partition_tier_bytes", "",
		"Estimated bytes of a tiered partition in the bucket.", "topic", "partition").inPreview(preview.TieredStorage)
	PartitionEnd = perPartition.gauge("jocko_partition_log_end_offset",
		"kafka.log:type=Log,name=LogEndOffset,topic=*,partition=*",
		"Log end offset of this broker's replica.", "topic", "partition")
	PartitionHighWatermark = perPartition.gauge("jocko_partition_high_watermark", "",
		"Offset below which every record is committed.", "topic", "partition")
	PartitionSize = perPartition.gauge("jocko_partition_size_bytes",
		"kafka.log:type=Log,name=Size,topic=*,partition=*",
		"Bytes of the segments of this broker's replica.", "topic", "partition")
	PartitionRetention = perPartition.gauge("jocko_partition_retention_size_percent",
		"kafka.log:type=Log,name=RetentionSizeInPercent,topic=*,partition=*",
		"Size of the log in percent of retention.bytes, where that is set (KIP-1257). It may exceed 100 by up to a segment.",
		"topic", "partition")
	PartitionSegments = perPartition.gauge("jocko_partition_segments",
		"kafka.log:type=Log,name=NumLogSegments,topic=*,partition=*",
		"Segments of this broker's replica.", "topic", "partition")
	PartitionLeader = perPartition.gauge("jocko_partition_leader", "",
		"Node ID of the leader, or -1 if there is none.", "topic", "partition")
	PartitionReplicas = perPartition.gauge("jocko_partition_replicas",
		"kafka.cluster:type=Partition,name=ReplicasCount,topic=*,partition=*",
		"Replicas of the partition.", "topic", "partition")
	PartitionISR = perPartition.gauge("jocko_partition_in_sync_replicas",
		"kafka.cluster:type=Partition,name=InSyncReplicasCount,topic=*,partition=*",
		"Size of the ISR.", "topic", "partition")
	PartitionUnderReplicated = perPartition.gauge("jocko_partition_under_replicated",
		"kafka.cluster:type=Partition,name=UnderReplicated,topic=*,partition=*",
		"1 if the ISR is smaller than the replica set.", "topic", "partition")
	PartitionOffline = perPartition.gauge("jocko_partition_offline", "",
		"1 if the partition is unavailable: it has no leader, or its leader's log is offline.",
		"topic", "partition")
	PartitionCommitted = perPartition.gauge("jocko_group_partition_committed_offset", "",
		"Offset that a group has committed, or a share group's start offset.", "group", "topic", "partition")
	PartitionLag = perPartition.gauge("jocko_group_partition_lag_records", "",
		"Records between a group's committed offset and the end of the partition.",
		"group", "topic", "partition")
	PartitionLagSeconds = perPartition.gauge("jocko_group_partition_lag_seconds", "",
		"Age of the oldest record in the partition that a group has not read, or 0 if there is none.",
		"group", "topic", "partition")
)
