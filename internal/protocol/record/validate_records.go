package record

import (
	"fmt"
	"math"
	"time"
)

// recordValidator validates the records of one batch incrementally.
type recordValidator struct {
	needKey      bool
	checkTime    bool
	base         int64 // base timestamp, ms
	lo, hi       int64 // allowed timestamps, ms
	maxSize      int32 // of a record, without its length prefix
	count        int32 // record count in the header
	next         int32 // expected next offset delta, which equals the records seen
	maxTimestamp int64
	rejected     *Error // accumulates the rejected records
}

// maxRecordErrors limits the rejected records listed in a response.
const maxRecordErrors = 1000

func (w *recordValidator) init(b Batch, r *Rules) {
	*w = recordValidator{
		needKey: r.Compacted, checkTime: r.TimestampType == CreateTime,
		base: b.BaseTimestamp(), count: b.Count(), maxTimestamp: NoTimestamp, maxSize: math.MaxInt32,
	}
	if r.MaxRecordBytes > 0 && b.Codec() != None {
		w.maxSize = r.MaxRecordBytes
	}
	if w.checkTime {
		now := r.Now.UnixMilli()
		w.lo, w.hi = timestampBounds(now, r.BeforeMax, r.AfterMax)
	}
}

// timestampBounds returns the allowed timestamp range. It computes in ms like Kafka, whose largest bound is 2^63-1
// ms.
func timestampBounds(now int64, before, after time.Duration) (lo, hi int64) {
	lo, hi = now-math.MaxInt64, math.MaxInt64
	if before != NoTimestampBound {
		lo = now - before.Milliseconds()
	}
	if after != NoTimestampBound {
		hi = now + after.Milliseconds()
	}
	return lo, hi
}

// records validates the complete records at the start of p and returns their size. It stops at a partial record or
// after the batch's last record. Malformed data is an error; records that violate the rules are reported by end.
func (w *recordValidator) records(p []byte) (n int, err error) {
	var l layout
	for w.next < w.count {
		size, i := varint32(p, n)
		if i < 0 {
			if len(p)-n >= maxVarint32Size {
				return n, w.malformed()
			}
			return n, nil
		}
		if size < minBodySize {
			return n, w.malformed()
		}
		if size > w.maxSize {
			return n, w.oversized(size)
		}
		if int(size) > len(p)-i {
			return n, nil
		}
		end := i + int(size)
		if !l.parse(p[i:end]) {
			return n, w.malformed()
		}
		n = end
		if err := w.record(l.offsetDelta, l.timestampDelta, l.keySize >= 0); err != nil {
			return n, err
		}
	}
	return n, nil
}

// record validates one record's fields.
func (w *recordValidator) record(offsetDelta int32, timestampDelta int64, hasKey bool) error {
	if offsetDelta != w.next {
		return errorf(InvalidRecord, "record %d has unexpected offset delta %d", w.next, offsetDelta)
	}
	ts := w.base + timestampDelta
	if w.needKey && !hasKey {
		w.reject(InvalidRecord, "compacted topic requires a record key")
	} else if w.checkTime && ts != NoTimestamp && (ts < w.lo || ts > w.hi) {
		w.reject(InvalidTimestamp, "timestamp %d is out of range [%d, %d]", ts, w.lo, w.hi)
	}
	w.maxTimestamp = max(w.maxTimestamp, ts)
	w.next++
	return nil
}

// end completes validation and returns any accumulated error. trailing is the number of bytes after the last record.
func (w *recordValidator) end(trailing int) error {
	switch {
	case w.next < w.count:
		return errorf(InvalidRecord, "batch has %d records, but its header declares %d", w.next,
			w.count)
	case trailing > 0:
		return errorf(InvalidRecord, "trailing bytes after the last of %d records", w.count)
	case w.rejected != nil:
		return w.rejected
	}
	return nil
}

// reject records an error for the record at w.next.
func (w *recordValidator) reject(k Kind, format string, args ...any) {
	e := w.rejected
	if e == nil {
		e = &Error{Kind: k, Message: fmt.Sprintf("records rejected, first at index %d: "+
			format, append([]any{w.next}, args...)...)}
		w.rejected = e
	}
	if k == InvalidTimestamp {
		e.Kind = InvalidTimestamp // takes precedence as the batch's error code
	}
	if len(e.Records) < maxRecordErrors {
		e.Records = append(e.Records, RecordError{Index: w.next, Message: fmt.Sprintf(format,
			args...)})
	}
}

func (w *recordValidator) malformed() error {
	return errorf(InvalidRecord, "record %d is malformed", w.next)
}

func (w *recordValidator) oversized(size int32) error {
	return errorf(InvalidRecord, "record %d has %d bytes, but max.decompressed.message.bytes is %d", w.next, size, w.maxSize)
}
