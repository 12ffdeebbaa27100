package config

// The configs that select whether writes wait for the disk (decision 0008).
var (
	LogWriteCaching = Bool{declare(Brokers, Key{
		Name: "log.write.caching", Type: TypeBoolean, Default: "false", Importance: High, Mode: ClusterWide, JockoOnly: true,
		Doc: "The default of the topic config write.caching. It also applies to committed offsets, transactions, share groups and schemas, so true restores the behavior of Apache Kafka. `jocko dev` and the test kits default to true.",
	})}
	LogJournalMaxBytes = Bytes{declare(Brokers, Key{
		Name: "log.journal.max.bytes", Type: TypeLong, Default: "134217728", Rule: between(0, 1<<30), JockoOnly: true,
		Doc: "Maximum size of each log directory's journal, which makes small writes to many partitions durable with one write to the disk. The journal grows with the load, to at most 1/64 of the disk. With 0, each partition is flushed separately, which is just as safe, but slower.",
	})}
	WriteCaching = Bool{declare(Topics, Key{
		Name: "write.caching", Type: TypeBoolean, Default: "false", Importance: High, JockoOnly: true,
		Synonyms: []Synonym{{Name: "log.write.caching"}},
		Doc:      "Whether records are acknowledged with acks=all, and served to consumers, before they are on disk, as in Apache Kafka. Writes are then faster on a slow disk, but a power failure of all replicas loses the most recent records, and can leave a transaction incomplete or hanging.",
	})}
)

// IsDurable reports whether a topic's records are committed only once they are on disk.
func IsDurable(topic Lookup) bool { return !WriteCaching.In(topic) || FlushMessages.In(topic) == 1 }
