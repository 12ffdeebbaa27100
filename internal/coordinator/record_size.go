package coordinator

import (
	"fmt"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/security/tenant"
)

// maxRecordOverhead is the maximum size of a record excluding its key and value.
const maxRecordOverhead = 5 + 1 + 10 + 5 + 5 + 5 + 1

// Fits reports whether a record is small enough for the log.
func (s *Shard) Fits(r Record) bool {
	return s.measureRecord(r.encode(s.encoder)) <= s.log.MaxBatchBytes()
}

// CheckFits is like Fits, but reports the limit and returns the client's error.
func (s *Shard) CheckFits(r Record) error {
	return s.checkStoredSize(s.measureRecord(r.encode(s.encoder)))
}

// measureRecord returns an upper bound on the size of a batch that has only this record. As in Kafka, the limit applies to
// the stored bytes, so it compresses a record that would not fit otherwise.
func (s *Shard) measureRecord(key, value []byte) int {
	size := record.HeaderSize + maxRecordOverhead + len(key) + len(value)
	if !s.needsCompression(size) {
		return size
	}
	b := record.NewBuilder(s.options.Codec, 0)
	b.Append(0, key, value)
	return len(b.Build())
}

// measureBatch is like measureRecord for the current batch.
func (s *Shard) measureBatch() int {
	if !s.needsCompression(s.builder.Size()) {
		return s.builder.Size()
	}
	return len(s.builder.Build())
}

// needsCompression reports whether a batch of that uncompressed size is too large, but might fit once it is compressed. A
// batch above record.DefaultMaxBytes does not count as compressible, because readers would not decompress it.
func (s *Shard) needsCompression(size int) bool {
	return s.options.Codec != record.None && size > s.log.MaxBatchBytes() && size <= record.DefaultMaxBytes
}

// checkStoredSize fails if a batch of that size exceeds the topic's max.message.bytes. The error's code is UNKNOWN_SERVER_ERROR, as
// in Kafka. Most responses have no field for its cause, so the log and the health report get the cause.
func (s *Shard) checkStoredSize(size int) error {
	limit := s.log.MaxBatchBytes()
	if size <= limit {
		return nil
	}
	err := protocol.Reject(protocol.ErrUnknownServerError,
		fmt.Sprintf("A write of %d bytes exceeds the max.message.bytes of %s, which is %d.", size, s.options.Topic, limit))
	s.options.Tenants.Report(s.current.owner.Principal(), tenant.CoordinatorWrites, err)
	return err
}
