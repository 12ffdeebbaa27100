package config

// Jocko-specific keys, which Kafka does not have.
var (
	AdminListener = Text{declare(Brokers, Key{
		Name: "admin.listener", Type: TypeString, Default: "127.0.0.1:9680", Importance: Medium,
		JockoOnly: true,
		Doc:       "Address of the admin HTTP endpoint, which serves the web console, metrics, health checks and pprof. If it is not set and the port is in use, the next free port is taken. An empty value disables it.",
	})}
	AdminSSLEnable = Bool{declare(Brokers, Key{
		Name: "admin.ssl.enable", Type: TypeBoolean, Default: "false", JockoOnly: true,
		Doc: "Whether the admin endpoint uses TLS, configured by listener.name.admin.ssl.* or else ssl.*. ssl.client.auth applies only with that prefix, and never to health checks.",
	})}
	AdminCredentialsFile = Text{declare(Brokers, Key{
		Name: "admin.credentials.file", Type: TypeString, Null: true, JockoOnly: true,
		Doc: "File with the credentials that the admin endpoint requires, except for health checks. Each line is a bearer token or user:password. It is reloaded when it changes.",
	})}
	ApplyFile = Text{declare(Brokers, Key{
		Name: "apply.file", Type: TypeString, Null: true, JockoOnly: true,
		Doc: "File of topics, schemas, users, ACLs and quotas that `jocko server` reads at each start. The broker applies the values that are new or have changed in the file, and does not report itself as ready until they are applied.",
	})}
	AdminPprofEnable = Bool{declare(Brokers, Key{
		Name: "admin.pprof.enable", Type: TypeBoolean, Default: "false", JockoOnly: true,
		Doc: "Whether the admin endpoint serves Go's profiles under /debug/pprof.",
	})}
	SchemaRegistryListener = Text{declare(Brokers, Key{
		Name: "schema.registry.listener", Type: TypeString, Default: "", Importance: Medium, JockoOnly: true,
		Doc: "Port or host:port of the schema registry's REST API, usually 8081. Without a host, the registry uses the host of the listener that schema.registry.security.listener.name selects. An empty value disables the registry.",
	})}
	SchemaRegistrySecurityListenerName = Text{declare(Brokers, Key{
		Name: "schema.registry.security.listener.name", Type: TypeString, Null: true, JockoOnly: true,
		Doc: "Name of the Kafka listener whose TLS settings and users the schema registry uses. The default is the listener with the strictest authentication and, among equals, the strictest encryption.",
	})}
	ClientTelemetryOTLPEndpoint = Text{declare(Brokers, Key{
		Name: "client.telemetry.otlp.endpoint", Type: TypeString, Null: true, Rule: httpURL,
		JockoOnly: true,
		Doc:       "URL of an OTLP/HTTP collector for the metrics that clients push (KIP-714), such as http://host:4318/v1/metrics. If not set, brokers do not request client metrics.",
	})}
	LoggerFormat = Text{declare(Brokers, Key{
		Name: "logger.format", Type: TypeString, Default: "text", Rule: oneOf("text", "json"), JockoOnly: true,
		Doc: "Log format: one line of text or one JSON object per event. Also set by --log-format.",
	})}
	LoggerLevel = Text{declare(Brokers, Key{
		Name: "logger.level", Type: TypeString, Default: "info", Rule: oneOf("debug", "info", "warn", "error"), JockoOnly: true,
		Doc: "Minimum log level. Also set by --log-level. The dynamic config of the broker's root logger overrides it at runtime.",
	})}
	LogTailCacheBytes = Bytes{declare(Brokers, Key{
		Name: "log.tail.cache.bytes", Type: TypeLong, Default: "8388608", Rule: atLeast(0),
		JockoOnly: true,
		Doc:       "Size of the cache of recent batches, shared by all partitions. It serves caught-up followers and consumers without file reads, and keeps a batch for up to four seconds. If not set, the default is capped at 1/32 of the host's or container's memory.",
	})}
	LogMaxOpenFiles = Int{declare(Brokers, Key{
		Name: "log.max.open.files", Type: TypeInt, Default: "4096", Rule: atLeast(64), JockoOnly: true,
		Doc: "Maximum number of open log files. The least recently used are closed and reopened on demand. Capped at a quarter of the process's file descriptor limit.",
	})}
	MetricsGroupsMax = Int{declare(Brokers, Key{
		Name: "metrics.groups.max", Type: TypeInt, Default: "1000", Rule: atLeast(0), JockoOnly: true,
		Doc: "Maximum number of group and topic pairs with lag series in /metrics. Above the limit, the pairs with the highest lag are reported.",
	})}
	MetricsPartitionsMax = Int{declare(Brokers, Key{
		Name: "metrics.partitions.max", Type: TypeInt, Default: "1000", Rule: atLeast(0), JockoOnly: true,
		Doc: "Per-partition series appear in /metrics only while the broker has at most this many replicas, and per-offset series only while there are at most this many committed offsets. 0 disables both.",
	})}
	MetricsTopicsMax = Int{declare(Brokers, Key{
		Name: "metrics.topics.max", Type: TypeInt, Default: "1000", Rule: atLeast(0), JockoOnly: true,
		Doc: "Maximum number of topics with their own series in /metrics. Further topics are counted only in the totals.",
	})}
	ProducerStateMaxBytes = Bytes{declare(Brokers, Key{
		Name: "producer.state.max.bytes", Type: TypeLong, Default: "68719476736",
		Rule: atLeast(1 << 20), JockoOnly: true,
		Doc: "Memory limit for the idempotent and transactional producers that this broker remembers, at 256 bytes per producer and partition. Beyond it, the longest idle are forgotten before producer.id.expiration.ms, but none that has an open transaction or wrote in the last 15 minutes. No write is rejected. If not set, the default is capped at 1/4 of the host's or container's memory.",
	})}
	MetadataConfigsMaxBytes = Bytes{declare(Brokers, Key{
		Name: "metadata.configs.max.bytes", Type: TypeLong, Default: "68719476736",
		Rule: atLeast(1 << 20), JockoOnly: true,
		Doc: "Memory limit for the configs of all topics and groups, at about 300 bytes each plus twice the value. The active controller rejects changes that would grow beyond it, so set it on every node. If not set, the default is capped at 1/8 of the host's or container's memory.",
	})}
	FetchSessionMemoryMaxBytes = Bytes{declare(Brokers, Key{
		Name: "fetch.session.memory.max.bytes", Type: TypeLong, Default: "68719476736",
		Rule: atLeast(1 << 20), JockoOnly: true,
		Doc: "Memory limit for fetch sessions and waiting fetches, and separately for share sessions. One user may hold three quarters of what the others leave. Beyond that, consumers fetch without a session and poll instead of waiting, and share sessions are rejected. If not set, the default is capped at 1/4 of the host's or container's memory.",
	})}
	RequestMemoryMaxBytes = Bytes{declare(Brokers, Key{
		Name: "request.memory.max.bytes", Type: TypeLong, Default: "268435456",
		Rule: atLeast(1 << 20), JockoOnly: true,
		Doc: "Memory for in-flight requests and responses. The large requests of one user wait once it holds half of this, and all users together hold at most about twice this. Larger requests and responses run one at a time. If not set, the default is capped at 1/8 of the host's or container's memory.",
	})}
)
