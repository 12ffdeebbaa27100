package metrics

const storage section = "Log directories and logs"

// The disks, and what happened to the logs on them.
var (
	LogDirs = storage.gauge("jocko_log_dirs", "",
		"Log directories of this broker.")
	LogDirsOffline = storage.gauge("jocko_log_dirs_offline",
		"kafka.log:type=LogManager,name=OfflineLogDirectoryCount",
		"Log directories that failed.")
	LogDirOffline = storage.gauge("jocko_log_dir_offline",
		"kafka.log:type=LogManager,name=LogDirectoryOffline,logDirectory=*",
		"1 if a log directory failed. A restart of the broker tries it again.", "dir")
	LogDirFull = storage.gauge("jocko_log_dir_full", "",
		"1 while a log directory has so little space that producers are refused.", "dir")
	LogDirStalled = storage.gauge("jocko_log_dir_stalled", "",
		"1 while I/O in a log directory has made no progress for log.dir.stall.timeout.ms.", "dir")
	LogDirStalls = storage.counter("jocko_log_dir_stalls_total", "",
		"Times that a log directory has stalled.")
	LogDirTotal = storage.gauge("jocko_log_dir_total_bytes", "",
		"Size of a log directory's file system.", "dir")
	LogDirUsed = storage.gauge("jocko_log_dir_used_bytes", "",
		"Bytes of a log directory's file system that are taken, by whatever.", "dir")
	LogDirFree = storage.gauge("jocko_log_dir_free_bytes", "",
		"Bytes of a log directory's file system that this broker could still write.", "dir")
	LogDirLogBytes = storage.gauge("jocko_log_dir_log_bytes",
		"kafka.log:type=Log,name=Size (summed)",
		"Bytes of all partitions' segments in a log directory.", "dir")
	LogDirLogs = storage.gauge("jocko_log_dir_logs", "",
		"Partitions with a log in a log directory.", "dir")
	LogDirMoves = storage.gauge("jocko_log_dir_moves", "",
		"Partitions that are being copied into a log directory.", "dir")
	LogDirQuarantined = storage.gauge("jocko_log_dir_quarantined_logs", "",
		"Quarantined partition directories (suffix -stray) in a log directory.", "dir")
	LogDirQuarantinedBytes = storage.gauge("jocko_log_dir_quarantined_bytes", "",
		"Size of the quarantined partition directories in a log directory. Retention does not free them.", "dir")
	LogSegments = storage.gauge("jocko_log_segments",
		"kafka.log:type=Log,name=NumLogSegments (summed)",
		"Segments of all partitions on this broker.")
	LogOpenFiles = storage.gauge("jocko_log_open_files", "",
		"Segments' files that are open.")
	LogFlushDuration = storage.histogram("jocko_log_flush_duration_seconds",
		"kafka.log:type=LogFlushStats,name=LogFlushRateAndTimeMs",
		"Time an fsync of a segment took.")
	LogAppendFailures = storage.counter("jocko_log_append_failures_total", "",
		"Appends that the file system refused.")
	LogReadDamage = storage.counter("jocko_log_read_damage_total", "",
		"Reads that met a wrong checksum.")
	LogDeletedSegments = storage.counter("jocko_log_deleted_segments_total", "",
		"Segments that retention deleted.")
	ProducerIDs = storage.gauge("jocko_producer_ids",
		"kafka.server:type=ReplicaManager,name=ProducerIdCount",
		"Producers that the logs of this broker remember, once for each partition.")
)

const room section = "Room on the disks"

// What keeps the disks from filling up, see docs/disks.md.
var (
	LogDirCeiling = room.gauge("jocko_log_dir_ceiling_bytes", "",
		"Usage of a log directory's file system above which new records displace old ones. If early deletion is off, the usage at which writes are rejected.", "dir")
	LogDirOver = room.gauge("jocko_log_dir_over_ceiling_bytes", "",
		"Bytes above the ceiling that early deletion cannot remove. jocko explain disk names the cause.", "dir")
	LogDirOtherFiles = room.gauge("jocko_log_dir_other_files_bytes", "",
		"Bytes on a log directory's file system used by files other than this broker's logs.", "dir")
	PausedReplicas = room.gauge("jocko_replicas_paused", "",
		"Replicas that do not catch up because they do not fit on their disk without shortening retention.")
	LogDirThrottle = room.gauge("jocko_log_dir_throttle_ratio", "",
		"How much producers are slowed down, from 0 to 1. At 1 the disk is down to its reserve.", "dir")
	LogDirFullIn = room.gauge("jocko_log_dir_full_seconds", "",
		"Time until the ceiling is reached, at the pace of the last hour. +Inf: never.", "dir")
	RetentionEarly = room.counter("jocko_retention_early_bytes_total", "",
		"Bytes deleted early for this broker, because a topic exceeded its share (share) or a disk its ceiling (pressure).", "reason")
	TopicShare = room.gauge("jocko_topic_share_bytes", "",
		"Bytes that a topic with retention.percent or retention.topic.bytes may hold on this broker.", "topic")
	TopicHeld = room.gauge("jocko_topic_held_bytes", "",
		"Bytes that such a topic holds.", "topic")
)

const recovery section = "Recovery at start"

// What the last start found on the disks.
var (
	RecoveryDuration = recovery.gauge("jocko_recovery_duration_seconds", "",
		"Time it took to open all logs.")
	RecoveryUnclean = recovery.gauge("jocko_recovery_unclean", "",
		"1 if a log directory was not closed in order, so that its logs were checked.")
	RecoveryLogs = recovery.gauge("jocko_recovery_logs",
		"kafka.log:type=LogManager,name=remainingLogsToRecover",
		"Logs that were found.")
	RecoveryBytes = recovery.gauge("jocko_recovery_bytes",
		"kafka.log:type=LogManager,name=remainingSegmentsToRecover",
		"Bytes of batches that were read and checked.")
	RecoveryTornTails = recovery.counter("jocko_log_torn_tails_total", "",
		"Recoveries that cut off an unfinished write.")
	RecoveryDamage = recovery.counter("jocko_log_middle_damage_total", "",
		"Recoveries that cut at damage with whole batches behind it. The bytes were kept aside.")
	RecoveryIndexes = recovery.counter("jocko_log_rebuilt_indexes_total", "",
		"Indexes that were wrong and were made again.")
)

const cleaner section = "Compaction"

// What the cleaner did since start.
var (
	CleanerLastLook = cleaner.gauge("jocko_cleaner_last_look_timestamp_seconds",
		"kafka.log:type=LogCleanerManager,name=time-since-last-run-ms",
		"When a cleaner thread last looked for a log to compact, in Unix time. 0: not yet.")
	CleanerMaxDirty = cleaner.gauge("jocko_cleaner_max_dirty_ratio",
		"kafka.log:type=LogCleanerManager,name=max-dirty-percent",
		"Dirty part of the dirtiest log at the last look, from 0 to 1.")
	CleanerUncleanable = cleaner.gauge("jocko_cleaner_uncleanable_partitions",
		"kafka.log:type=LogCleanerManager,name=uncleanable-partitions-count,logDirectory=*",
		"Partitions that aren't compacted any more, because their logs are damaged.")
	CleanerRuns = cleaner.counter("jocko_cleaner_runs_total", "",
		"Passes over logs that were finished.")
	CleanerFailures = cleaner.counter("jocko_cleaner_failures_total", "",
		"Passes that ended with an error.")
	CleanerSeconds = cleaner.counter("jocko_cleaner_run_seconds_total",
		"kafka.log:type=LogCleaner,name=max-clean-time-secs",
		"Time spent compacting.")
	CleanerReadBytes = cleaner.counter("jocko_cleaner_read_bytes_total", "",
		"Bytes that were read for compaction. What is compacted is read twice.")
	CleanerWrittenBytes = cleaner.counter("jocko_cleaner_written_bytes_total",
		"kafka.log:type=LogCleaner,name=cleaner-recopy-percent",
		"Bytes that were kept and written again.")
	CleanerReadRecords = cleaner.counter("jocko_cleaner_read_records_total", "",
		"Records that were looked at.")
	CleanerKeptRecords = cleaner.counter("jocko_cleaner_kept_records_total", "",
		"Records that were kept.")
)

const metadataLog section = "Metadata and controller"

// The metadata log and who leads it.
var (
	ControllerActive = metadataLog.gauge("jocko_controller_active",
		"kafka.controller:type=KafkaController,name=ActiveControllerCount",
		"1 if this broker is the active controller. Summed over the cluster it is 1.")
	ControllerID = metadataLog.gauge("jocko_controller_id",
		"kafka.server:type=raft-metrics,current-leader",
		"Node id of the active controller. -1: none is known.")
	Brokers = metadataLog.gauge("jocko_brokers",
		"kafka.controller:type=KafkaController,name=ActiveBrokerCount",
		"Brokers that are registered and not fenced.")
	BrokersFenced = metadataLog.gauge("jocko_brokers_fenced",
		"kafka.controller:type=KafkaController,name=FencedBrokerCount",
		"Brokers that are registered and fenced.")
	MetadataTerm = metadataLog.gauge("jocko_metadata_term",
		"kafka.server:type=raft-metrics,current-epoch",
		"Term of the metadata log. It grows with each election.")
	MetadataLastIndex = metadataLog.gauge("jocko_metadata_last_index",
		"kafka.server:type=raft-metrics,log-end-offset",
		"Index of the last entry in this broker's metadata log.")
	MetadataCommitted = metadataLog.gauge("jocko_metadata_committed_index",
		"kafka.server:type=raft-metrics,high-watermark",
		"Index of the last entry that is known to be committed.")
	MetadataApplied = metadataLog.gauge("jocko_metadata_applied_index",
		"kafka.server:type=broker-metadata-metrics,last-applied-record-offset",
		"Index of the last entry in this broker's image.")
	MetadataRecords = metadataLog.counter("jocko_metadata_applied_records_total",
		"kafka.server:type=raft-metrics,fetch-records-rate",
		"Metadata records that were applied since start.")
	MetadataLogBytes = metadataLog.gauge("jocko_metadata_log_bytes", "",
		"Bytes of the metadata log's segments on disk. They are allocated before they are used.")
	MetadataSnapshotBytes = metadataLog.gauge("jocko_metadata_snapshot_bytes", "",
		"Size of the newest snapshot. 0: there is none.")
	MetadataSnapshotTime = metadataLog.gauge("jocko_metadata_snapshot_timestamp_seconds",
		"kafka.server:type=SnapshotEmitter,name=LatestSnapshotGeneratedAgeMs",
		"When the newest snapshot was written, in Unix time. 0: there is none.")
	MetadataSnapshotIndex = metadataLog.gauge("jocko_metadata_snapshot_index", "",
		"Index of the last entry in the newest snapshot. 0: there is none.")
	MetadataPropose = metadataLog.histogram("jocko_metadata_propose_duration_seconds",
		"kafka.server:type=raft-metrics,commit-latency-avg",
		"Time from the proposal of an entry until it was committed and applied here.")
	MetadataApply = metadataLog.histogram("jocko_metadata_apply_duration_seconds", "",
		"Time it took to apply an entry to the image and to tell the broker's parts of it.")
)
