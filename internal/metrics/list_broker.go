package metrics

// This file declares the metrics for broker health, partitions and traffic.

const health section = "Health and identity"

// Broker identity and readiness.
var (
	BuildInfo = health.gauge("jocko_build_info",
		"kafka.server:type=app-info",
		"Always 1. The labels identify the build.", "version", "commit", "date", "go")
	NodeInfo = health.gauge("jocko_node_info",
		"kafka.server:type=KafkaServer,name=ClusterId",
		"Always 1. The labels identify the node and its cluster.",
		"node_id", "cluster_id", "rack")
	Ready = health.gauge("jocko_ready", "kafka.server:type=KafkaServer,name=BrokerState",
		"1 if /readyz succeeds: the broker serves clients, and has caught up after a restart.")
	HealthStatus = health.gauge("jocko_health_status", "",
		"1 for the status of the whole cluster, as in jocko cluster health, and 0 for the others: healthy, unknown, degraded "+
			"or critical. Every broker reports it.", "status")
	HealthFaults = health.gauge("jocko_health_faults", "",
		"Faults in the whole cluster, by kind. The series are absent if the broker could not assess the cluster.", "kind")
	HealthPartitions = health.gauge("jocko_health_partitions", "",
		"Unhealthy partitions of the whole cluster, by their most severe condition. The series are absent if the broker "+
			"could not assess the cluster.", "condition")
	StartDuration = health.gauge("jocko_start_duration_seconds", "",
		"Time from broker startup until it began serving clients.")
	HandlerPanics = health.counter("jocko_handler_panics_total", "",
		"Panics in request handlers. Each closes its connection.")
	StaleSources = health.gauge("jocko_metrics_stale_sources", "",
		"Metric sources that timed out during this scrape and reported stale values, usually because a disk hangs.")
)

const partitions section = "Partitions"

// Partitions in this broker's metadata image, and its local replicas.
var (
	Topics = partitions.gauge("jocko_topics",
		"kafka.controller:type=KafkaController,name=GlobalTopicCount",
		"Topics in the cluster.")
	Partitions = partitions.gauge("jocko_partitions",
		"kafka.controller:type=KafkaController,name=GlobalPartitionCount",
		"Partitions in the cluster.")
	PartitionsOffline = partitions.gauge("jocko_partitions_offline",
		"kafka.controller:type=KafkaController,name=OfflinePartitionsCount",
		"Unavailable partitions: they have no leader, or this broker is the leader and its log is offline.")
	PartitionsReassigning = partitions.gauge("jocko_partitions_reassigning",
		"kafka.server:type=ReplicaManager,name=ReassigningPartitions",
		"Partitions in the cluster with a reassignment in progress.")
	PreferredImbalance = partitions.gauge("jocko_partitions_preferred_leader_imbalance",
		"kafka.controller:type=KafkaController,name=PreferredReplicaImbalanceCount",
		"Partitions in the cluster whose leader is not the preferred replica.")
	Replicas = partitions.gauge("jocko_replicas",
		"kafka.server:type=ReplicaManager,name=PartitionCount",
		"Replicas on this broker.")
	ReplicasOffline = partitions.gauge("jocko_replicas_offline",
		"kafka.server:type=ReplicaManager,name=OfflineReplicaCount",
		"Replicas on this broker whose log is offline.")
	Leaders = partitions.gauge("jocko_leaders",
		"kafka.server:type=ReplicaManager,name=LeaderCount",
		"Partitions that this broker leads.")
	UnderReplicated = partitions.gauge("jocko_partitions_under_replicated",
		"kafka.server:type=ReplicaManager,name=UnderReplicatedPartitions",
		"Partitions led by this broker whose ISR is smaller than the replica set.")
	UnderMinISR = partitions.gauge("jocko_partitions_under_min_isr",
		"kafka.server:type=ReplicaManager,name=UnderMinIsrPartitionCount",
		"Partitions led by this broker whose ISR is smaller than min.insync.replicas. They reject writes with acks=all.")
	AtMinISR = partitions.gauge("jocko_partitions_at_min_isr",
		"kafka.server:type=ReplicaManager,name=AtMinIsrPartitionCount",
		"Partitions led by this broker whose ISR size equals min.insync.replicas.")
)

const replication section = "Replication"

// Replication between brokers. These are 0 on a standalone broker.
var (
	ISRShrinks = replication.counter("jocko_isr_shrinks_total",
		"kafka.server:type=ReplicaManager,name=IsrShrinksPerSec",
		"ISR shrinks caused by lagging followers, for partitions led by this broker. As in Kafka, replicas of fenced "+
			"brokers are not counted.")
	ISRExpands = replication.counter("jocko_isr_expands_total",
		"kafka.server:type=ReplicaManager,name=IsrExpandsPerSec",
		"ISR expansions for partitions led by this broker.")
	BalancerMoves = replication.gauge("jocko_balancer_moves", "",
		"Replica moves by state: pending, blocked, or stalled (running without progress). Zero except on the controller.", "state")
	BalancerBytes = replication.gauge("jocko_balancer_remaining_bytes", "",
		"Bytes that running and pending replica moves still have to copy. Zero except on the controller.")
	UncleanElections = replication.counter("jocko_unclean_leader_elections_total",
		"kafka.controller:type=ControllerStats,name=UncleanLeaderElectionsPerSec",
		"Unclean leader elections while this node was the controller. The new leader may lack acknowledged records.")
	CrashElections = replication.counter("jocko_crash_leader_elections_total", "",
		"Elections of the longest log after all in-sync replicas had crashed. Records may be lost only if their machines did too.")
	ReplicaRebuilds = replication.counter("jocko_stale_replica_rebuilds_total", "",
		"Stale replicas of compacted topics that this broker quarantined to rebuild them from the leader.")
	Failover = replication.histogram("jocko_failover_duration_seconds", "",
		"Time from a failed broker's last heartbeat until new leaders were committed, while this node was the "+
			"controller. If the controller also failed, it is measured from this node's election.")
	ReplicaLagMax = replication.gauge("jocko_replica_lag_max_records",
		"kafka.server:type=ReplicaFetcherManager,name=MaxLag,clientId=Replica",
		"Maximum lag of this broker's follower replicas behind their leaders, in records.")
	ReplicationReceived = replication.counter("jocko_replication_received_bytes_total",
		"kafka.server:type=BrokerTopicMetrics,name=ReplicationBytesInPerSec",
		"Bytes of record batches fetched from leaders.")
	ReplicationSent = replication.counter("jocko_replication_sent_bytes_total",
		"kafka.server:type=BrokerTopicMetrics,name=ReplicationBytesOutPerSec",
		"Bytes of record batches sent to followers.")
)

const traffic section = "Traffic"

// Producer and consumer traffic. Totals include deleted topics.
var (
	ProducedBytes = traffic.counter("jocko_produced_bytes_total",
		"kafka.server:type=BrokerTopicMetrics,name=BytesInPerSec",
		"Bytes of record batches produced, as stored.")
	ProducedRecords = traffic.counter("jocko_produced_records_total",
		"kafka.server:type=BrokerTopicMetrics,name=MessagesInPerSec",
		"Records produced.")
	FetchedBytes = traffic.counter("jocko_fetched_bytes_total",
		"kafka.server:type=BrokerTopicMetrics,name=BytesOutPerSec",
		"Bytes of record batches sent to consumers.")
	ProduceFailures = traffic.counter("jocko_produce_failures_total",
		"kafka.server:type=BrokerTopicMetrics,name=FailedProduceRequestsPerSec",
		"Partition-level errors in Produce responses.")
	FetchFailures = traffic.counter("jocko_fetch_failures_total",
		"kafka.server:type=BrokerTopicMetrics,name=FailedFetchRequestsPerSec",
		"Partition-level errors in Fetch responses.")

	TopicProducedBytes = traffic.counter("jocko_topic_produced_bytes_total",
		"kafka.server:type=BrokerTopicMetrics,name=BytesInPerSec,topic=*",
		"Bytes of record batches produced to a topic, as stored.", "topic")
	TopicProducedRecords = traffic.counter("jocko_topic_produced_records_total",
		"kafka.server:type=BrokerTopicMetrics,name=MessagesInPerSec,topic=*",
		"Records produced to a topic.", "topic")
	TopicFetchedBytes = traffic.counter("jocko_topic_fetched_bytes_total",
		"kafka.server:type=BrokerTopicMetrics,name=BytesOutPerSec,topic=*",
		"Bytes of record batches of a topic sent to consumers.", "topic")
	TopicProduceFailures = traffic.counter("jocko_topic_produce_failures_total",
		"kafka.server:type=BrokerTopicMetrics,name=FailedProduceRequestsPerSec,topic=*",
		"Partition-level errors in Produce responses for a topic.", "topic")
	TopicFetchFailures = traffic.counter("jocko_topic_fetch_failures_total",
		"kafka.server:type=BrokerTopicMetrics,name=FailedFetchRequestsPerSec,topic=*",
		"Partition-level errors in Fetch responses for a topic.", "topic")
	TopicsWithoutSeries = traffic.gauge("jocko_metrics_topics_without_series", "",
		"Topics without their own series because metrics.topics.max is exceeded. They are still included in the totals.")
)

const requests section = "Requests and connections"

// Client requests and connections.
var (
	RequestDuration = requests.histogram("jocko_request_duration_seconds",
		"kafka.network:type=RequestMetrics,name=TotalTimeMs,request=*",
		"Time from reading a request's last byte until its response was ready to send. For Fetch, this includes the "+
			"wait for records.", "api")
	RequestErrors = requests.counter("jocko_request_errors_total",
		"kafka.network:type=RequestMetrics,name=ErrorsPerSec,request=*,error=*",
		"Error codes in responses. A response can contain one per partition.",
		"api", "error")
	RequestsPending = requests.gauge("jocko_requests_pending",
		"kafka.network:type=RequestChannel,name=RequestQueueSize",
		"Requests that have been read and have no response yet, including delayed fetches.")
	ResponsesQueued = requests.gauge("jocko_responses_queued",
		"kafka.network:type=RequestChannel,name=ResponseQueueSize",
		"Requests waiting for the response to an earlier request on the same connection.")
	RequestMemory = requests.gauge("jocko_request_memory_bytes", "",
		"Memory used by requests that are being read or handled.")
	RequestMemoryLimit = requests.gauge("jocko_request_memory_limit_bytes", "",
		"Limit on request memory: queued.max.request.bytes, or request.memory.max.bytes.")
	RequestMemoryWaiting = requests.gauge("jocko_request_memory_waiting_connections",
		"kafka.network:type=SocketServer,name=MemoryPoolAvailable",
		"Connections whose reads are paused until request memory is available.")
	TenantRejections = requests.counter("jocko_tenant_rejections_total", "",
		"Times a limit acted on a client: request_memory, request_size, connections, pattern_size, metadata_writes, "+
			"sessions, configs, producers or coordinator_writes. The log names the user.", "limit")
	ProducerEvictions = requests.counter("jocko_producer_evictions_total", "",
		"Idle producer IDs that partitions forgot early because of producer.state.max.bytes.")
	PurgatoryRequests = requests.gauge("jocko_purgatory_requests",
		"kafka.server:type=DelayedOperationPurgatory,name=PurgatorySize,delayedOperation=*",
		"Delayed requests: Produce waiting for the high watermark, or Fetch waiting for records.",
		"api")
	QuotaThrottledRequests = requests.counter("jocko_quota_throttled_requests_total", "",
		"Responses with a throttle time, by the quota that the client exceeded.", "quota")
	QuotaThrottleTime = requests.counter("jocko_quota_throttle_seconds_total",
		"kafka.server:type=Produce,name=throttle-time",
		"Total throttle time in those responses.", "quota")
	FetchSessions = requests.gauge("jocko_fetch_sessions",
		"kafka.server:type=FetchSessionCache,name=NumIncrementalFetchSessions",
		"Incremental fetch sessions.")
	FetchSessionPartitions = requests.gauge("jocko_fetch_session_partitions",
		"kafka.server:type=FetchSessionCache,name=NumIncrementalFetchPartitionsCached",
		"Partitions in incremental fetch sessions.")
	FetchSessionEvictions = requests.counter("jocko_fetch_session_evictions_total",
		"kafka.server:type=FetchSessionCache,name=IncrementalFetchSessionEvictionsPerSec",
		"Incremental fetch sessions evicted from the cache.")
	Connections = requests.gauge("jocko_connections",
		"kafka.server:type=socket-server-metrics,connection-count",
		"Open connections.", "listener")
	ConnectionsAccepted = requests.counter("jocko_connections_accepted_total",
		"kafka.server:type=socket-server-metrics,connection-creation-total",
		"Connections accepted, including those that were then rejected.", "listener")
	ConnectionsClosed = requests.counter("jocko_connections_closed_total",
		"kafka.server:type=socket-server-metrics,connection-close-total",
		"Connections closed or rejected, by reason.", "listener", "reason")
	AdmissionRejections = requests.counter("jocko_admission_rejections_total", "",
		"Connections that were rejected or evicted, or that failed before authentication, on any port. The listener "+
			"is a client listener, cluster, serf, admin or schema-registry. A series appears with its first rejection.", "listener", "reason")
	Authentications = requests.counter("jocko_sasl_authentications_total",
		"kafka.server:type=socket-server-metrics,successful-authentication-total and failed-authentication-total",
		"SASL authentications, by result: success or failure. The mechanism is none if the client selected no enabled one.",
		"listener", "mechanism", "result")
	Reauthentications = requests.counter("jocko_sasl_reauthentications_total",
		"kafka.server:type=socket-server-metrics,successful-reauthentication-total and failed-reauthentication-total",
		"SASL re-authentications, by result: success or failure.", "listener", "mechanism", "result")
	SessionsExpired = requests.counter("jocko_sasl_sessions_expired_total",
		"kafka.server:type=socket-server-metrics,expired-connections-killed-count",
		"Connections closed because their SASL session expired without re-authentication.", "listener")
	AuditEventsSummarized = requests.counter("jocko_audit_events_summarized_total", "",
		"Audit events that were only counted, because their principal or address exceeded its share of the audit log.")
	UnauthenticatedConnections = requests.gauge("jocko_connections_unauthenticated", "",
		"Connections that have not completed the TLS handshake or SASL authentication.")
	CertificateExpiry = requests.gauge("jocko_tls_certificate_expiry_timestamp_seconds", "",
		"Unix time at which the first certificate of a listener's keystore, or the last of its truststore, expires.",
		"listener", "store")
	CertificateReloadFailing = requests.gauge("jocko_tls_reload_failing", "",
		"1 if a listener's TLS files or configs are invalid, so that it still uses the previous ones.", "listener")
	AcceptBlocked = requests.counter("jocko_accept_blocked_total",
		"kafka.network:type=Acceptor,name=AcceptorBlockedPercent",
		"Times a connection limit stopped a listener from accepting.", "listener")
	NetworkReceived = requests.counter("jocko_network_received_bytes_total",
		"kafka.server:type=socket-server-metrics,incoming-byte-total",
		"Bytes read from clients.", "listener")
	NetworkSent = requests.counter("jocko_network_sent_bytes_total",
		"kafka.server:type=socket-server-metrics,outgoing-byte-total",
		"Bytes sent to clients.", "listener")
)
