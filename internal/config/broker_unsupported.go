package config

const (
	noCheckpointIntervals = "Recovery points and log start offsets are written with the high watermarks, every replica.high.watermark.checkpoint.interval.ms."
	noTaskDelay           = "Background tasks start without a delay."
	noSnapshotInterval    = "Snapshots are triggered by record count or size, not by time."

	noTierPlugins   = "Tiered storage is built in, and needs only remote.storage.url."
	noTierQuota     = "Uploads pace themselves, and client quotas limit reads."
	noCopyLag       = "The backup uploads all records without delay."
	noSamples       = "Throttles do not use sampling windows: after each transfer, they wait in proportion to its size."
	notConfigurable = "It is not configurable in this version."
)

// Kafka's broker keys that this version does not implement: the tuning of tiered storage, and some replication settings
// and limits.
var _ = []*Key{
	declare(Brokers, Key{
		Name: "follower.fetch.last.tiered.offset.enable", Type: TypeBoolean, Default: "false",
		Importance: Medium, Mode: ClusterWide,
		Status: Unsupported, Reason: "A new follower copies the leader's local log.",
		Doc: "Whether a new follower begins at the last offset that is in tiered storage.",
	}),
	declare(Brokers, Key{
		Name: "log.remote.copy.lag.bytes", Type: TypeLong, Default: "-1", Rule: atLeast(-1),
		Importance: Medium, Mode: ClusterWide,
		Status: Unsupported, Reason: noCopyLag,
		Doc: "How far copying to tiered storage may lag behind, in bytes.",
	}),
	declare(Brokers, Key{
		Name: "log.remote.copy.lag.ms", Type: TypeLong, Default: "0", Rule: atLeast(-1),
		Importance: Medium, Mode: ClusterWide,
		Status: Unsupported, Reason: noCopyLag,
		Doc: "How far copying to tiered storage may lag behind, in time.",
	}),
	declare(Brokers, Key{
		Name: "remote.list.offsets.request.timeout.ms", Type: TypeLong, Default: "30000",
		Rule: atLeast(1), Importance: Medium, Mode: ClusterWide,
		Status: Unsupported, Reason: notConfigurable,
		Doc: "Timeout of an offset lookup in tiered storage.",
	}),
	declare(Brokers, Key{
		Name: "remote.log.index.file.cache.total.size.bytes", Type: TypeLong, Default: "1073741824",
		Rule: atLeast(1), Mode: ClusterWide,
		Status: Unsupported, Reason: notConfigurable,
		Doc: "Size of the cache of indexes of segments in tiered storage.",
	}),
	declare(Brokers, Key{
		Name: "remote.log.index.file.cache.ttl.ms", Type: TypeLong, Default: "900000",
		Rule: atLeast(-1), Internal: true,
		Status: Unsupported, Reason: notConfigurable,
		Doc: "How long an unused remote index stays cached.",
	}),
	declare(Brokers, Key{
		Name: "remote.log.manager.copier.thread.pool.size", Type: TypeInt, Default: "10",
		Rule: atLeast(1), Importance: Medium, Mode: ClusterWide,
		Status: NotNeeded, Reason: noTierPlugins,
		Doc: "Number of threads that copy segments to tiered storage.",
	}),
	declare(Brokers, Key{
		Name: "remote.log.manager.copy.max.bytes.per.second", Type: TypeLong,
		Default: "9223372036854775807", Rule: atLeast(1), Importance: Medium, Mode: ClusterWide,
		Status: Unsupported, Reason: noTierQuota,
		Doc: "Maximum bytes per second copied to tiered storage.",
	}),
	declare(Brokers, Key{
		Name: "remote.log.manager.copy.quota.window.num", Type: TypeInt, Default: "11",
		Rule: atLeast(1), Importance: Medium,
		Status: Unsupported, Reason: noTierQuota,
		Doc: "Number of sample windows for throttling copies to tiered storage.",
	}),
	declare(Brokers, Key{
		Name: "remote.log.manager.copy.quota.window.size.seconds", Type: TypeInt, Default: "1",
		Rule: atLeast(1), Importance: Medium,
		Status: Unsupported, Reason: noTierQuota,
		Doc: "Length of a sample window for throttling copies to tiered storage.",
	}),
	declare(Brokers, Key{
		Name: "remote.log.manager.expiration.thread.pool.size", Type: TypeInt, Default: "10",
		Rule: atLeast(1), Importance: Medium, Mode: ClusterWide,
		Status: NotNeeded, Reason: noTierPlugins,
		Doc: "Number of threads that delete old segments from tiered storage.",
	}),
	declare(Brokers, Key{
		Name: "remote.log.manager.fetch.max.bytes.per.second", Type: TypeLong,
		Default: "9223372036854775807", Rule: atLeast(1), Importance: Medium, Mode: ClusterWide,
		Status: Unsupported, Reason: noTierQuota,
		Doc: "Maximum bytes per second read from tiered storage.",
	}),
	declare(Brokers, Key{
		Name: "remote.log.manager.fetch.quota.window.num", Type: TypeInt, Default: "11",
		Rule: atLeast(1), Importance: Medium,
		Status: Unsupported, Reason: noTierQuota,
		Doc: "Number of sample windows for throttling reads from tiered storage.",
	}),
	declare(Brokers, Key{
		Name: "remote.log.manager.fetch.quota.window.size.seconds", Type: TypeInt, Default: "1",
		Rule: atLeast(1), Importance: Medium,
		Status: Unsupported, Reason: noTierQuota,
		Doc: "Length of a sample window for throttling reads from tiered storage.",
	}),
	declare(Brokers, Key{
		Name: "remote.log.manager.follower.thread.pool.size", Type: TypeInt, Default: "2",
		Rule: atLeast(1), Importance: Medium, Mode: ClusterWide,
		Status: NotNeeded, Reason: noTierPlugins,
		Doc: "Number of threads that follow what the leader copied to tiered storage.",
	}),
	declare(Brokers, Key{
		Name: "remote.log.manager.task.interval.ms", Type: TypeLong, Default: "30000",
		Rule:   atLeast(1),
		Status: NotNeeded, Reason: noTierPlugins,
		Doc: "How often tiered storage tasks run.",
	}),
	declare(Brokers, Key{
		Name: "remote.log.manager.task.retry.backoff.max.ms", Type: TypeLong, Default: "30000",
		Rule: atLeast(1), Internal: true,
		Status: NotNeeded, Reason: noTierPlugins,
		Doc: "Maximum backoff after a tiered storage task fails.",
	}),
	declare(Brokers, Key{
		Name: "remote.log.manager.task.retry.backoff.ms", Type: TypeLong, Default: "500",
		Rule: atLeast(1), Internal: true,
		Status: NotNeeded, Reason: noTierPlugins,
		Doc: "Initial backoff after a tiered storage task fails.",
	}),
	declare(Brokers, Key{
		Name: "remote.log.manager.task.retry.jitter", Type: TypeDouble, Default: "0.2",
		Rule: between(0, 0.5), Internal: true,
		Status: NotNeeded, Reason: noTierPlugins,
		Doc: "Jitter of the backoff after a tiered storage task fails.",
	}),
	declare(Brokers, Key{
		Name: "remote.log.manager.thread.pool.size", Type: TypeInt, Default: "2", Rule: atLeast(1),
		Importance: Medium,
		Status:     NotNeeded, Reason: noTierPlugins,
		Doc: "Legacy name for the size of the tiered storage thread pool.",
	}),
	declare(Brokers, Key{
		Name: "remote.log.metadata.custom.metadata.max.bytes", Type: TypeInt, Default: "128",
		Rule:   atLeast(0),
		Status: NotNeeded, Reason: noTierPlugins,
		Doc: "Maximum size of the custom metadata of a segment in tiered storage.",
	}),
	declare(Brokers, Key{
		Name: "remote.log.metadata.manager.class.name", Type: TypeString,
		Default: "org.apache.kafka.server.log.remote.metadata.storage.TopicBasedRemoteLogMetadataManager", Importance: Medium,
		Status: NotNeeded, Reason: noTierPlugins,
		Doc: "Java class that keeps the metadata of tiered storage.",
	}),
	declare(Brokers, Key{
		Name: "remote.log.metadata.manager.class.path", Type: TypeString, Null: true,
		Importance: Medium,
		Status:     NotNeeded, Reason: noTierPlugins,
		Doc: "Class path of the remote log metadata manager.",
	}),
	declare(Brokers, Key{
		Name: "remote.log.metadata.manager.impl.prefix", Type: TypeString, Default: "rlmm.config.",
		Importance: Medium,
		Status:     NotNeeded, Reason: noTierPlugins,
		Doc: "Config prefix of the remote log metadata manager.",
	}),
	declare(Brokers, Key{
		Name: "remote.log.metadata.manager.listener.name", Type: TypeString, Null: true,
		Importance: Medium,
		Status:     NotNeeded, Reason: noTierPlugins,
		Doc: "Listener that the remote log metadata manager connects to.",
	}),
	declare(Brokers, Key{
		Name: "remote.log.reader.max.pending.tasks", Type: TypeInt, Default: "100",
		Rule: atLeast(1), Importance: Medium,
		Status: NotNeeded, Reason: noTierPlugins,
		Doc: "Maximum number of pending reads from tiered storage.",
	}),
	declare(Brokers, Key{
		Name: "remote.log.reader.threads", Type: TypeInt, Default: "10", Rule: atLeast(1),
		Importance: Medium, Mode: ClusterWide,
		Status: NotNeeded, Reason: noTierPlugins,
		Doc: "Number of threads that read from tiered storage.",
	}),
	declare(Brokers, Key{
		Name: "remote.log.storage.manager.class.name", Type: TypeString, Null: true,
		Importance: Medium,
		Status:     NotNeeded, Reason: noTierPlugins,
		Doc: "Java class that stores segments in tiered storage.",
	}),
	declare(Brokers, Key{
		Name: "remote.log.storage.manager.class.path", Type: TypeString, Null: true,
		Importance: Medium,
		Status:     NotNeeded, Reason: noTierPlugins,
		Doc: "Class path of the remote storage manager.",
	}),
	declare(Brokers, Key{
		Name: "remote.log.storage.manager.impl.prefix", Type: TypeString, Default: "rsm.config.",
		Importance: Medium,
		Status:     NotNeeded, Reason: noTierPlugins,
		Doc: "Config prefix of the remote storage manager.",
	}),
	declare(Brokers, Key{
		Name: "remote.log.storage.system.enable", Type: TypeBoolean, Default: "false",
		Importance: Medium,
		Status:     NotNeeded, Reason: noTierPlugins,
		Doc: "Whether tiered storage is available.",
	}),
	declare(Brokers, Key{
		Name: "alter.log.dirs.replication.quota.window.num", Type: TypeInt, Default: "11",
		Rule:   atLeast(1),
		Status: Unsupported, Reason: noSamples,
		Doc: "Number of sample windows for throttling moves between log directories.",
	}),
	declare(Brokers, Key{
		Name: "alter.log.dirs.replication.quota.window.size.seconds", Type: TypeInt, Default: "1",
		Rule:   atLeast(1),
		Status: Unsupported, Reason: noSamples,
		Doc: "Length of a sample window for throttling moves between log directories.",
	}),
	declare(Brokers, Key{
		Name: "replication.quota.window.num", Type: TypeInt, Default: "11", Rule: atLeast(1),
		Status: Unsupported, Reason: noSamples,
		Doc: "Number of sample windows for throttling replication.",
	}),
	declare(Brokers, Key{
		Name: "replication.quota.window.size.seconds", Type: TypeInt, Default: "1",
		Rule:   atLeast(1),
		Status: Unsupported, Reason: noSamples,
		Doc: "Length of a sample window for throttling replication.",
	}),
	declare(Brokers, Key{
		Name: "controlled.shutdown.enable", Type: TypeBoolean, Default: "true", Importance: Medium,
		Status: Unsupported, Reason: notConfigurable,
		Doc: "Whether a broker transfers its leaderships before it shuts down.",
	}),
	declare(Brokers, Key{
		Name: "log.dir.failure.timeout.ms", Type: TypeLong, Default: "30000", Rule: atLeast(1),
		Status: Unsupported, Reason: notConfigurable,
		Doc: "How long a broker tries to report a failed log directory to the controller before it shuts down.",
	}),
	declare(Brokers, Key{
		Name: "replica.fetch.min.bytes", Type: TypeInt, Default: "1", Importance: High,
		Status: Unsupported, Reason: notConfigurable,
		Doc: "Minimum bytes that a leader accumulates before responding to a follower's fetch.",
	}),
	declare(Brokers, Key{
		Name: "replica.socket.receive.buffer.bytes", Type: TypeInt, Default: "65536",
		Importance: High,
		Status:     Unsupported, Reason: notConfigurable,
		Doc: "Receive buffer size of replication connections.",
	}),
	declare(Brokers, Key{
		Name: "replica.socket.timeout.ms", Type: TypeInt, Default: "30000", Importance: High,
		Status: Unsupported, Reason: notConfigurable,
		Doc: "Socket timeout of replication requests.",
	}),
	declare(Brokers, Key{
		Name: "request.timeout.ms", Type: TypeInt, Default: "30000", Importance: High,
		Status: Unsupported, Reason: notConfigurable,
		Doc: "Timeout of requests that the broker sends.",
	}),
	declare(Brokers, Key{
		Name: "socket.connection.setup.timeout.max.ms", Type: TypeLong, Default: "30000",
		Importance: Medium,
		Status:     Unsupported, Reason: notConfigurable,
		Doc: "Maximum connection setup timeout between brokers.",
	}),
	declare(Brokers, Key{
		Name: "socket.connection.setup.timeout.ms", Type: TypeLong, Default: "10000",
		Importance: Medium,
		Status:     Unsupported, Reason: notConfigurable,
		Doc: "Initial connection setup timeout between brokers. It grows with each failure.",
	}),
	declare(Brokers, Key{
		Name: "log.flush.offset.checkpoint.interval.ms", Type: TypeInt, Default: "60000",
		Rule: atLeast(0), Importance: High,
		Status: Unsupported, Reason: noCheckpointIntervals,
		Doc: "How often recovery points are checkpointed.",
	}),
	declare(Brokers, Key{
		Name: "log.flush.start.offset.checkpoint.interval.ms", Type: TypeInt, Default: "60000",
		Rule: atLeast(0), Importance: High,
		Status: Unsupported, Reason: noCheckpointIntervals,
		Doc: "How often log start offsets are checkpointed.",
	}),
	declare(Brokers, Key{
		Name: "log.initial.task.delay.ms", Type: TypeLong, Default: "30000", Rule: atLeast(0),
		Internal: true,
		Status:   Unsupported, Reason: noTaskDelay,
		Doc: "Delay after startup before retention, flushing and compaction begin.",
	}),
	declare(Brokers, Key{
		Name: "metadata.log.max.snapshot.interval.ms", Type: TypeLong, Default: "3600000",
		Rule: atLeast(0), Importance: High,
		Status: Unsupported, Reason: noSnapshotInterval,
		Doc: "Maximum time between metadata snapshots, if there are new records.",
	}),
}
