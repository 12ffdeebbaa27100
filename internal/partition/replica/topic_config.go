package replica

import (
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// topicConfig is a topic's effective config in the form that appends and logs need. It is built once per change and
// shared by the topic's partitions.
type topicConfig struct {
	rules record.Rules // for producers; Now and AllowZstd are set for each append
	log   commitlog.LogConfig
	// minInSync is min.insync.replicas, or 0 if it is derived from the replication factor.
	minInSync int
	// unclean is unclean.leader.election.enable.
	unclean bool
	// leaderThrottled and followerThrottled are the replicas throttled on the leader and follower side.
	leaderThrottled, followerThrottled throttledReplicas
	// copyErr rejects all writes but those of the topic's mirror or restore. It is nil for an ordinary topic.
	copyErr     error
	isPromoting bool
	isRestoring bool // copyErr also rejects consumers
	isDeleted   bool // see metadata.Image.IsDeleted; copyErr also rejects consumers
	tier        TierConfig
	knownName   string // see metadata.Image.KnownName
	// restoredMs is when a restore from the backup was completed, in Unix ms, or 0 if the topic was not restored.
	restoredMs int64
}

func (r *Replicas) newTopicConfig(img *metadata.Image, name string) *topicConfig {
	l := r.topicLookup(img, name).Enforced()
	c := &topicConfig{log: logConfig(l)}
	if t := img.Topic(name); t != nil {
		c.knownName, c.isDeleted = img.KnownName(t), img.IsDeleted(t.ID)
	}
	if c.isDeleted { // The backup must get the topic as it was at its deletion.
		c.log.RetentionBytes, c.log.RetentionAge = commitlog.Unlimited, commitlog.Unlimited
	}
	c.rules = record.Rules{
		TimestampType: record.CreateTime,
		BeforeMax:     timestampBound(config.MessageTimestampBeforeMaxMs.In(l)),
		AfterMax:      timestampBound(config.MessageTimestampAfterMaxMs.In(l)),
		MaxBatchBytes: max(c.log.MaxMessageBytes, 1), // max.message.bytes=0 rejects every batch
		Compacted:     c.log.Compact,
	}
	if config.MaxDecompressedMessageBytes.IsSet(l) {
		c.rules.MaxRecordBytes = int32(config.MaxDecompressedMessageBytes.In(l))
		c.rules.Limits = record.LimitsForRecord(c.rules.MaxRecordBytes)
	}
	if config.MessageTimestampType.In(l) == "LogAppendTime" {
		c.rules.TimestampType = record.LogAppendTime
	}
	c.rules.Codec, c.rules.Level = codec(l)
	c.tier = newTierConfig(l, &c.log, name)
	c.minInSync = config.ConfiguredMinISR(l)
	c.unclean = config.UncleanLeaderElectionEnable.In(l)
	c.leaderThrottled = parseThrottled(config.LeaderReplicationThrottledReplicas.In(l), r.store.Self())
	c.followerThrottled = parseThrottled(config.FollowerReplicationThrottledReplicas.In(l), r.store.Self())
	if c.copyErr = img.CheckNotBeingCopied(name); c.copyErr != nil {
		id := img.Topic(name).ID
		mirrored := img.MirroredTopic(id)
		c.isPromoting = mirrored != nil && mirrored.Promoting
		c.isRestoring = img.IsRestoring(id)
	}
	if t := img.Topic(name); t != nil && img.LastBegunRestore(t.ID) != nil {
		c.restoredMs = img.LastBegunRestore(t.ID).DoneMs
	}
	return c
}

// timestampBound maps a negative duration to record.NoTimestampBound.
func timestampBound(d time.Duration) time.Duration {
	if d < 0 {
		return record.NoTimestampBound
	}
	return d
}

func codec(l config.Lookup) (record.Codec, int) {
	switch config.CompressionType.In(l) {
	case "uncompressed":
		return record.None, 0
	case "gzip":
		return record.Gzip, config.CompressionGzipLevel.In(l)
	case "snappy":
		return record.Snappy, 0
	case "lz4":
		return record.LZ4, config.CompressionLz4Level.In(l)
	case "zstd":
		return record.Zstd, config.CompressionZstdLevel.In(l)
	}
	return record.Producer, 0
}

func logConfig(l config.Lookup) commitlog.LogConfig {
	policy := config.CleanupPolicy.In(l)
	segmentBytes := config.SegmentBytes.In(l)
	if config.InternalSegmentBytes.IsSet(l) {
		segmentBytes = config.InternalSegmentBytes.In(l)
	}
	c := commitlog.LogConfig{
		SegmentBytes:      segmentBytes,
		SegmentAge:        config.SegmentMs.In(l),
		SegmentJitter:     min(config.SegmentJitterMs.In(l), config.SegmentMs.In(l)),
		IndexBytes:        int(config.SegmentIndexBytes.In(l)),
		IndexInterval:     int(config.IndexIntervalBytes.In(l)),
		Delete:            slices.Contains(policy, "delete"),
		Compact:           slices.Contains(policy, "compact"),
		RetentionBytes:    config.RetentionBytes.In(l),
		RetentionAge:      orUnlimited(config.RetentionMs.In(l)),
		WriteThrough:      !config.WriteCaching.In(l),
		FlushMessages:     config.FlushMessages.In(l),
		FlushAge:          config.FlushMs.In(l),
		FileDeleteDelay:   config.FileDeleteDelayMs.In(l),
		MinCompactionLag:  config.MinCompactionLagMs.In(l),
		MaxCompactionLag:  config.MaxCompactionLagMs.In(l),
		DeleteRetention:   config.DeleteRetentionMs.In(l),
		MinCleanableRatio: config.MinCleanableDirtyRatio.In(l),
		MaxMessageBytes:   int(config.MaxMessageBytes.In(l)),
		Preallocate:       config.Preallocate.In(l),
	}
	c.LocalRetentionBytes, c.LocalRetentionAge = config.LocalRetention(l)
	if c.Compact { // only rolled segments are compacted, so roll within max.compaction.lag.ms
		c.SegmentAge = min(c.SegmentAge, c.MaxCompactionLag)
	}
	return c
}

// orUnlimited maps a negative duration to commitlog.Unlimited.
func orUnlimited(d time.Duration) time.Duration {
	if d < 0 {
		return commitlog.Unlimited
	}
	return d
}

// minISR returns the effective min.insync.replicas for a partition with n replicas.
func (c *topicConfig) minISR(n int) int { return config.MinISR(c.minInSync, n) }
