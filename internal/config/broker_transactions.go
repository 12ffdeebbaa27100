package config

// The broker keys of the transaction coordinator.
var (
	TransactionMaxTimeoutMs = Millis{declare(Brokers, Key{
		Name: "transaction.max.timeout.ms", Type: TypeInt, Default: "900000", Rule: atLeast(1),
		Importance: High,
		Doc:        "Maximum transaction timeout that a producer may request.",
	})}
	TransactionPartitionVerificationEnable = Bool{declare(Brokers, Key{
		Name: "transaction.partition.verification.enable", Type: TypeBoolean, Default: "true",
		Mode: ClusterWide,
		Doc:  "Whether the broker verifies that a partition was added to a transaction before it appends the transaction's records.",
	})}
	TransactionRemoveExpiredTransactionCleanupIntervalMs = Millis{declare(Brokers, Key{
		Name: "transaction.remove.expired.transaction.cleanup.interval.ms", Type: TypeInt,
		Default: "3600000", Rule: atLeast(1),
		Doc: "How often to check for expired transactional IDs.",
	})}
	TransactionStateLogMinISR = Int{declare(Brokers, Key{
		Name: "transaction.state.log.min.isr", Type: TypeInt, Default: "2", Rule: atLeast(1),
		Importance: High,
		Doc:        "min.insync.replicas of __transaction_state.",
	})}
	TransactionStateLogNumPartitions = Int{declare(Brokers, Key{
		Name: "transaction.state.log.num.partitions", Type: TypeInt, Default: "50",
		Rule: atLeast(1), Importance: High,
		Doc: "Number of partitions of __transaction_state.",
	})}
	TransactionStateLogReplicationFactor = Int{declare(Brokers, Key{
		Name: "transaction.state.log.replication.factor", Type: TypeShort, Default: "3",
		Rule: atLeast(1), Importance: High,
		Doc: "Replication factor of __transaction_state. Capped at the number of brokers, and increased as more join.",
	})}
	TransactionStateLogSegmentBytes = Bytes{declare(Brokers, Key{
		Name: "transaction.state.log.segment.bytes", Type: TypeInt, Default: "104857600",
		Rule: atLeast(1), Importance: High,
		Doc: "Segment size of __transaction_state.",
	})}
	TransactionalIdExpirationMs = Millis{declare(Brokers, Key{
		Name: "transactional.id.expiration.ms", Type: TypeInt, Default: "604800000",
		Rule: atLeast(1), Importance: High,
		Doc: "How long an unused transactional id is kept.",
	})}
)
