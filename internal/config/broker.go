package config

// Supported broker keys.
var (
	AdvertisedListeners = List{declare(Brokers, Key{
		Name: "advertised.listeners", Type: TypeList, Null: true, Importance: High,
		Doc: "Addresses advertised to clients, one per listener. Defaults to listeners; a listener on all interfaces then advertises the host name.",
	})}
	AutoCreateTopicsEnable = Bool{declare(Brokers, Key{
		Name: "auto.create.topics.enable", Type: TypeBoolean, Default: "true", Importance: High,
		Doc: "Whether a topic is created automatically when a client first requests it.",
	})}
	BrokerID = Int{declare(Brokers, Key{
		Name: "broker.id", Type: TypeInt, Default: "-1", Importance: High,
		Doc: "Legacy alias of node.id. -1 means not set.",
	})}
	BrokerRack = Text{declare(Brokers, Key{
		Name: "broker.rack", Type: TypeString, Null: true, Importance: Medium,
		Doc: "Rack of this broker. The replicas of a partition are spread across racks.",
	})}
	ConnectionsMaxIdleMs = Millis{declare(Brokers, Key{
		Name: "connections.max.idle.ms", Type: TypeLong, Default: "600000", Importance: Medium,
		Doc: "Idle time after which a connection is closed. A negative value means no limit.",
	})}
	DefaultReplicationFactor = Int{declare(Brokers, Key{
		Name: "default.replication.factor", Type: TypeInt, Default: "1", Importance: Medium,
		DefaultNote: "if not set, the smaller of 3 and the number of registered brokers; Kafka's default is 1.",
		Doc:         "Replication factor of topics created without one. If not set, the smaller of 3 and the number of registered brokers.",
	})}
	DeleteTopicEnable = Bool{declare(Brokers, Key{
		Name: "delete.topic.enable", Type: TypeBoolean, Default: "true", Importance: High,
		Doc: "Whether topics can be deleted.",
	})}
	FetchMaxBytes = Bytes{declare(Brokers, Key{
		Name: "fetch.max.bytes", Type: TypeInt, Default: "57671680", Rule: atLeast(1024),
		Importance: Medium,
		Doc:        "Maximum size of a fetch response, regardless of the client's limit. A larger first batch is still returned.",
	})}
	InterBrokerListenerName = Text{declare(Brokers, Key{
		Name: "inter.broker.listener.name", Type: TypeString, Null: true, Importance: Medium,
		Doc: "Listener from which the defaults of cluster.listener and cluster.advertised.host are derived. Defaults to the listener named PLAINTEXT, or else the first listener.",
	})}
	ListenerSecurityProtocolMap = Text{declare(Brokers, Key{
		Name: "listener.security.protocol.map", Type: TypeString,
		Default: "SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT",
		Doc:     "The security protocol of each listener, as name:protocol pairs.",
	})}
	Listeners = List{declare(Brokers, Key{
		Name: "listeners", Type: TypeList, Default: "PLAINTEXT://127.0.0.1:9092", Importance: High,
		DefaultNote: "`PLAINTEXT://127.0.0.1:9092`; Kafka's `PLAINTEXT://:9092` listens on all interfaces.",
		Doc:         "Addresses to listen on, as name://host:port. A missing host means all interfaces. A listener on 127.0.0.1 or localhost also serves ::1, if available.",
	})}
	LogCleanerBackoffMs = Millis{declare(Brokers, Key{
		Name: "log.cleaner.backoff.ms", Type: TypeLong, Default: "15000", Rule: atLeast(0),
		Importance: Medium, Mode: ClusterWide,
		Doc: "How long the log cleaner sleeps when there is nothing to compact.",
	})}
	LogCleanerDedupeBufferSize = Bytes{declare(Brokers, Key{
		Name: "log.cleaner.dedupe.buffer.size", Type: TypeLong, Default: "134217728",
		Importance: Medium, Mode: ClusterWide,
		Doc: "Total memory for the log cleaner's key maps, across all threads. If not set, the default is capped at 1/16 of the host's or container's memory.",
	})}
	LogCleanerDeleteRetentionMs = Millis{declare(Brokers, Key{
		Name: "log.cleaner.delete.retention.ms", Type: TypeLong, Default: "86400000",
		Rule: atLeast(0), Importance: Medium, Mode: ClusterWide,
		Doc: "How long tombstones and transaction markers are retained in compacted topics.",
	})}
	LogCleanerEnable = Bool{declare(Brokers, Key{
		Name: "log.cleaner.enable", Type: TypeBoolean, Default: "true", Importance: Medium,
		Doc: "Whether the log cleaner runs. If false, topics are not compacted.",
	})}
	LogCleanerIOBufferLoadFactor = Double{declare(Brokers, Key{
		Name: "log.cleaner.io.buffer.load.factor", Type: TypeDouble, Default: "0.9",
		Importance: Medium, Mode: ClusterWide,
		Doc: "Maximum load factor of the log cleaner's key map.",
	})}
	LogCleanerIOBufferSize = Bytes{declare(Brokers, Key{
		Name: "log.cleaner.io.buffer.size", Type: TypeInt, Default: "524288", Rule: atLeast(0),
		Importance: Medium, Mode: ClusterWide,
		Doc: "Total memory for the log cleaner's I/O buffers, across all threads.",
	})}
	LogCleanerIOMaxBytesPerSecond = Double{declare(Brokers, Key{
		Name: "log.cleaner.io.max.bytes.per.second", Type: TypeDouble,
		Default: "1.7976931348623157E308", Importance: Medium, Mode: ClusterWide,
		Doc: "Maximum combined read and write rate of the log cleaner, in bytes per second.",
	})}
	LogCleanerMaxCompactionLagMs = Millis{declare(Brokers, Key{
		Name: "log.cleaner.max.compaction.lag.ms", Type: TypeLong, Default: "9223372036854775807",
		Rule: atLeast(1), Importance: Medium, Mode: ClusterWide,
		Doc: "Maximum time a record remains ineligible for compaction.",
	})}
	LogCleanerMinCleanableRatio = Double{declare(Brokers, Key{
		Name: "log.cleaner.min.cleanable.ratio", Type: TypeDouble, Default: "0.5",
		Rule: between(0, 1), Importance: Medium, Mode: ClusterWide,
		Doc: "Minimum fraction of a log that must be dirty (uncompacted) before it is compacted.",
	})}
	LogCleanerMinCompactionLagMs = Millis{declare(Brokers, Key{
		Name: "log.cleaner.min.compaction.lag.ms", Type: TypeLong, Default: "0", Rule: atLeast(0),
		Importance: Medium, Mode: ClusterWide,
		Doc: "Minimum time a record remains uncompacted.",
	})}
	LogCleanerThreads = Int{declare(Brokers, Key{
		Name: "log.cleaner.threads", Type: TypeInt, Default: "1", Rule: atLeast(0),
		Importance: Medium, Mode: ClusterWide,
		Doc: "Number of goroutines that compact logs.",
	})}
	LogCleanupPolicy = List{declare(Brokers, Key{
		Name: "log.cleanup.policy", Type: TypeList, Default: "delete", Rule: listOf("compact",
			"delete"), Importance: Medium, Mode: ClusterWide,
		Doc: "Default cleanup policy: delete, compact or both.",
	})}
	LogDir = List{declare(Brokers, Key{
		Name: "log.dir", Type: TypeList, Default: "./jocko-data", Importance: High,
		DefaultNote: "`./jocko-data`; Kafka's is `/tmp/kafka-logs`.",
		Doc:         "Log directory, used if log.dirs is not set.",
	})}
	LogDirs = List{declare(Brokers, Key{
		Name: "log.dirs", Type: TypeList, Null: true, Importance: High,
		Doc: "Comma-separated list of directories that store the logs.",
	})}
	CordonedLogDirs = List{declare(Brokers, Key{
		Name: "cordoned.log.dirs", Type: TypeList, Importance: Medium, Mode: PerBroker,
		Doc: "Log directories that receive no new partitions, for example before a disk or broker is decommissioned. * means all.",
	})}
	LogFlushIntervalMessages = Long{declare(Brokers, Key{
		Name: "log.flush.interval.messages", Type: TypeLong, Default: "9223372036854775807",
		Rule: atLeast(1), Importance: High, Mode: ClusterWide,
		Doc: "The default of the topic config flush.messages.",
	})}
	LogFlushIntervalMs = Millis{declare(Brokers, Key{
		Name: "log.flush.interval.ms", Type: TypeLong, Null: true, Importance: High,
		Mode: ClusterWide, Synonyms: []Synonym{{Name: "log.flush.scheduler.interval.ms"}},
		Doc: "The default of the topic config flush.ms. Defaults to log.flush.scheduler.interval.ms.",
	})}
	LogFlushSchedulerIntervalMs = Millis{declare(Brokers, Key{
		Name: "log.flush.scheduler.interval.ms", Type: TypeLong, Default: "9223372036854775807",
		Importance: High,
		Doc:        "Default of log.flush.interval.ms. Each log is flushed when it is due, without a periodic check.",
	})}
	LogIndexIntervalBytes = Bytes{declare(Brokers, Key{
		Name: "log.index.interval.bytes", Type: TypeInt, Default: "4096", Rule: atLeast(0),
		Importance: Medium, Mode: ClusterWide,
		Doc: "Bytes of log between two entries of the offset index.",
	})}
	LogIndexSizeMaxBytes = Bytes{declare(Brokers, Key{
		Name: "log.index.size.max.bytes", Type: TypeInt, Default: "10485760", Rule: atLeast(4),
		Importance: Medium, Mode: ClusterWide,
		Doc: "Maximum size of a segment's index files.",
	})}
	LogMessageTimestampAfterMaxMs = Millis{declare(Brokers, Key{
		Name: "log.message.timestamp.after.max.ms", Type: TypeLong, Default: "3600000",
		Rule: atLeast(0), Importance: Medium, Mode: ClusterWide,
		Doc: "Maximum time by which a record's timestamp may be ahead of the broker's clock.",
	})}
	LogMessageTimestampBeforeMaxMs = Millis{declare(Brokers, Key{
		Name: "log.message.timestamp.before.max.ms", Type: TypeLong, Default: "9223372036854775807",
		Rule: atLeast(0), Importance: Medium, Mode: ClusterWide,
		Doc: "Maximum time by which a record's timestamp may be behind the broker's clock.",
	})}
	LogMessageTimestampType = Text{declare(Brokers, Key{
		Name: "log.message.timestamp.type", Type: TypeString, Default: "CreateTime",
		Rule: oneOf("CreateTime", "LogAppendTime"), Importance: Medium, Mode: ClusterWide,
		Doc: "Whether record timestamps are set by the producer (CreateTime) or by the broker (LogAppendTime).",
	})}
	LogPreallocate = Bool{declare(Brokers, Key{
		Name: "log.preallocate", Type: TypeBoolean, Default: "false", Importance: Medium,
		Mode: ClusterWide,
		Doc:  "Whether new segment files are preallocated to their full size.",
	})}
	LogRetentionBytes = Bytes{declare(Brokers, Key{
		Name: "log.retention.bytes", Type: TypeLong, Default: "-1", Importance: High,
		Mode: ClusterWide,
		Doc:  "Size above which a partition's oldest segments are deleted. -1 means no limit.",
	})}
	LogRetentionCheckIntervalMs = Millis{declare(Brokers, Key{
		Name: "log.retention.check.interval.ms", Type: TypeLong, Default: "300000",
		Rule: atLeast(1), Importance: Medium,
		Doc: "How often logs are checked for segments to delete.",
	})}
	LogRetentionHours = Int{declare(Brokers, Key{
		Name: "log.retention.hours", Type: TypeInt, Default: "168", Importance: High,
		Doc: "Retention time in hours, used if neither log.retention.minutes nor log.retention.ms is set.",
	})}
	LogRetentionMinutes = Int{declare(Brokers, Key{
		Name: "log.retention.minutes", Type: TypeInt, Null: true, Importance: High,
		Synonyms: []Synonym{{Name: "log.retention.hours", Factor: 60}},
		Doc:      "Retention time in minutes, used if log.retention.ms is not set.",
	})}
	LogRetentionMs = Millis{declare(Brokers, Key{
		Name: "log.retention.ms", Type: TypeLong, Null: true, Importance: High, Mode: ClusterWide,
		Synonyms: []Synonym{
			{Name: "log.retention.minutes", Factor: 60000},
			{Name: "log.retention.hours", Factor: 3600000},
		},
		Doc: "Retention time in milliseconds. -1 means no limit.",
	})}
	LogRollHours = Int{declare(Brokers, Key{
		Name: "log.roll.hours", Type: TypeInt, Default: "168", Rule: atLeast(1), Importance: High,
		Doc: "Age in hours at which the active segment is rolled, used if log.roll.ms is not set.",
	})}
	LogRollJitterHours = Int{declare(Brokers, Key{
		Name: "log.roll.jitter.hours", Type: TypeInt, Default: "0", Rule: atLeast(0),
		Importance: High,
		Doc:        "Maximum random jitter in hours subtracted from log.roll.hours, used if log.roll.jitter.ms is not set.",
	})}
	LogRollJitterMs = Millis{declare(Brokers, Key{
		Name: "log.roll.jitter.ms", Type: TypeLong, Null: true, Importance: High, Mode: ClusterWide,
		Synonyms: []Synonym{{Name: "log.roll.jitter.hours", Factor: 3600000}},
		Doc:      "Maximum random jitter subtracted from log.roll.ms.",
	})}
	LogRollMs = Millis{declare(Brokers, Key{
		Name: "log.roll.ms", Type: TypeLong, Null: true, Importance: High, Mode: ClusterWide,
		Synonyms: []Synonym{{Name: "log.roll.hours", Factor: 3600000}},
		Doc:      "Age at which the active segment is rolled, even if it is not full.",
	})}
	LogSegmentBytes = Bytes{declare(Brokers, Key{
		Name: "log.segment.bytes", Type: TypeInt, Default: "1073741824", Rule: atLeast(1048576),
		Importance: High, Mode: ClusterWide,
		Doc: "Size at which the active segment is rolled.",
	})}
	LogSegmentDeleteDelayMs = Millis{declare(Brokers, Key{
		Name: "log.segment.delete.delay.ms", Type: TypeLong, Default: "60000", Rule: atLeast(0),
		Importance: High, Mode: ClusterWide,
		Doc: "Delay before the files of a deleted segment are removed from disk.",
	})}
	MaxConnections = Int{declare(Brokers, Key{
		Name: "max.connections", Type: TypeInt, Default: "2147483647", Rule: atLeast(0),
		Importance: Medium, Mode: ClusterWide,
		Doc: "Maximum number of client connections or, with the prefix listener.name.NAME., of those of one listener. Further connections wait. If there are several listeners, the inter-broker listener may exceed the broker's limit, and the least recently used connections of the others are then closed. It is also capped so that the broker keeps the file descriptors it needs.",
	})}
	MaxConnectionsPerIP = Int{declare(Brokers, Key{
		Name: "max.connections.per.ip", Type: TypeInt, Default: "2147483647", Rule: atLeast(0),
		Importance: Medium, Mode: ClusterWide,
		Doc: "Maximum number of client connections per IP address. With 0, only the addresses in max.connections.per.ip.overrides can connect.",
	})}
	MaxConnectionsPerIPOverrides = Text{declare(Brokers, Key{
		Name: "max.connections.per.ip.overrides", Type: TypeString, Rule: addressLimits,
		Importance: Medium, Mode: ClusterWide,
		Doc: "Overrides of max.connections.per.ip for IP addresses or host names, such as 10.0.0.5:100,app-1:0. A name is resolved when it is set, and stands for all of its addresses.",
	})}
	MaxIncrementalFetchSessionCacheSlots = Int{declare(Brokers, Key{
		Name: "max.incremental.fetch.session.cache.slots", Type: TypeInt, Default: "1000",
		Rule: atLeast(0), Importance: Medium,
		Doc: "Maximum number of cached incremental fetch sessions.",
	})}
	MaxRequestPartitionSizeLimit = Int{declare(Brokers, Key{
		Name: "max.request.partition.size.limit", Type: TypeInt, Default: "2000", Rule: atLeast(1),
		Importance: Medium,
		Doc:        "Maximum number of partitions in one DescribeTopicPartitions response.",
	})}
	MessageMaxBytes = Bytes{declare(Brokers, Key{
		Name: "message.max.bytes", Type: TypeInt, Default: "1048588", Rule: atLeast(0),
		Importance: High, Mode: ClusterWide,
		Doc: "Maximum size of a record batch as stored, after compression.",
	})}
	MetadataLogDir = Text{declare(Brokers, Key{
		Name: "metadata.log.dir", Type: TypeString, Null: true, Importance: High,
		Doc: "Directory of the metadata log. Defaults to the first of log.dirs.",
	})}
	MetadataSnapshotBytes = Bytes{declare(Brokers, Key{
		Name: "metadata.log.max.record.bytes.between.snapshots", Type: TypeLong,
		Default: "20971520", Rule: atLeast(1), Importance: High,
		Doc: "Bytes of metadata records after which a snapshot is taken. One is also taken after 8192 entries.",
	})}
	NodeID = Int{declare(Brokers, Key{
		Name: "node.id", Type: TypeInt, Default: "1", Rule: atLeast(0), Importance: High,
		DefaultNote: "1; Kafka has no default.",
		Doc:         "ID of this node. It must be unique in the cluster.",
	})}
	NumPartitions = Int{declare(Brokers, Key{
		Name: "num.partitions", Type: TypeInt, Default: "1", Rule: atLeast(1), Importance: Medium,
		Doc: "Number of partitions of topics created without a partition count.",
	})}
	NumRecoveryThreadsPerDataDir = Int{declare(Brokers, Key{
		Name: "num.recovery.threads.per.data.dir", Type: TypeInt, Default: "2", Rule: atLeast(1),
		Importance: High, Mode: ClusterWide,
		Doc: "Number of logs per log directory that are recovered concurrently at startup. In a directory with 1,000 logs or more, small logs and logs that need no recovery do not count. A dynamic value is accepted but has no effect, because logs are recovered before the metadata is read.",
	})}
	ProducerIDExpirationCheckIntervalMs = Millis{declare(Brokers, Key{
		Name: "producer.id.expiration.check.interval.ms", Type: TypeInt, Default: "600000",
		Rule: atLeast(1), Internal: true,
		Doc: "How often to check for expired producer IDs.",
	})}
	ProducerIDExpirationMs = Millis{declare(Brokers, Key{
		Name: "producer.id.expiration.ms", Type: TypeInt, Default: "86400000", Rule: atLeast(1),
		Mode: ClusterWide,
		Doc:  "Time after its last write at which a producer ID expires. Logs that are loaded at startup use the static value.",
	})}
	QueuedMaxRequestBytes = Bytes{declare(Brokers, Key{
		Name: "queued.max.request.bytes", Type: TypeLong, Default: "-1", Importance: Medium,
		Doc: "If positive, replaces request.memory.max.bytes.",
	})}
	ReplicaHighWatermarkCheckpointIntervalMs = Millis{declare(Brokers, Key{
		Name: "replica.high.watermark.checkpoint.interval.ms", Type: TypeLong, Default: "5000",
		Importance: High,
		Doc:        "How often high watermarks are checkpointed to disk.",
	})}
	SocketReceiveBufferBytes = Bytes{declare(Brokers, Key{
		Name: "socket.receive.buffer.bytes", Type: TypeInt, Default: "102400", Importance: High,
		Doc: "Receive buffer size (SO_RCVBUF) of client connections. If it is -1 or not set, the OS sizes the buffer.",
	})}
	SocketRequestMaxBytes = Bytes{declare(Brokers, Key{
		Name: "socket.request.max.bytes", Type: TypeInt, Default: "104857600", Rule: atLeast(1),
		Importance: High,
		Doc:        "Maximum request size. A connection that sends a larger request is closed.",
	})}
	SocketSendBufferBytes = Bytes{declare(Brokers, Key{
		Name: "socket.send.buffer.bytes", Type: TypeInt, Default: "102400", Importance: High,
		Doc: "Send buffer size (SO_SNDBUF) of client connections. If it is -1 or not set, the OS sizes the buffer.",
	})}
	TelemetryMaxBytes = Bytes{declare(Brokers, Key{
		Name: "telemetry.max.bytes", Type: TypeInt, Default: "1048576", Rule: atLeast(1),
		Doc: "Maximum size of a client's telemetry push.",
	})}
)

// Broker keys that have the same name as a topic key. They are read through the topic key.
var _ = []*Key{
	declare(Brokers, Key{
		Name: "compression.gzip.level", Type: TypeInt, Default: "-1", Rule: gzipLevel,
		Importance: Medium, Mode: ClusterWide,
		Doc: "Level used when the broker compresses with gzip: 1 to 9, or -1 for the codec's default.",
	}),
	declare(Brokers, Key{
		Name: "compression.lz4.level", Type: TypeInt, Default: "9", Rule: between(1, 17),
		Importance: Medium, Mode: ClusterWide,
		Doc: "Level used when the broker compresses with lz4.",
	}),
	declare(Brokers, Key{
		Name: "compression.type", Type: TypeString, Default: "producer", Rule: oneOf("uncompressed",
			"zstd", "lz4", "snappy", "gzip", "producer"), Importance: High, Mode: ClusterWide,
		Doc: "Compression codec of stored batches. producer keeps the producer's codec; any other value recompresses batches that use a different one.",
	}),
	declare(Brokers, Key{
		Name: "compression.zstd.level", Type: TypeInt, Default: "3", Rule: between(-131072, 22),
		Importance: Medium, Mode: ClusterWide,
		Doc: "Level used when the broker compresses with zstd.",
	}),
	declare(Brokers, Key{
		Name: "max.decompressed.message.bytes", Type: TypeInt, Default: "2147483639",
		Rule: between(1, 2147483639), Importance: Medium, Mode: ClusterWide,
		Doc: "Maximum decompressed size of one record in a compressed batch that is produced. The whole batch may decompress to 64 MiB, or to this size if it is set and larger.",
	}),
	declare(Brokers, Key{
		Name: "min.insync.replicas", Type: TypeInt, Default: "1", Rule: atLeast(1),
		Importance: High, Mode: ClusterWide,
		DefaultNote: "if not set, 2 for partitions with at least three replicas and 1 otherwise; Kafka's default is 1. " +
			"The first node of a cluster that starts with it set stores it as the cluster-wide default, which " +
			"applies from then on.",
		Doc: "Minimum ISR size required to accept produce requests with acks=all.",
	}),
	declare(Brokers, Key{
		Name: "unclean.leader.election.enable", Type: TypeBoolean, Default: "false",
		Importance: High, Mode: ClusterWide,
		Doc: "Whether an out-of-sync replica may be elected leader as a last resort. This can lose acknowledged records.",
	}),
}
