package record

import (
	"iter"

	"github.com/travisjeffery/jocko/internal/base/pool"
)

// Record is a view of one record. Key, Value and headers alias the reader's window: they are valid
// until the next call of Next or Close.
type Record struct {
	Attributes int8 // unused by Kafka
	Offset     Offset
	// Timestamp is in ms: the record's own, or the batch's append time. -1 is none.
	Timestamp   int64
	Key, Value  []byte // nil: null
	HeaderCount int

	headers []byte // the headers, without their count
	tail    []byte // encoding from the key length on, which is independent of the batch
}

// Header is one header of a record.
type Header struct {
	Key   []byte
	Value []byte // nil: null
}

// Headers yields the record's headers in their order.
func (r *Record) Headers() iter.Seq[Header] {
	return func(yield func(Header) bool) {
		b := r.headers
		i := 0
		for range r.HeaderCount {
			var h Header
			h.Key, i = field(b, i)
			h.Value, i = field(b, i)
			if i < 0 || !yield(h) {
				return
			}
		}
	}
}

// field reads a length-prefixed field. Length -1 yields nil.
func field(b []byte, i int) ([]byte, int) {
	n, i := varint32(b, i)
	if i < 0 || n < 0 {
		return nil, i
	}
	end := i + int(n)
	return b[i:end:end], end
}

// Reader iterates over the records of one batch, decompressing them into a pooled buffer about the size of the
// largest record. It checks the records' structure and count, but not the CRC or the additional rules of Validate.
// Use it like a bufio.Scanner:
//
//	r := record.Read(batch, record.NoLimits)
//	defer r.Close()
//	for r.Next() {
//		use(r.Record())
//	}
//	return r.Err()
type Reader struct {
	s          *stream // nil: an empty batch
	batch      Batch
	rec        Record
	read       int32 // records so far
	appendTime bool
	err        error
}

var readers = pool.NewPool(nil, func(r *Reader) { pool.PoisonFields(&r.rec) })

// Read returns a Reader for the records of b. Its Err method reports errors of kind InvalidRecord, TooLarge or
// Undecodable.
func Read(b Batch, l Limits) *Reader {
	r := readers.Get()
	*r = Reader{batch: b, appendTime: b.TimestampType() == LogAppendTime}
	if b.Count() < 0 {
		r.err = errorf(InvalidRecord, "invalid record count %d", b.Count())
		return r
	}
	if b.Count() > 0 || len(b) > HeaderSize {
		r.s = newStream()
		r.err = r.s.open(b, l)
	}
	return r
}

// Next reads the next record. It returns false at the end and after an error.
func (r *Reader) Next() bool {
	if r.err != nil {
		return false
	}
	if r.read == r.batch.Count() {
		r.err = r.end()
		return false
	}
	body, err := r.body()
	if err != nil {
		r.err = err
		return false
	}
	var l layout
	if !l.parse(body) {
		r.err = r.malformed()
		return false
	}
	r.read++
	r.rec.set(body, &l)
	r.rec.Offset = r.batch.BaseOffset() + Offset(l.offsetDelta)
	r.rec.Timestamp = r.batch.BaseTimestamp() + l.timestampDelta
	if r.appendTime {
		r.rec.Timestamp = r.batch.MaxTimestamp()
	}
	return true
}

// set populates the record's fields from its body.
func (r *Record) set(body []byte, l *layout) {
	// Assign field by field: a struct literal is built on the stack and copied, which costs a third of the time to
	// read a record.
	r.Attributes = l.attributes
	r.HeaderCount = int(l.headers)
	r.headers = body[l.headersPos:]
	r.tail = body[l.keyLenPos:]
	r.Key, r.Value = nil, nil
	if l.keySize >= 0 {
		end := l.keyPos + int(l.keySize)
		r.Key = body[l.keyPos:end:end]
	}
	if l.valueSize >= 0 {
		end := l.valuePos + int(l.valueSize)
		r.Value = body[l.valuePos:end:end]
	}
}

// body brings the next record into the window and returns it without its length.
func (r *Reader) body() ([]byte, error) {
	s := r.s
	size, i := varint32(s.unread(), 0)
	if i < 0 && !s.atEOF() {
		if err := s.fillTo(maxVarint32Size); err != nil {
			return nil, err
		}
		size, i = varint32(s.unread(), 0)
	}
	switch {
	case i < 0 && s.w == s.r:
		return nil, errorf(InvalidRecord, "batch has %d records, but its header declares %d", r.read,
			r.batch.Count())
	case i < 0 || size < minBodySize:
		return nil, r.malformed()
	}
	end := i + int(size)
	if err := s.fillTo(end); err != nil {
		return nil, err
	}
	if end > s.w-s.r {
		return nil, r.malformed()
	}
	body := s.unread()[i:end]
	s.r += end
	return body, nil
}

// end checks that nothing follows the last record.
func (r *Reader) end() error {
	if r.s == nil {
		return nil
	}
	left, err := r.s.drain()
	if err == nil && left > 0 {
		err = errorf(InvalidRecord, "trailing bytes after the last of %d records", r.read)
	}
	return err
}

func (r *Reader) malformed() error {
	return errorf(InvalidRecord, "record %d is malformed", r.read)
}

// Record returns the record read by Next. It is valid until the next call to Next or Close.
func (r *Reader) Record() *Record { return &r.rec }

// Err returns the *Error that stopped iteration, or nil.
func (r *Reader) Err() error { return r.err }

// Close releases the Reader's memory. The Reader must not be used afterwards.
func (r *Reader) Close() {
	if r.s != nil {
		r.s.release()
	}
	*r = Reader{}
	readers.Put(r)
}
