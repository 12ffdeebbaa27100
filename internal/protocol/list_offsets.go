package protocol

// The negative timestamps with which a ListOffsets request selects an offset by its role. The names are those of Kafka's ListOffsetsRequest.
const (
	// LatestTimestamp selects the high watermark, or the last stable offset for read_committed.
	LatestTimestamp int64 = -1
	// EarliestTimestamp selects the log start offset, which may be in tiered storage.
	EarliestTimestamp int64 = -2
	// MaxTimestamp selects the record with the largest timestamp (KIP-734).
	MaxTimestamp int64 = -3
	// EarliestLocalTimestamp selects the first offset on the leader's disk (KIP-405).
	EarliestLocalTimestamp int64 = -4
	// LatestTieredTimestamp selects the last offset in tiered storage (KIP-1005).
	LatestTieredTimestamp int64 = -5
	// EarliestPendingUploadTimestamp selects the first offset that is not in tiered storage yet (KIP-1023).
	EarliestPendingUploadTimestamp int64 = -6
)

// IsRecordLookup reports whether a ListOffsets timestamp requires a search among the records. The other timestamps select an offset that
// the leader has in memory.
func IsRecordLookup(timestamp int64) bool { return timestamp >= 0 || timestamp == MaxTimestamp }
