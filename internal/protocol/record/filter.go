package record

// Filter applies compaction to one batch. The zero value removes no records.
type Filter struct {
	// Keep reports whether to retain a record. If it is nil, all are retained.
	Keep func(*Record) bool
	// KeepEmpty retains the header of a batch that lost all its records, because it holds the producer's last
	// sequence and epoch.
	KeepEmpty bool
	// Horizon is the delete horizon in ms given to a batch that retains a tombstone, or if SetHorizon is true. An
	// existing horizon is kept (KIP-534).
	Horizon int64
	// SetHorizon sets a horizon even without tombstones. It is used for the marker of a transaction with no
	// remaining records.
	SetHorizon bool
	// Level is the compression level for rebuilt batches, as in Rules.
	Level int
}

// Filtered is the result of filtering a batch.
type Filtered struct {
	// Batch is the input if unchanged, a new allocation if changed, or nil if the batch was removed.
	Batch   Batch
	Changed bool
	Read    int // records before
	Kept    int // records after
	// MaxTimestamp is the largest timestamp in ms of the records kept, or -1.
	MaxTimestamp int64
}

// Apply returns a batch with the retained records of b. Base offset, last offset, base sequence and producer are
// preserved, so offsets are never reused and the producer's sequence continues.
//
// It returns a Reader error if b is unreadable.
func (f *Filter) Apply(b Batch, l Limits) (Filtered, error) {
	if b.Count() == 0 {
		return f.empty(b, Filtered{MaxTimestamp: NoTimestamp}), nil
	}
	res, tombstones, err := f.scan(b, l)
	if err != nil {
		return Filtered{}, err
	}
	if res.Kept == 0 {
		return f.empty(b, res), nil
	}
	_, has := b.DeleteHorizon()
	horizon := !has && (tombstones || f.SetHorizon)
	if res.Kept == res.Read && !horizon {
		res.Batch = b
		return res, nil
	}
	res.Changed = true
	res.Batch, err = f.rebuild(b, l, horizon)
	return res, err
}

// scan counts the records to retain and reports whether any is a tombstone.
func (f *Filter) scan(b Batch, l Limits) (res Filtered, tombstones bool, err error) {
	res.MaxTimestamp = NoTimestamp
	r := Read(b, l)
	defer r.Close()
	for r.Next() {
		res.Read++
		rec := r.Record()
		if f.Keep != nil && !f.Keep(rec) {
			continue
		}
		res.Kept++
		res.MaxTimestamp = max(res.MaxTimestamp, rec.Timestamp)
		tombstones = tombstones || rec.Value == nil
	}
	return res, tombstones, r.Err()
}

// rebuild encodes the retained records. It is a second pass, so that the common unchanged batch is never re-encoded.
// Keep must return the same results as in scan.
func (f *Filter) rebuild(b Batch, l Limits, horizon bool) (Batch, error) {
	nb := NewBuilder(b.Codec(), f.Level)
	nb.copyHeader(b)
	if ms, ok := b.DeleteHorizon(); ok {
		nb.setHorizon(ms)
	} else if horizon {
		nb.setHorizon(f.Horizon)
	}
	r := Read(b, l)
	defer r.Close()
	for r.Next() {
		rec := r.Record()
		if f.Keep != nil && !f.Keep(rec) {
			continue
		}
		if delta := rec.Offset - b.BaseOffset(); delta <= Offset(nb.last) ||
			delta > Offset(b.LastOffsetDelta()) {
			return nil, errorf(InvalidRecord, "offset %d is out of order", rec.Offset)
		}
		nb.append(rec.Offset, rec.Timestamp, rec.Attributes, rec.tail)
	}
	if err := r.Err(); err != nil {
		return nil, err
	}
	nb.last = b.LastOffsetDelta()
	return nb.Build(), nil
}

// empty returns the result for a batch with no remaining records: no batch, or only its header.
func (f *Filter) empty(b Batch, res Filtered) Filtered {
	if !f.KeepEmpty {
		res.Changed = true
		return res
	}
	if len(b) == HeaderSize {
		res.Batch = b
		return res
	}
	res.Batch = headerOnly(b)
	res.Changed = true
	return res
}

// EmptyBatch returns a batch without records, producer or timestamp that covers the offsets first to last, which
// must be less than 2^31 apart. Consumers skip it, as they do a batch that compaction has emptied.
func EmptyBatch(first, last Offset) Batch {
	h := NewBuilder(None, 0).header()
	h.SetBaseOffset(first)
	h.put32(posLastDelta, int32(last-first))
	h.put64(posMaxTimestamp, NoTimestamp)
	return headerOnly(h)
}

// GapBatch is like EmptyBatch for offsets whose records were removed on purpose. It has a timestamp in ms, which must not be
// negative, and so is no placeholder.
func GapBatch(first, last Offset, timestamp int64) Batch {
	b := EmptyBatch(first, last)
	b.put64(posMaxTimestamp, timestamp)
	b.seal()
	return b
}

// IsPlaceholder reports whether b was made by EmptyBatch. It needs only the header. A batch that compaction has emptied
// differs in that it keeps its producer and its timestamp.
func (b Batch) IsPlaceholder() bool {
	return b.Count() == 0 && !b.HasProducerID() && b.MaxTimestamp() == NoTimestamp
}

// headerOnly returns b's header as an empty batch, without a delete horizon.
func headerOnly(b Batch) Batch {
	h := make(Batch, HeaderSize)
	copy(h, b)
	h.put32(posLength, HeaderSize-LengthOverhead)
	h.put16(posAttributes, b.Attributes()&(attrLogAppendTime|attrTransactional|attrControl))
	h.put64(posBaseTimestamp, NoTimestamp)
	h.put32(posCount, 0)
	h.seal()
	return h
}

// copyHeader copies the header fields that do not depend on the records.
func (b *Builder) copyHeader(from Batch) {
	h := b.header()
	h.SetBaseOffset(from.BaseOffset())
	h.SetLeaderEpoch(from.LeaderEpoch())
	b.SetProducer(from.ProducerID(), from.ProducerEpoch(), from.BaseSequence(),
		from.IsTransactional())
	b.attribute(attrControl, from.IsControl())
	b.attribute(attrLogAppendTime, from.TimestampType() == LogAppendTime)
}

// setHorizon sets the delete horizon, which also becomes the base timestamp.
func (b *Builder) setHorizon(ms int64) {
	b.attribute(attrDeleteHorizon, true)
	b.base = ms
	b.baseFixed = true
}
