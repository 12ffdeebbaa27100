package config

// Jocko-specific keys for disk-based retention. See package retention.
var (
	LogRetentionDiskUsagePercent = Int{declare(Brokers, Key{
		Name: "log.retention.disk.usage.percent", Type: TypeInt, Default: "100", Rule: between(1, 100),
		Importance: High, Mode: ClusterWide, JockoOnly: true,
		Doc: "Percentage of the space left by other files that logs may use on each disk. Above it, new records displace the oldest records of unprotected topics before their retention ends, if the brokers of all their replicas set this. 100 disables this early deletion: a full disk throttles and then rejects writes.",
	})}
	LogRetentionDiskFairSharePercent = Int{declare(Brokers, Key{
		Name: "log.retention.disk.fair.share.percent", Type: TypeInt, Default: "50", Rule: between(0, 100),
		Mode: ClusterWide, JockoOnly: true,
		Doc: "A topic's fair share under early deletion, as a percentage of the space that logs may use on a disk. Within it, a topic loses records only to its own new records, and none while all topics that can be shortened fit in it together. With 0, any write shortens the largest unprotected topic.",
	})}
	LogRetentionDiskShortenForCatchup = Bool{declare(Brokers, Key{
		Name: "log.retention.disk.shorten.for.catchup", Type: TypeBoolean, Default: "false",
		Mode: ClusterWide, JockoOnly: true,
		Doc: "Whether a replica that is being added, rebuilt or caught up on this broker may delete records early, on all replicas, to fit on its disk. If false, a replica that does not fit pauses. It has no effect unless log.retention.disk.usage.percent is below 100.",
	})}
	DiskBudgetCheck = Text{declare(Brokers, Key{
		Name: "disk.budget.check", Type: TypeString, Default: "warn", Rule: oneOf("off", "warn", "refuse"),
		Mode: ClusterWide, JockoOnly: true,
		Doc: "What to do when a new topic or new partitions would overcommit a broker's disks, based on the topic-level retention.bytes, retention.min.bytes, retention.topic.bytes and retention.percent of all topics. warn creates them and reports a warning in the response and the log. refuse fails with POLICY_VIOLATION.",
	})}
	DiskReservePercent = Double{declare(Brokers, Key{
		Name: "disk.reserve.percent", Type: TypeDouble, Null: true, Rule: between(0, 50), JockoOnly: true,
		Doc: "Percentage of each disk that is unavailable to producers, so that metadata, checkpoints, offset commits and replication can still be written when it is full. Defaults to 5 percent, capped at 512 MiB.",
	})}
	LogDirCapacityBytes = Bytes{declare(Brokers, Key{
		Name: "log.dir.capacity.bytes", Type: TypeLong, Default: "-1", Rule: dirCapacity, JockoOnly: true,
		Doc: "Capacity of each log directory, for when a quota or a shared volume allows less than the file system's size. -1 uses the file system's size.",
	})}
	LogDirStallTimeoutMs = Millis{declare(Brokers, Key{
		Name: "log.dir.stall.timeout.ms", Type: TypeInt, Default: "8000", Rule: atLeast(100), JockoOnly: true,
		Doc: "Time without I/O progress after which a log directory counts as stalled. Its replicas then give up leadership and leave the ISR until I/O resumes.",
	})}
	LogScrubIntervalMs = Millis{declare(Brokers, Key{
		Name: "log.scrub.interval.ms", Type: TypeLong, Default: "604800000", Rule: atLeast(0), Mode: ClusterWide,
		JockoOnly: true,
		Doc:       "Time between the starts of two scrubs, which verify the checksums of all records on a disk. 0 disables scrubbing.",
	})}
	LogScrubBytesPerSecond = Bytes{declare(Brokers, Key{
		Name: "log.scrub.bytes.per.second", Type: TypeLong, Default: "8388608", Rule: atLeast(65536), Mode: ClusterWide,
		JockoOnly: true,
		Doc:       "Maximum rate at which the scrubber reads each log directory. Like all background work, it also gives way to producers.",
	})}

	RetentionPercent = Double{declare(Topics, Key{
		Name: "retention.percent", Type: TypeDouble, Default: "-1.0", Rule: between(-1, 100),
		Importance: Medium, JockoOnly: true,
		Doc: "Maximum percentage of a broker's disks, excluding their reserves, that the topic's partitions may use in total. The oldest segments are deleted first, regardless of partition. -1 means no limit.",
	})}
	RetentionTopicBytes = Bytes{declare(Topics, Key{
		Name: "retention.topic.bytes", Type: TypeLong, Default: "-1", Rule: atLeast(-1),
		Importance: Medium, JockoOnly: true,
		Doc: "Maximum total size of the topic's partitions, not counting follower replicas. It does not change when partitions are added. Each broker enforces the share of the partitions that it leads. -1 means no limit.",
	})}
	RetentionMinMs = Millis{declare(Topics, Key{
		Name: "retention.min.ms", Type: TypeLong, Default: "0", Rule: atLeast(0), Importance: Medium,
		JockoOnly: true,
		Doc:       "Records younger than this are never deleted to free disk space. If they do not fit, produce requests are rejected.",
	})}
	RetentionMinBytes = Bytes{declare(Topics, Key{
		Name: "retention.min.bytes", Type: TypeLong, Default: "0", Rule: atLeast(0), Importance: Medium,
		JockoOnly: true,
		Doc:       "Bytes at the end of each partition that are never deleted to free disk space. If they do not fit, produce requests are rejected.",
	})}
	RetentionResizeGraceMs = Millis{declare(Topics, Key{
		Name: "retention.resize.grace.ms", Type: TypeLong, Default: "3600000", Rule: atLeast(0), JockoOnly: true,
		Doc: "Period over which a topic's disk share on a broker shrinks after retention.percent or retention.topic.bytes changes, partitions are added, or leadership moves.",
	})}
)

// DeletesEarly reports whether a broker may delete records before their retention ends to free disk space.
func DeletesEarly(l Lookup) bool { return LogRetentionDiskUsagePercent.In(l) < 100 }

// DiskReserve returns a function that computes a disk's reserve in bytes from its total size, or nil if
// disk.reserve.percent is not set.
func DiskReserve(l Lookup) func(total int64) int64 {
	if !DiskReservePercent.IsSet(l) {
		return nil
	}
	fraction := DiskReservePercent.In(l) / 100
	return func(total int64) int64 { return int64(float64(total) * fraction) }
}
