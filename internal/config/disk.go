package config

// Sizes that follow from the disk, which Kafka doesn't have: package retention.
var (
	LogRetentionDiskUsagePercent = Int{declare(Brokers, Key{
		Name: "log.retention.disk.usage.percent", Type: TypeInt, Null: true, Rule: between(1, 100),
		Importance: High, Mode: ClusterWide, Ours: true,
		Doc: "Percentage of the space left by other files that logs may use on each disk. Above it, new records displace the oldest records of the largest unprotected topic. 100 disables this early deletion. When not set: 85, or 100 if the configuration contains process.roles, as Kafka's files do.",
	})}
	LogRetentionDiskShortenForCatchup = Bool{declare(Brokers, Key{
		Name: "log.retention.disk.shorten.for.catchup", Type: TypeBoolean, Default: "false",
		Mode: ClusterWide, Ours: true,
		Doc: "Whether a replica that is being added, rebuilt or caught up on this broker may delete records early, on all replicas, to fit on its disk. If false, a replica that does not fit pauses.",
	})}
	DiskBudgetCheck = Text{declare(Brokers, Key{
		Name: "disk.budget.check", Type: TypeString, Default: "warn", Rule: oneOf("off", "warn", "refuse"),
		Mode: ClusterWide, Ours: true,
		Doc: "What happens when a new topic, or new partitions, ask for more bytes than a broker's disks have beside what other topics ask for. Topics ask with their own retention.bytes, retention.min.bytes, retention.topic.bytes and retention.percent. warn: they are created, and the answer and the log say so. refuse: POLICY_VIOLATION.",
	})}
	DiskReservePercent = Double{declare(Brokers, Key{
		Name: "disk.reserve.percent", Type: TypeDouble, Null: true, Rule: between(0, 50), Ours: true,
		Doc: "Part of each disk that producers don't get, so that metadata, checkpoints, commits of groups and followers can be written when it is full. When not set: 5 percent, at most 512 MiB.",
	})}
	LogDirCapacityBytes = Bytes{declare(Brokers, Key{
		Name: "log.dir.capacity.bytes", Type: TypeLong, Default: "-1", Rule: dirCapacity, Ours: true,
		Doc: "Bytes that each log directory may hold, where a quota or a shared volume allows less than the file system has. -1: what the file system has.",
	})}
	LogDirStallTimeoutMs = Millis{declare(Brokers, Key{
		Name: "log.dir.stall.timeout.ms", Type: TypeInt, Default: "8000", Rule: atLeast(100), Ours: true,
		Doc: "Time without I/O progress after which a log directory counts as stalled. Its replicas then give up leadership and leave the ISR until I/O resumes.",
	})}

	RetentionPercent = Double{declare(Topics, Key{
		Name: "retention.percent", Type: TypeDouble, Default: "-1.0", Rule: between(-1, 100),
		Importance: Medium, Ours: true,
		Doc: "Part of a broker's disks, their reserves apart, that all partitions of the topic may take there together. The oldest segments go first, whichever partition has them. -1 means no limit.",
	})}
	RetentionTopicBytes = Bytes{declare(Topics, Key{
		Name: "retention.topic.bytes", Type: TypeLong, Default: "-1", Rule: atLeast(-1),
		Importance: Medium, Ours: true,
		Doc: "Bytes that all partitions of the topic may hold together, followers' copies apart. It stays the same when partitions are added. Each broker keeps the part of the partitions that it leads. -1 means no limit.",
	})}
	RetentionMinMs = Millis{declare(Topics, Key{
		Name: "retention.min.ms", Type: TypeLong, Default: "0", Rule: atLeast(0), Importance: Medium,
		Ours: true,
		Doc:  "Records younger than this are not deleted for want of space. If they don't fit, producers are refused.",
	})}
	RetentionMinBytes = Bytes{declare(Topics, Key{
		Name: "retention.min.bytes", Type: TypeLong, Default: "0", Rule: atLeast(0), Importance: Medium,
		Ours: true,
		Doc:  "Newest bytes of each partition that are not deleted for want of space. If they don't fit, producers are refused.",
	})}
	RetentionResizeGraceMs = Millis{declare(Topics, Key{
		Name: "retention.resize.grace.ms", Type: TypeLong, Default: "3600000", Rule: atLeast(0), Ours: true,
		Doc: "How long a topic's share of a broker takes to shrink, when retention.percent or retention.topic.bytes are changed, partitions are added or leaders move.",
	})}
)

// DiskUsagePercent is log.retention.disk.usage.percent in force. A configuration that was written for
// Apache Kafka keeps its meaning: there, no disk is too full.
func DiskUsagePercent(l Lookup) int {
	switch {
	case LogRetentionDiskUsagePercent.IsSet(l):
		return LogRetentionDiskUsagePercent.In(l)
	case Brokers.Get("process.roles").IsSet(l):
		return 100
	}
	return 85
}

// DiskReserve is the part of a disk that producers don't get, in bytes of its total; nil where
// nobody has set it.
func DiskReserve(l Lookup) func(total int64) int64 {
	if !DiskReservePercent.IsSet(l) {
		return nil
	}
	part := DiskReservePercent.In(l) / 100
	return func(total int64) int64 { return int64(float64(total) * part) }
}
