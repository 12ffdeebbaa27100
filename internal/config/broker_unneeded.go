package config

const (
	noKRaft     = "Jocko keeps its metadata in its own Raft log, not in KRaft."
	noReporters = "Metrics are served at /metrics on the admin listener."
	noOffload   = "Assignments are always computed by the goroutine of the group's coordinator shard."
	noThreads   = "Jocko uses goroutines instead of thread pools and purgatories, so there is nothing to size."
)

// Kafka's broker keys that have no equivalent in Jocko. Setting them has no visible effect.
var _ = []*Key{
	declare(Brokers, Key{
		Name: "controller.performance.always.log.threshold.ms", Type: TypeLong, Default: "2000",
		Rule: atLeast(0), Importance: Medium, Internal: true,
		Status: NotNeeded, Reason: noKRaft,
		Doc: "Event duration above which a KRaft controller logs the event.",
	}),
	declare(Brokers, Key{
		Name: "controller.performance.sample.period.ms", Type: TypeLong, Default: "60000",
		Rule: atLeast(100), Importance: Medium, Internal: true,
		Status: NotNeeded, Reason: noKRaft,
		Doc: "How often a KRaft controller logs its slowest event.",
	}),
	declare(Brokers, Key{
		Name: "controller.quorum.append.linger.ms", Type: TypeInt, Default: "25", Rule: atLeast(0),
		Importance: Medium,
		Status:     NotNeeded, Reason: noKRaft,
		Doc: "How long a KRaft controller waits for more records before it writes.",
	}),
	declare(Brokers, Key{
		Name: "controller.quorum.auto.join.enable", Type: TypeBoolean, Default: "false",
		Status: NotNeeded, Reason: noKRaft,
		Doc: "Whether a KRaft controller automatically joins the voters.",
	}),
	declare(Brokers, Key{
		Name: "controller.quorum.election.backoff.max.ms", Type: TypeInt, Default: "1000",
		Rule: atLeast(0), Importance: High,
		Status: NotNeeded, Reason: noKRaft,
		Doc: "Maximum backoff of a KRaft election.",
	}),
	declare(Brokers, Key{
		Name: "controller.quorum.election.timeout.ms", Type: TypeInt, Default: "1000",
		Rule: atLeast(0), Importance: High,
		Status: NotNeeded, Reason: noKRaft,
		Doc: "How long a KRaft candidate waits for votes.",
	}),
	declare(Brokers, Key{
		Name: "controller.quorum.fetch.max.bytes", Type: TypeInt, Default: "1048576",
		Rule:   atLeast(1),
		Status: NotNeeded, Reason: noKRaft,
		Doc: "Maximum size of a fetch of a KRaft metadata log.",
	}),
	declare(Brokers, Key{
		Name: "controller.quorum.fetch.snapshot.max.bytes", Type: TypeInt, Default: "1048576",
		Rule:   atLeast(1),
		Status: NotNeeded, Reason: noKRaft,
		Doc: "Maximum size of a fetch of a KRaft snapshot.",
	}),
	declare(Brokers, Key{
		Name: "controller.quorum.fetch.timeout.ms", Type: TypeInt, Default: "2000",
		Rule: atLeast(0), Importance: High,
		Status: NotNeeded, Reason: noKRaft,
		Doc: "How long a KRaft node goes without a fetch before it starts an election.",
	}),
	declare(Brokers, Key{
		Name: "controller.quorum.request.timeout.ms", Type: TypeInt, Default: "2000",
		Rule: atLeast(0), Importance: Medium,
		Status: NotNeeded, Reason: noKRaft,
		Doc: "Request timeout of a KRaft node.",
	}),
	declare(Brokers, Key{
		Name: "controller.quorum.retry.backoff.ms", Type: TypeInt, Default: "20", Rule: atLeast(0),
		Status: NotNeeded, Reason: noKRaft,
		Doc: "Backoff before a KRaft node retries a request.",
	}),
	declare(Brokers, Key{
		Name: "controller.socket.timeout.ms", Type: TypeInt, Default: "30000", Importance: Medium,
		Status: NotNeeded, Reason: noKRaft,
		Doc: "Socket timeout between a broker and its controller.",
	}),
	declare(Brokers, Key{
		Name: "early.start.listeners", Type: TypeList, Null: true, Importance: High,
		Status: NotNeeded, Reason: noKRaft,
		Doc: "Listeners that open before the broker has loaded its authorizer's state.",
	}),
	declare(Brokers, Key{
		Name: "initial.broker.registration.timeout.ms", Type: TypeInt, Default: "60000",
		Importance: Medium,
		Status:     NotNeeded, Reason: noKRaft,
		Doc: "How long a starting broker tries to register before it gives up.",
	}),
	declare(Brokers, Key{
		Name: "internal.metadata.delete.delay.millis", Type: TypeLong, Default: "60000",
		Internal: true,
		Status:   NotNeeded, Reason: noKRaft,
		Doc: "How long a deleted file of the metadata log stays on disk.",
	}),
	declare(Brokers, Key{
		Name: "internal.metadata.log.segment.bytes", Type: TypeInt, Null: true, Internal: true,
		Status: NotNeeded, Reason: noKRaft,
		Doc: "Segment size of the metadata log, for tests.",
	}),
	declare(Brokers, Key{
		Name: "internal.metadata.max.batch.size.in.bytes", Type: TypeInt, Default: "8388608",
		Internal: true,
		Status:   NotNeeded, Reason: noKRaft,
		Doc: "Maximum size of a batch of the metadata log.",
	}),
	declare(Brokers, Key{
		Name: "metadata.log.segment.bytes", Type: TypeInt, Default: "1073741824",
		Rule: atLeast(8388608), Importance: High,
		Status: NotNeeded, Reason: noKRaft,
		Doc: "Segment size of a KRaft metadata log.",
	}),
	declare(Brokers, Key{
		Name: "metadata.log.segment.ms", Type: TypeLong, Default: "604800000", Importance: High,
		Status: NotNeeded, Reason: noKRaft,
		Doc: "Age at which a segment of a KRaft metadata log is closed.",
	}),
	declare(Brokers, Key{
		Name: "metadata.max.idle.interval.ms", Type: TypeInt, Default: "500", Rule: atLeast(0),
		Status: NotNeeded, Reason: noKRaft,
		Doc: "How often a KRaft controller writes a record when nothing happens.",
	}),
	declare(Brokers, Key{
		Name: "metadata.max.retention.bytes", Type: TypeLong, Default: "104857600",
		Importance: High,
		Status:     NotNeeded, Reason: noKRaft,
		Doc: "Bytes of a KRaft metadata log and its snapshots before old ones are deleted.",
	}),
	declare(Brokers, Key{
		Name: "metadata.max.retention.ms", Type: TypeLong, Default: "604800000", Importance: High,
		Status: NotNeeded, Reason: noKRaft,
		Doc: "Age at which old files of a KRaft metadata log are deleted.",
	}),
	declare(Brokers, Key{
		Name: "server.max.startup.time.ms", Type: TypeLong, Default: "9223372036854775807",
		Rule: atLeast(0), Importance: Medium, Internal: true,
		Status: NotNeeded, Reason: noKRaft,
		Doc: "Maximum time a broker may take to start.",
	}),
	declare(Brokers, Key{
		Name: "unclean.leader.election.interval.ms", Type: TypeLong, Default: "300000",
		Rule: atLeast(1), Importance: Medium, Internal: true,
		Status: NotNeeded, Reason: noKRaft,
		Doc: "How often unclean elections are tried.",
	}),
	declare(Brokers, Key{
		Name: "unstable.api.versions.enable", Type: TypeBoolean, Default: "false", Importance: High,
		Internal: true,
		Status:   NotNeeded, Reason: noKRaft,
		Doc: "Whether unstable API versions are enabled.",
	}),
	declare(Brokers, Key{
		Name: "unstable.feature.versions.enable", Type: TypeBoolean, Default: "false",
		Importance: High, Internal: true,
		Status: NotNeeded, Reason: noKRaft,
		Doc: "Whether unstable feature levels are enabled.",
	}),
	declare(Brokers, Key{
		Name: "kafka.metrics.polling.interval.secs", Type: TypeInt, Default: "10", Rule: atLeast(1),
		Status: NotNeeded, Reason: noReporters,
		Doc: "Polling interval of legacy metrics reporters.",
	}),
	declare(Brokers, Key{
		Name: "kafka.metrics.reporters", Type: TypeList,
		Status: NotNeeded, Reason: noReporters,
		Doc: "Java classes of legacy metrics reporters.",
	}),
	declare(Brokers, Key{
		Name: "metric.reporters", Type: TypeList,
		Default: "org.apache.kafka.common.metrics.JmxReporter", Mode: ClusterWide,
		Status: NotNeeded, Reason: noReporters,
		Doc: "Java classes of metrics reporters.",
	}),
	declare(Brokers, Key{
		Name: "metrics.num.samples", Type: TypeInt, Default: "2", Rule: atLeast(1),
		Status: NotNeeded, Reason: noReporters,
		Doc: "Samples that the rates of Kafka's metrics are computed over.",
	}),
	declare(Brokers, Key{
		Name: "metrics.recording.level", Type: TypeString, Default: "INFO",
		Status: NotNeeded, Reason: noReporters,
		Doc: "How detailed Kafka's metrics are.",
	}),
	declare(Brokers, Key{
		Name: "metrics.sample.window.ms", Type: TypeLong, Default: "30000", Rule: atLeast(1),
		Status: NotNeeded, Reason: noReporters,
		Doc: "Length of a sample window of Kafka's metrics.",
	}),
	declare(Brokers, Key{
		Name: "background.threads", Type: TypeInt, Default: "10", Rule: atLeast(1),
		Importance: High, Mode: ClusterWide,
		Status: NotNeeded, Reason: noThreads,
		Doc: "Number of threads for background work.",
	}),
	declare(Brokers, Key{
		Name: "delete.records.purgatory.purge.interval.requests", Type: TypeInt, Default: "1",
		Importance: Medium,
		Status:     NotNeeded, Reason: noThreads,
		Doc: "Number of requests between purges of the DeleteRecords purgatory.",
	}),
	declare(Brokers, Key{
		Name: "fetch.purgatory.purge.interval.requests", Type: TypeInt, Default: "1000",
		Importance: Medium,
		Status:     NotNeeded, Reason: noThreads,
		Doc: "Number of requests between purges of the Fetch purgatory.",
	}),
	declare(Brokers, Key{
		Name: "num.io.threads", Type: TypeInt, Default: "8", Rule: atLeast(1), Importance: High,
		Mode:   ClusterWide,
		Status: NotNeeded, Reason: noThreads,
		Doc: "Number of threads that handle requests.",
	}),
	declare(Brokers, Key{
		Name: "num.network.threads", Type: TypeInt, Default: "3", Rule: atLeast(1),
		Importance: High, Mode: ClusterWide,
		Status: NotNeeded, Reason: noThreads,
		Doc: "Number of threads that read and write connections.",
	}),
	declare(Brokers, Key{
		Name: "num.replica.alter.log.dirs.threads", Type: TypeInt, Null: true, Importance: High,
		Status: NotNeeded, Reason: noThreads,
		Doc: "Number of threads that move replicas between log directories.",
	}),
	declare(Brokers, Key{
		Name: "producer.purgatory.purge.interval.requests", Type: TypeInt, Default: "1000",
		Importance: Medium,
		Status:     NotNeeded, Reason: noThreads,
		Doc: "Number of requests between purges of the Produce purgatory.",
	}),
	declare(Brokers, Key{
		Name: "queued.max.requests", Type: TypeInt, Default: "500", Rule: atLeast(1),
		Importance: High,
		Status:     NotNeeded, Reason: noThreads,
		Doc: "Maximum number of queued requests.",
	}),
	declare(Brokers, Key{
		Name: "socket.listen.backlog.size", Type: TypeInt, Default: "50", Rule: atLeast(1),
		Importance: Medium,
		Status:     NotNeeded, Reason: noThreads,
		Doc: "Size of the listen backlog.",
	}),
}
