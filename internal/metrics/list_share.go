package metrics

const shareGroups section = "Share groups"

// Delivery to share groups from the partitions that this broker leads.
var (
	ShareSessions = shareGroups.gauge("jocko_share_sessions",
		"kafka.server:type=ShareSessionCache,name=ShareSessionsCount",
		"Open share sessions. The limit is group.share.max.share.sessions.")
	SharePartitions = shareGroups.gauge("jocko_share_partitions", "",
		"Loaded share partitions, one per share group and partition in use.")
	ShareAcquired = shareGroups.counter("jocko_share_acquired_records_total", "",
		"Records acquired by share consumers, including redeliveries.")
	ShareAcknowledged = shareGroups.counter("jocko_share_acknowledged_records_total",
		"kafka.server:type=ShareGroupMetrics,name=RecordAcknowledgementsPerSec,ackType=*",
		"Records acknowledged by share consumers, by type: accept, release, reject, renew or gap.", "type")
	ShareLocksExpired = shareGroups.counter("jocko_share_expired_locks_total",
		"kafka.server:type=SharePartitionMetrics,name=AcquisitionLockTimeoutPerSec,group=*,topic=*,partition=*",
		"Records whose acquisition lock expired before they were acknowledged.")
	ShareLockLimitWaits = shareGroups.counter("jocko_share_lock_limit_waits_total", "",
		"Times that a fetch could not acquire records because the partition had reached share.partition.max.record.locks.")
	ShareDeletedUndelivered = shareGroups.counter("jocko_share_deleted_records_total", "",
		"Offsets that a share group skipped because retention or DeleteRecords removed them before their delivery was complete.")
	ShareDeadLetters = shareGroups.counter("jocko_share_dead_letters_total", "",
		"Records for dead-letter queues, by result: written, or dropped because the group no longer has a queue.", "result")
)
