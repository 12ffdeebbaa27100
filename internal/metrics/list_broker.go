package metrics

// The metrics that tell whether the broker is well, and what it carries.

const health section = "Health and identity"

// What this broker is and whether it serves.
var (
	BuildInfo = health.gauge("jocko_build_info",
		"kafka.server:type=app-info",
		"Always 1. The labels tell which build this is.", "version", "commit", "date", "go")
	NodeInfo = health.gauge("jocko_node_info",
		"kafka.server:type=KafkaServer,name=ClusterId",
		"Always 1. The labels tell which node of which cluster this is.",
		"node_id", "cluster_id", "rack")
	Ready = health.gauge("jocko_ready", "kafka.server:type=KafkaServer,name=BrokerState",
		"1 if /readyz succeeds: the broker serves clients, and has caught up after a restart.")
	StartDuration = health.gauge("jocko_start_duration_seconds", "",
		"Time from the start of the broker until it served.")
	HandlerPanics = health.counter("jocko_handler_panics_total", "",
		"Panics in request handlers. Each ended its connection.")
	StaleSources = health.gauge("jocko_metrics_stale_sources", "",
		"Parts of this scrape with old values, because new ones take too long: a disk hangs.")
)

const partitions section = "Partitions"

// Partitions of the cluster, as this broker's metadata has them, and this broker's replicas.
var (
	Topics = partitions.gauge("jocko_topics",
		"kafka.controller:type=KafkaController,name=GlobalTopicCount",
		"Topics of the cluster.")
	Partitions = partitions.gauge("jocko_partitions",
		"kafka.controller:type=KafkaController,name=GlobalPartitionCount",
		"Partitions of the cluster.")
	PartitionsOffline = partitions.gauge("jocko_partitions_offline",
		"kafka.controller:type=KafkaController,name=OfflinePartitionsCount",
		"Partitions that can't be used: they have no leader, or this broker leads them with a log "+
			"that is offline.")
	PartitionsReassigning = partitions.gauge("jocko_partitions_reassigning",
		"kafka.server:type=ReplicaManager,name=ReassigningPartitions",
		"Partitions of the cluster whose replicas are being changed.")
	PreferredImbalance = partitions.gauge("jocko_partitions_preferred_leader_imbalance",
		"kafka.controller:type=KafkaController,name=PreferredReplicaImbalanceCount",
		"Partitions of the cluster that another replica than the preferred one leads.")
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
		"Partitions led here with fewer in-sync replicas than replicas.")
	UnderMinISR = partitions.gauge("jocko_partitions_under_min_isr",
		"kafka.server:type=ReplicaManager,name=UnderMinIsrPartitionCount",
		"Partitions led here with fewer in-sync replicas than min.insync.replicas: they refuse "+
			"acks=all.")
	AtMinISR = partitions.gauge("jocko_partitions_at_min_isr",
		"kafka.server:type=ReplicaManager,name=AtMinIsrPartitionCount",
		"Partitions led here with exactly min.insync.replicas in-sync replicas.")
)

const replication section = "Replication"

// What brokers copy from each other. A single broker copies nothing, so these are 0.
var (
	ISRShrinks = replication.counter("jocko_isr_shrinks_total",
		"kafka.server:type=ReplicaManager,name=IsrShrinksPerSec",
		"Times a partition led here left out a replica that lagged. As in Kafka, replicas of fenced brokers aren't counted.")
	ISRExpands = replication.counter("jocko_isr_expands_total",
		"kafka.server:type=ReplicaManager,name=IsrExpandsPerSec",
		"Times a partition led here won an in-sync replica.")
	UncleanElections = replication.counter("jocko_unclean_leader_elections_total",
		"kafka.controller:type=ControllerStats,name=UncleanLeaderElectionsPerSec",
		"Elections of a leader that may lack acknowledged records, while this node was the controller.")
	ReplicaRebuilds = replication.counter("jocko_stale_replica_rebuilds_total", "",
		"Stale replicas of compacted topics that this broker quarantined to rebuild them from the leader.")
	Failover = replication.histogram("jocko_failover_duration_seconds", "",
		"Time from a lost broker's last heartbeat until other leaders were committed, while this node was the controller. "+
			"If the controller was lost too, it begins with this node's election.")
	ReplicaLagMax = replication.gauge("jocko_replica_lag_max_records",
		"kafka.server:type=ReplicaFetcherManager,name=MaxLag,clientId=Replica",
		"Records that this broker's replicas are behind their leaders, in the partition with most.")
	ReplicationReceived = replication.counter("jocko_replication_received_bytes_total",
		"kafka.server:type=BrokerTopicMetrics,name=ReplicationBytesInPerSec",
		"Bytes of record batches fetched from leaders.")
	ReplicationSent = replication.counter("jocko_replication_sent_bytes_total",
		"kafka.server:type=BrokerTopicMetrics,name=ReplicationBytesOutPerSec",
		"Bytes of record batches sent to followers.")
)

const traffic section = "Traffic"

// What producers and consumers move. Totals go on counting when a topic is deleted.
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
		"Partitions of produce requests that were answered with an error.")
	FetchFailures = traffic.counter("jocko_fetch_failures_total",
		"kafka.server:type=BrokerTopicMetrics,name=FailedFetchRequestsPerSec",
		"Partitions of fetch requests that were answered with an error.")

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
		"Partitions of a topic in produce requests that were answered with an error.", "topic")
	TopicFetchFailures = traffic.counter("jocko_topic_fetch_failures_total",
		"kafka.server:type=BrokerTopicMetrics,name=FailedFetchRequestsPerSec,topic=*",
		"Partitions of a topic in fetch requests that were answered with an error.", "topic")
	TopicsWithoutSeries = traffic.gauge("jocko_metrics_topics_without_series", "",
		"Topics that count in the totals alone, because there are more than metrics.topics.max.")
)

const requests section = "Requests and connections"

// What clients ask, and what they are connected by.
var (
	RequestDuration = requests.histogram("jocko_request_duration_seconds",
		"kafka.network:type=RequestMetrics,name=TotalTimeMs,request=*",
		"Time from a request's last byte until its response was ready to send. "+
			"That of Fetch includes the wait for records.", "api")
	RequestErrors = requests.counter("jocko_request_errors_total",
		"kafka.network:type=RequestMetrics,name=ErrorsPerSec,request=*,error=*",
		"Error codes answered. One request can count several, one for each partition.",
		"api", "error")
	RequestsPending = requests.gauge("jocko_requests_pending",
		"kafka.network:type=RequestChannel,name=RequestQueueSize",
		"Requests that were read and are not answered yet, waiting fetches included.")
	ResponsesQueued = requests.gauge("jocko_responses_queued",
		"kafka.network:type=RequestChannel,name=ResponseQueueSize",
		"Requests that wait for the answer of an earlier one on their connection.")
	RequestMemory = requests.gauge("jocko_request_memory_bytes", "",
		"Memory of requests that are being read or handled.")
	RequestMemoryLimit = requests.gauge("jocko_request_memory_limit_bytes", "",
		"Memory that requests may take: queued.max.request.bytes, or request.memory.max.bytes.")
	RequestMemoryWaiting = requests.gauge("jocko_request_memory_waiting_connections",
		"kafka.network:type=SocketServer,name=MemoryPoolAvailable",
		"Connections that aren't read from, because they wait for request memory.")
	PurgatoryRequests = requests.gauge("jocko_purgatory_requests",
		"kafka.server:type=DelayedOperationPurgatory,name=PurgatorySize,delayedOperation=*",
		"Requests that wait: those of Produce for the high watermark, those of Fetch for records.",
		"api")
	FetchSessions = requests.gauge("jocko_fetch_sessions",
		"kafka.server:type=FetchSessionCache,name=NumIncrementalFetchSessions",
		"Incremental fetch sessions.")
	FetchSessionPartitions = requests.gauge("jocko_fetch_session_partitions",
		"kafka.server:type=FetchSessionCache,name=NumIncrementalFetchPartitionsCached",
		"Partitions in incremental fetch sessions.")
	FetchSessionEvictions = requests.counter("jocko_fetch_session_evictions_total",
		"kafka.server:type=FetchSessionCache,name=IncrementalFetchSessionEvictionsPerSec",
		"Incremental fetch sessions that lost their place to others.")
	Connections = requests.gauge("jocko_connections",
		"kafka.server:type=socket-server-metrics,connection-count",
		"Open connections.", "listener")
	ConnectionsAccepted = requests.counter("jocko_connections_accepted_total",
		"kafka.server:type=socket-server-metrics,connection-creation-total",
		"Connections accepted, refused ones included.", "listener")
	ConnectionsClosed = requests.counter("jocko_connections_closed_total",
		"kafka.server:type=socket-server-metrics,connection-close-total",
		"Connections that ended or were refused, by reason.", "listener", "reason")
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
