package record

import "math"

// Limits bounds the decompressed size of a batch.
type Limits struct {
	// MaxBytes is the maximum decompressed size of one batch; 0 means DefaultMaxBytes.
	MaxBytes int64
	// MaxRatio is the maximum compression ratio of a batch that decompresses to more than FreeBytes; 0 means
	// DefaultMaxRatio.
	MaxRatio int64
}

const (
	// DefaultMaxBytes is far larger than real batches, which clients limit to 1 MiB before compression by default.
	DefaultMaxBytes = 64 << 20
	// DefaultMaxRatio is far above what real data reaches.
	DefaultMaxRatio = 128
	// FreeBytes is the decompressed size up to which any ratio is accepted. Batches of identical records, as sent by
	// benchmark tools, compress 1,000-fold or more.
	FreeBytes = 8 << 20
)

// NoLimits is for batches that were validated before they were stored.
var NoLimits = Limits{MaxBytes: math.MaxInt64, MaxRatio: math.MaxInt32}

// LimitsForRecord returns the default limits, with the size raised if necessary for a batch of one such record.
func LimitsForRecord(bytes int32) Limits {
	return Limits{MaxBytes: max(DefaultMaxBytes, int64(bytes)+maxVarint32Size)}
}

// maxDecompressed returns the decompressed size limit for n compressed bytes.
func (l Limits) maxDecompressed(n int) int64 {
	maxBytes, ratio := l.MaxBytes, l.MaxRatio
	if maxBytes <= 0 {
		maxBytes = DefaultMaxBytes
	}
	if ratio <= 0 {
		ratio = DefaultMaxRatio
	}
	byRatio := int64(math.MaxInt64)
	if int64(n) < math.MaxInt64/ratio {
		byRatio = int64(n) * ratio
	}
	return min(maxBytes, max(byRatio, FreeBytes))
}
