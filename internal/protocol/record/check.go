package record

import "runtime"

// decompressSlots limits concurrent decompression during validation, and thus the decoders' memory.
var decompressSlots = make(chan struct{}, max(4, 2*runtime.GOMAXPROCS(0)))

// checkCompressed validates the records of a compressed batch. Large records do not grow the window. If out is not
// nil, the decompressed records are written to it.
func (r *Rules) checkCompressed(b Batch, out encoder) (maxTimestamp int64, err error) {
	decompressSlots <- struct{}{}
	defer func() { <-decompressSlots }()
	s := newStream()
	defer s.release()
	if err := s.open(b, r.Limits); err != nil {
		return 0, err
	}
	if out != nil {
		s.tee = out
	}
	var w recordValidator
	w.init(b, r)
	for w.next < w.count {
		if err := s.fill(); err != nil {
			return 0, err
		}
		n, err := w.records(s.unread())
		if err != nil {
			return 0, err
		}
		s.r += n
		if n > 0 || w.next == w.count {
			continue
		}
		// No complete record: it is either large or truncated.
		if s.atEOF() {
			break
		}
		if s.w-s.r >= windowSize {
			if err := w.largeRecord(s); err != nil {
				return 0, err
			}
		}
	}
	remaining, err := s.drain()
	if err != nil {
		return 0, err
	}
	return w.maxTimestamp, w.end(remaining)
}

// largeRecord validates the next record of s field by field, without buffering all of it.
func (w *recordValidator) largeRecord(s *stream) error {
	size, _, ok, err := s.varint()
	if err != nil {
		return err
	}
	if !ok {
		return w.malformed()
	}
	timestampDelta, i := varint64(s.unread(), 1)
	offsetDelta, i := varint32(s.unread(), i)
	keySize, i := varint32(s.unread(), i)
	if i < 0 {
		return w.malformed()
	}
	s.r += i
	body := fieldReader{s: s, remaining: int(size) - i}
	body.skipBytes(keySize, -1)
	body.skipBytes(body.varint(), -1)
	headers := body.varint()
	if headers < 0 || int(headers) > body.remaining/2 {
		body.malformed = true
	}
	for range headers {
		if body.malformed || body.err != nil {
			break
		}
		body.skipBytes(body.varint(), 0)
		body.skipBytes(body.varint(), -1)
	}
	if body.err != nil {
		return body.err
	}
	if body.malformed || body.remaining != 0 {
		return w.malformed()
	}
	return w.record(offsetDelta, timestampDelta, keySize >= 0)
}

// fieldReader reads the rest of a record body from a stream. Once err or malformed is set, its methods do nothing.
type fieldReader struct {
	s         *stream
	remaining int // bytes left in the body
	malformed bool
	err       error
}

func (f *fieldReader) varint() int32 {
	if f.malformed || f.err != nil {
		return 0
	}
	v, n, ok, err := f.s.varint()
	f.remaining -= n
	f.err = err
	f.malformed = !ok || f.remaining < 0
	return v
}

// skipBytes skips a field of n bytes. Negative sizes down to minSize mean null.
func (f *fieldReader) skipBytes(n, minSize int32) {
	if f.malformed || f.err != nil {
		return
	}
	if n < minSize || int(n) > f.remaining {
		f.malformed = true
		return
	}
	n = max(n, 0)
	f.remaining -= int(n)
	ok, err := f.s.skip(int(n))
	f.err = err
	f.malformed = !ok
}

// recompress validates b and re-encodes its records with the target codec.
func (r *Rules) recompress(b Batch, target Codec) (Validated, error) {
	out := newSink(b, r.MaxBatchBytes)
	defer out.release()
	enc := newEncoder(target, r.Level, out)
	defer enc.release()
	maxTimestamp, err := r.reencode(b, enc)
	if err == nil {
		err = enc.Close()
	}
	if err != nil {
		return Validated{}, asError(err)
	}
	v := r.stamp(out.batch(target), maxTimestamp)
	v.Recompressed = true
	return v, nil
}

func (r *Rules) reencode(b Batch, enc encoder) (maxTimestamp int64, err error) {
	if b.Codec() != None {
		return r.checkCompressed(b, enc)
	}
	if maxTimestamp, err = r.checkRecords(b); err == nil {
		_, err = enc.Write(b.Payload())
	}
	return maxTimestamp, err
}
