package config

// Topic configs. Each falls back to the broker keys in its Synonyms, if any.
var (
	CleanupPolicy = List{declare(Topics, Key{
		Name: "cleanup.policy", Type: TypeList, Default: "delete", Rule: listOf("compact",
			"delete"), Importance: Medium, Synonyms: []Synonym{{Name: "log.cleanup.policy"}},
		Doc: "Cleanup policy. delete removes old segments by time and size; compact retains the latest record of each key. Both may be set, and an empty list retains everything.",
	})}
	CompressionGzipLevel = Int{declare(Topics, Key{
		Name: "compression.gzip.level", Type: TypeInt, Default: "-1", Rule: gzipLevel,
		Importance: Medium, Synonyms: []Synonym{{Name: "compression.gzip.level"}},
		Doc: "Level used when the broker compresses with gzip: 1 to 9, or -1 for the codec's default.",
	})}
	CompressionLz4Level = Int{declare(Topics, Key{
		Name: "compression.lz4.level", Type: TypeInt, Default: "9", Rule: between(1, 17),
		Importance: Medium, Synonyms: []Synonym{{Name: "compression.lz4.level"}},
		Doc: "Level used when the broker compresses with lz4.",
	})}
	CompressionType = Text{declare(Topics, Key{
		Name: "compression.type", Type: TypeString, Default: "producer", Rule: oneOf("uncompressed",
			"zstd", "lz4", "snappy", "gzip", "producer"), Importance: Medium,
		Synonyms: []Synonym{{Name: "compression.type"}},
		Doc:      "Compression codec of stored batches. producer keeps the producer's codec; any other value recompresses batches that use a different one.",
	})}
	CompressionZstdLevel = Int{declare(Topics, Key{
		Name: "compression.zstd.level", Type: TypeInt, Default: "3", Rule: between(-131072, 22),
		Importance: Medium, Synonyms: []Synonym{{Name: "compression.zstd.level"}},
		Doc: "Level used when the broker compresses with zstd.",
	})}
	DeleteRetentionMs = Millis{declare(Topics, Key{
		Name: "delete.retention.ms", Type: TypeLong, Default: "86400000", Rule: atLeast(0),
		Importance: Medium, Synonyms: []Synonym{{Name: "log.cleaner.delete.retention.ms"}},
		Doc: "How long a tombstone or transaction marker is retained after it is first compacted.",
	})}
	ErrorsDeadletterqueueGroupEnable = Bool{declare(Topics, Key{
		Name: "errors.deadletterqueue.group.enable", Type: TypeBoolean, Default: "false",
		Importance: Medium,
		Doc:        "Whether share groups may use this topic as their dead letter queue.",
	})}
	FileDeleteDelayMs = Millis{declare(Topics, Key{
		Name: "file.delete.delay.ms", Type: TypeLong, Default: "60000", Rule: atLeast(0),
		Importance: Medium, Synonyms: []Synonym{{Name: "log.segment.delete.delay.ms"}},
		Doc: "Delay before the files of a deleted segment are removed from disk.",
	})}
	FlushMessages = Long{declare(Topics, Key{
		Name: "flush.messages", Type: TypeLong, Default: "9223372036854775807", Rule: atLeast(1),
		Importance: Medium, Synonyms: []Synonym{{Name: "log.flush.interval.messages"}},
		Doc: "Number of records after which a log with write.caching=true is flushed to disk. With 1, every record is flushed before it is acknowledged, even with acks=1 or write.caching=true.",
	})}
	FlushMs = Millis{declare(Topics, Key{
		Name: "flush.ms", Type: TypeLong, Default: "9223372036854775807", Rule: atLeast(0),
		Importance: Medium, Synonyms: []Synonym{
			{Name: "log.flush.interval.ms"},
			{Name: "log.flush.scheduler.interval.ms"},
		},
		Doc: "Maximum time before a record of a topic with write.caching=true is flushed to disk.",
	})}
	FollowerReplicationThrottledReplicas = List{declare(Topics, Key{
		Name: "follower.replication.throttled.replicas", Type: TypeList, Rule: throttledReplicas,
		Importance: Medium,
		Doc:        "Replicas throttled on the follower side, as partition:broker pairs, or * for all.",
	})}
	IndexIntervalBytes = Bytes{declare(Topics, Key{
		Name: "index.interval.bytes", Type: TypeInt, Default: "4096", Rule: atLeast(0),
		Importance: Medium, Synonyms: []Synonym{{Name: "log.index.interval.bytes"}},
		Doc: "Bytes of log between two entries of the offset index.",
	})}
	InternalSegmentBytes = Bytes{declare(Topics, Key{
		Name: "internal.segment.bytes", Type: TypeInt, Null: true, Importance: Medium,
		Internal: true,
		Doc:      "Segment size without the lower bound of segment.bytes, for tests.",
	})}
	LeaderReplicationThrottledReplicas = List{declare(Topics, Key{
		Name: "leader.replication.throttled.replicas", Type: TypeList, Rule: throttledReplicas,
		Importance: Medium,
		Doc:        "Replicas throttled on the leader side, as partition:broker pairs, or * for all.",
	})}
	MaxCompactionLagMs = Millis{declare(Topics, Key{
		Name: "max.compaction.lag.ms", Type: TypeLong, Default: "9223372036854775807",
		Rule: atLeast(1), Importance: Medium,
		Synonyms: []Synonym{{Name: "log.cleaner.max.compaction.lag.ms"}},
		Doc:      "Maximum time a record remains ineligible for compaction.",
	})}
	MaxDecompressedMessageBytes = Bytes{declare(Topics, Key{
		Name: "max.decompressed.message.bytes", Type: TypeInt, Default: "2147483639",
		Rule: between(1, 2147483639), Importance: Medium,
		Synonyms: []Synonym{{Name: "max.decompressed.message.bytes"}},
		Doc:      "Maximum decompressed size of one record in a compressed batch that is produced. The whole batch may decompress to 64 MiB, or to this size if it is set and larger.",
	})}
	MaxMessageBytes = Bytes{declare(Topics, Key{
		Name: "max.message.bytes", Type: TypeInt, Default: "1048588", Rule: atLeast(0),
		Importance: Medium, Synonyms: []Synonym{{Name: "message.max.bytes"}},
		Doc: "Maximum size of a record batch as stored, after compression.",
	})}
	MessageTimestampAfterMaxMs = Millis{declare(Topics, Key{
		Name: "message.timestamp.after.max.ms", Type: TypeLong, Default: "3600000",
		Rule: atLeast(0), Importance: Medium,
		Synonyms: []Synonym{{Name: "log.message.timestamp.after.max.ms"}},
		Doc:      "Maximum time by which a record's timestamp may be ahead of the broker's clock.",
	})}
	MessageTimestampBeforeMaxMs = Millis{declare(Topics, Key{
		Name: "message.timestamp.before.max.ms", Type: TypeLong, Default: "9223372036854775807",
		Rule: atLeast(0), Importance: Medium,
		Synonyms: []Synonym{{Name: "log.message.timestamp.before.max.ms"}},
		Doc:      "Maximum time by which a record's timestamp may be behind the broker's clock.",
	})}
	MessageTimestampType = Text{declare(Topics, Key{
		Name: "message.timestamp.type", Type: TypeString, Default: "CreateTime",
		Rule: oneOf("CreateTime", "LogAppendTime"), Importance: Medium,
		Synonyms: []Synonym{{Name: "log.message.timestamp.type"}},
		Doc:      "Whether record timestamps are set by the producer (CreateTime) or by the broker (LogAppendTime).",
	})}
	MinCleanableDirtyRatio = Double{declare(Topics, Key{
		Name: "min.cleanable.dirty.ratio", Type: TypeDouble, Default: "0.5", Rule: between(0, 1),
		Importance: Medium, Synonyms: []Synonym{{Name: "log.cleaner.min.cleanable.ratio"}},
		Doc: "Minimum fraction of a log that must be dirty (uncompacted) before it is compacted.",
	})}
	MinCompactionLagMs = Millis{declare(Topics, Key{
		Name: "min.compaction.lag.ms", Type: TypeLong, Default: "0", Rule: atLeast(0),
		Importance: Medium, Synonyms: []Synonym{{Name: "log.cleaner.min.compaction.lag.ms"}},
		Doc: "Minimum time a record remains uncompacted.",
	})}
	MinInsyncReplicas = Int{declare(Topics, Key{
		Name: "min.insync.replicas", Type: TypeInt, Default: "1", Rule: atLeast(1),
		Importance: Medium, Synonyms: []Synonym{{Name: "min.insync.replicas"}},
		Doc: "Minimum ISR size required to accept produce requests with acks=all.",
	})}
	Preallocate = Bool{declare(Topics, Key{
		Name: "preallocate", Type: TypeBoolean, Default: "false", Importance: Medium,
		Synonyms: []Synonym{{Name: "log.preallocate"}},
		Doc:      "Whether new segment files are preallocated to their full size.",
	})}
	RemoteCopyLagBytes = Bytes{declare(Topics, Key{
		Name: "remote.copy.lag.bytes", Type: TypeLong, Default: "-1", Rule: atLeast(-1),
		Importance: Medium, Synonyms: []Synonym{{Name: "log.remote.copy.lag.bytes"}},
		Status: Unsupported, Reason: noCopyLag,
		Doc: "How far copying to tiered storage may lag behind, in bytes; -1 means no limit is set.",
	})}
	RemoteCopyLagMs = Millis{declare(Topics, Key{
		Name: "remote.copy.lag.ms", Type: TypeLong, Default: "0", Rule: atLeast(-1),
		Importance: Medium, Synonyms: []Synonym{{Name: "log.remote.copy.lag.ms"}},
		Status: Unsupported, Reason: noCopyLag,
		Doc: "How far copying to tiered storage may lag behind, in time; -1 means no limit is set.",
	})}
	RetentionBytes = Bytes{declare(Topics, Key{
		Name: "retention.bytes", Type: TypeLong, Default: "-1", Importance: Medium,
		Synonyms: []Synonym{{Name: "log.retention.bytes"}},
		Doc:      "Size above which a partition's oldest segments are deleted; at least this much is retained. -1 means no limit. Applies to each replica.",
	})}
	RetentionMs = Millis{declare(Topics, Key{
		Name: "retention.ms", Type: TypeLong, Default: "604800000", Rule: atLeast(-1),
		Importance: Medium, Synonyms: []Synonym{
			{Name: "log.retention.ms"},
			{Name: "log.retention.minutes", Factor: 60000},
			{
				Name:   "log.retention.hours",
				Factor: 3600000,
			},
		},
		Doc: "Retention time. A segment is deleted when its newest record is older than this. -1 means no limit.",
	})}
	SegmentBytes = Bytes{declare(Topics, Key{
		Name: "segment.bytes", Type: TypeInt, Default: "1073741824", Rule: atLeast(1048576),
		Importance: Medium, Synonyms: []Synonym{{Name: "log.segment.bytes"}},
		Doc: "Size at which the active segment is rolled.",
	})}
	SegmentIndexBytes = Bytes{declare(Topics, Key{
		Name: "segment.index.bytes", Type: TypeInt, Default: "10485760", Rule: atLeast(4),
		Importance: Medium, Synonyms: []Synonym{{Name: "log.index.size.max.bytes"}},
		Doc: "Maximum size of a segment's index files. The segment is rolled when an index is full.",
	})}
	SegmentJitterMs = Millis{declare(Topics, Key{
		Name: "segment.jitter.ms", Type: TypeLong, Default: "0", Rule: atLeast(0),
		Importance: Medium, Synonyms: []Synonym{
			{Name: "log.roll.jitter.ms"},
			{Name: "log.roll.jitter.hours", Factor: 3600000},
		},
		Doc: "Maximum random jitter subtracted from segment.ms, so that segments do not all roll at once. Capped at segment.ms.",
	})}
	SegmentMs = Millis{declare(Topics, Key{
		Name: "segment.ms", Type: TypeLong, Default: "604800000", Rule: atLeast(1),
		Importance: Medium, Synonyms: []Synonym{{Name: "log.roll.ms"}, {
			Name:   "log.roll.hours",
			Factor: 3600000,
		}},
		Doc: "Age at which the active segment is rolled, even if it is not full.",
	})}
	UncleanLeaderElectionEnable = Bool{declare(Topics, Key{
		Name: "unclean.leader.election.enable", Type: TypeBoolean, Default: "false",
		Importance: Medium, Synonyms: []Synonym{{Name: "unclean.leader.election.enable"}},
		Doc: "Whether an out-of-sync replica may be elected leader as a last resort. This can lose acknowledged records.",
	})}
)
