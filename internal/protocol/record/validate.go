package record

import (
	"math"
	"time"
)

// Rules are a partition's requirements for the batches it accepts.
type Rules struct {
	// Codec is the topic's compression. Producer keeps each batch's codec; any other value recompresses batches that
	// differ.
	Codec Codec
	// Level is the compression level in the codec's own scale (compression.gzip.level and so on); 0
	// is the codec's default.
	Level int
	// TimestampType is message.timestamp.type. With LogAppendTime, Now replaces the producer's
	// timestamps.
	TimestampType TimestampType
	// BeforeMax and AfterMax bound producer timestamps relative to Now (message.timestamp.before.max.ms and
	// message.timestamp.after.max.ms). NoTimestampBound disables a bound. They are ignored with LogAppendTime.
	BeforeMax, AfterMax time.Duration
	// Now is the broker's current time.
	Now time.Time
	// MaxBatchBytes is the maximum batch size after compression, including the header (max.message.bytes); 0 means
	// no limit.
	MaxBatchBytes int
	// MaxRecordBytes is the maximum size of a record in a compressed batch, without its length prefix
	// (max.decompressed.message.bytes); 0 means no limit.
	MaxRecordBytes int32
	// Compacted requires every record to have a key.
	Compacted bool
	// AllowControl admits control batches and skips validation of the producer fields. It is for the broker's own
	// coordinators.
	AllowControl bool
	// AllowZstd is false for Produce requests before version 7 (KIP-110).
	AllowZstd bool
	// HeaderOnly skips record validation if the header and CRC are valid, unless the batch must be recompressed or
	// the topic is compacted.
	HeaderOnly bool
	// Limits bound decompression.
	Limits Limits
}

// NoTimestampBound disables BeforeMax or AfterMax.
const NoTimestampBound time.Duration = math.MaxInt64

// Validated is a batch that can be appended once its base offset and leader epoch are set.
type Validated struct {
	// Bytes is the batch. It aliases the input unless Recompressed is set.
	Bytes []byte
	// Recompressed reports whether Bytes is a new, recompressed copy.
	Recompressed bool
	// Batches is always 1.
	Batches int
	// Records is the number of records.
	Records int
	// MaxTimestamp is the largest record timestamp or the append time, in ms. It is -1 if no record has a timestamp.
	MaxTimestamp int64
	// OffsetOfMaxTimestamp is the offset to store in the time index, relative to the base offset. It is the last
	// offset delta, or -1 if MaxTimestamp is -1.
	OffsetOfMaxTimestamp int32
	// AppendTime is the time in ms that replaced the producer's timestamps, or -1.
	AppendTime int64
}

// Batch returns Bytes as a Batch.
func (v *Validated) Batch() Batch { return Batch(v.Bytes) }

// Validate checks the records that a producer sent for one partition. They must form exactly one batch; a trailing
// partial batch is discarded. Only the max timestamp, timestamp type and CRC may be modified in place.
//
// The error is an *Error. Validating an uncompressed batch that needs no recompression does not allocate.
//
// Rejections follow Kafka. In addition, Validate rejects input that Kafka accepts but that would break readers of
// the log: gaps in offset deltas, lengths below -1, compressed records whose length disagrees with their fields, a
// delete horizon, the LogAppendTime timestamp type, a producer ID without an epoch, bytes after a compressed stream,
// and wrong LZ4 content checksums or sizes. These yield InvalidRecord, InvalidTimestamp or Undecodable. Data that
// decompresses beyond Limits yields TooLarge, which makes the producer split the batch and retry.
func Validate(buf []byte, r *Rules) (Validated, error) {
	b, err := singleBatch(buf)
	if err != nil {
		return Validated{}, err
	}
	if err := r.checkHeader(b); err != nil {
		return Validated{}, err
	}
	target := r.Codec
	if target == Producer || b.IsControl() {
		target = b.Codec()
	}
	if target != b.Codec() {
		return r.recompress(b, target)
	}
	max := b.MaxTimestamp()
	if !r.HeaderOnly || r.Compacted {
		if max, err = r.checkRecords(b); err != nil {
			return Validated{}, err
		}
	}
	return r.stamp(b, max), nil
}

// singleBatch extracts the one batch from a partition's data in a Produce request.
func singleBatch(buf []byte) (Batch, error) {
	b, rest, err := Next(buf)
	if err != nil {
		return nil, produceError(err)
	}
	switch _, _, err := Next(rest); {
	case err == nil:
		return nil, errManyBatches
	case err != errIncomplete:
		return nil, produceError(err)
	}
	return b, nil
}

// produceError converts an error from Next to the error returned to a producer.
func produceError(err error) error {
	e := asError(err)
	switch e.Kind {
	case Incomplete:
		return errNoBatch
	case UnsupportedFormat:
		return &Error{Kind: InvalidRecord, Message: e.Message}
	}
	return e
}

// checkHeader performs the checks that do not need to parse the records.
func (r *Rules) checkHeader(b Batch) error {
	if b.Codec() == Zstd && !r.AllowZstd {
		return errZstdVersion
	}
	if b.BaseOffset() != 0 {
		return errorf(InvalidRecord, "base offset of produced batch is %d, must be 0",
			b.BaseOffset())
	}
	if r.MaxBatchBytes > 0 && len(b) > r.MaxBatchBytes {
		return tooLarge(len(b), r.MaxBatchBytes)
	}
	if err := b.CheckCRC(); err != nil {
		return err
	}
	if !b.Codec().Valid() {
		return errorf(Undecodable, "unknown compression type %d", b.Codec())
	}
	if n, last := b.Count(), b.LastOffsetDelta(); n <= 0 || last < 0 || n-1 != last {
		return errorf(InvalidRecord, "record count %d does not match offset deltas 0 to %d", n, last)
	}
	if b.TimestampType() != CreateTime {
		return errorf(InvalidTimestamp, "producers must not set timestamp type LogAppendTime")
	}
	if b.Attributes()&attrDeleteHorizon != 0 {
		return errorf(InvalidRecord, "producers must not set a delete horizon")
	}
	if r.AllowControl {
		return nil
	}
	return checkProducer(b)
}

// checkProducer performs the checks that apply to client batches but not to the broker's own.
func checkProducer(b Batch) error {
	if b.IsControl() {
		return errorf(InvalidRecord, "producers must not write control records")
	}
	switch {
	case b.HasProducerID() && b.BaseSequence() < 0:
		return errorf(InvalidRecord, "producer ID %d has invalid sequence number %d",
			b.ProducerID(), b.BaseSequence())
	case b.HasProducerID() && b.ProducerEpoch() < 0:
		return errorf(InvalidRecord, "producer ID %d has invalid epoch %d", b.ProducerID(),
			b.ProducerEpoch())
	case b.IsTransactional() && !b.HasProducerID():
		return errorf(InvalidRecord, "transactional batch has no producer ID")
	}
	return nil
}

// checkRecords validates all records and returns their largest timestamp.
func (r *Rules) checkRecords(b Batch) (maxTimestamp int64, err error) {
	if b.Codec() != None {
		return r.checkCompressed(b, nil)
	}
	var w recordValidator
	w.init(b, r)
	n, err := w.records(b.Payload())
	if err == nil {
		err = w.end(len(b) - HeaderSize - n)
	}
	return w.maxTimestamp, err
}

// stamp sets the final timestamps in a valid batch.
func (r *Rules) stamp(b Batch, maxTimestamp int64) Validated {
	v := Validated{
		Bytes: b, Batches: 1, Records: int(b.Count()), MaxTimestamp: maxTimestamp,
		AppendTime: NoTimestamp,
	}
	if r.TimestampType == LogAppendTime {
		v.AppendTime = r.Now.UnixMilli()
		v.MaxTimestamp = v.AppendTime
		b.SetAppendTime(v.AppendTime)
	} else if b.MaxTimestamp() != maxTimestamp {
		b.setMaxTimestamp(CreateTime, maxTimestamp)
	}
	v.OffsetOfMaxTimestamp = b.LastOffsetDelta()
	if v.MaxTimestamp == NoTimestamp {
		v.OffsetOfMaxTimestamp = -1
	}
	return v
}
