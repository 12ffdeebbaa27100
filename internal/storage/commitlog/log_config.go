package commitlog

import (
	"math"
	"time"
)

// Unlimited disables the RetentionBytes or RetentionAge limit.
const Unlimited = -1

// Never disables the FlushMessages or FlushAge trigger, leaving only background flushes.
const Never = math.MaxInt64

// LogConfig is the part of a topic's configuration that applies to its logs. The field comments name the config
// keys. Log.SetConfig replaces a log's configuration.
type LogConfig struct {
	SegmentBytes int64         // segment.bytes: maximum segment size
	SegmentAge   time.Duration // segment.ms: measured in record time from the segment's first batch
	// segment.jitter.ms: maximum random amount subtracted from SegmentAge for each segment
	SegmentJitter time.Duration

	IndexBytes    int // segment.index.bytes: a segment is rolled when an index has this size
	IndexInterval int // index.interval.bytes: bytes of batches between two index entries

	Delete  bool // cleanup.policy contains delete
	Compact bool // cleanup.policy contains compact

	RetentionBytes int64         // retention.bytes, or Unlimited
	RetentionAge   time.Duration // retention.ms, or Unlimited
	// local.retention.bytes and local.retention.ms, which replace them while the log is tiered; see Owner.Tier
	LocalRetentionBytes int64
	LocalRetentionAge   time.Duration

	WriteThrough  bool  // write.caching is false; see Durable
	FlushMessages int64 // flush.messages: number of unflushed records that triggers a flush, or Never
	// flush.ms: age of the oldest unflushed record that triggers a flush, or Never
	FlushAge time.Duration

	FileDeleteDelay time.Duration // file.delete.delay.ms

	MinCompactionLag  time.Duration // min.compaction.lag.ms
	MaxCompactionLag  time.Duration // max.compaction.lag.ms
	DeleteRetention   time.Duration // delete.retention.ms
	MinCleanableRatio float64       // min.cleanable.dirty.ratio
	MaxMessageBytes   int           // max.message.bytes

	Preallocate bool // preallocate: reserve SegmentBytes when a segment is created
}

// DefaultLogConfig returns Kafka's default topic configuration.
func DefaultLogConfig() LogConfig {
	return LogConfig{
		SegmentBytes:      1 << 30,
		SegmentAge:        7 * 24 * time.Hour,
		IndexBytes:        10 << 20,
		IndexInterval:     4096,
		Delete:            true,
		RetentionBytes:    Unlimited,
		RetentionAge:      7 * 24 * time.Hour,
		FlushMessages:     Never,
		FlushAge:          Never,
		FileDeleteDelay:   time.Minute,
		MaxCompactionLag:  math.MaxInt64,
		DeleteRetention:   24 * time.Hour,
		MinCleanableRatio: 0.5,
		MaxMessageBytes:   1<<20 + 12,
	}
}

// Durable reports whether the log is in durable mode: every append is flushed at once, and is committed only afterwards.
func (c *LogConfig) Durable() bool { return c.WriteThrough || c.FlushMessages == 1 }

// maxOffsetEntries returns the number of offset index entries at which a segment is rolled.
func (c *LogConfig) maxOffsetEntries() int { return c.IndexBytes / offsetEntrySize }

// maxTimeEntries is the same limit for the time index. One slot is reserved for the entry added when the segment is
// sealed.
func (c *LogConfig) maxTimeEntries() int { return c.IndexBytes/timeEntrySize - 1 }
