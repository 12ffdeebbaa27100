package protocol

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// This file converts the backup's metadata records from the layouts that jocko.version 7 and 8 had before 1.0.0, so that no other code
// sees those layouts. Each conversion needs only its own record, and so gives the same result in a log entry and in a snapshot.

// ErrRetiredVersion is returned for a version of a record that is too old: only development builds wrote it, and it has no conversion.
var ErrRetiredVersion = errors.New("the version is no longer supported")

// StableEndWithoutIndexes is the Chain.StableEnd of a converted chain that may have objects without an index.
const StableEndWithoutIndexes = -1

// restoreMirror is the mirror that hid a topic during its restore, before a RestoreRecord had a state. No real mirror can have this name.
const restoreMirror = "(restore)"

// DecodeStoredRecord is DecodeRecord for a record that any earlier version of Jocko may have written. It returns the current form of the
// record. It fails like DecodeRecord, or with ErrRetiredVersion.
func DecodeStoredRecord(d *Decoder) (Record, error) {
	body := *d
	typ, version := body.UVarint(), body.UVarint()
	is := func(r Record) bool { return body.err == nil && typ == uint32(r.RecordType()) }

	var decode func(*Decoder) Record
	switch {
	case version == 0 && is((*ArchiveRecord)(nil)):
		decode = decodeArchiveRecordV0
	case version == 0 && is((*RestoreRecord)(nil)):
		decode = decodeRestoreRecordV0
	case version == 0 && is((*BackupRecord)(nil)) && lacksSchedule(body):
		decode = decodeBackupRecordWithoutSchedule
	case version == 1 && (is((*ArchiveRecord)(nil)) || is((*RestoreRecord)(nil))):
		d.fail(ErrRetiredVersion)
		return nil, fmt.Errorf("metadata record of type %d, version %d: %w", typ, version, ErrRetiredVersion)
	default:
		r, err := DecodeRecord(d)
		return withoutRestoreMirror(r), err
	}

	*d = body
	d.strict = true
	r := decode(d)
	d.strict = false
	if d.err != nil {
		return nil, fmt.Errorf("metadata record of type %d (%s), version %d: %w", typ, recordName(r), version, d.err)
	}
	return r, nil
}

// withoutRestoreMirror replaces the record that hid a topic during its restore with one that has no effect. The RestoreRecord of the same
// entry hides a loading topic by itself. A topic that was only reserved needs no record, because its request has ended with its controller.
func withoutRestoreMirror(r Record) Record {
	if m, ok := r.(*MirroredTopicRecord); ok && m.Mirror == restoreMirror {
		return &MirroredTopicRecord{TopicId: m.TopicId}
	}
	return r
}

func decodeArchiveRecordV0(d *Decoder) Record {
	r := &ArchiveRecord{TopicId: d.UUID(), Partition: d.Int32(), Chain: decodeChainV0(d)}
	isBroken := d.Bool()
	r.FirstCheckpoint = d.Int64()
	var isTiered bool
	d.decodeTags(func() { isTiered = d.Bool() })

	switch {
	case isTiered && isBroken && r.Chain.Start < r.Chain.End:
		// The record does not say which offsets the bucket lacks. Replicas keep all of them, until the leader has listed the chain.
		r.State = ArchiveTieredBroken
		r.Missing, _ = binary.Append(nil, binary.BigEndian, [2]int64{r.Chain.Start, r.Chain.End}) // An array has a fixed size.
	case isTiered:
		r.State = ArchiveTiered
	case isBroken && r.FirstCheckpoint == 0:
		r.State = ArchiveExcluded
		r.Chain = ArchiveRecordChain{Number: r.Chain.Number}
	case isBroken:
		r.State = ArchiveBroken
	default:
		r.State = ArchiveActive
	}
	return r
}

// decodeChainV0 returns a chain whose Open is empty even if StableEnd is below End. See archive.Chain.ReadOpen.
func decodeChainV0(d *Decoder) ArchiveRecordChain {
	c := ArchiveRecordChain{Number: d.Int64(), Start: d.Int64(), End: d.Int64(), LastEpoch: d.Int32(), LastObject: d.Int64(), Bytes: d.Int64()}
	var hasIndexes bool
	d.decodeTags(
		func() { hasIndexes = d.Bool() },
		func() { c.StableEnd = d.Int64() },
		func() { c.MaxTimestamp = d.Int64() },
	)

	isEmpty := c.Start >= c.End
	c.IsEstimated = !isEmpty // The leader of a tiered partition then measures FirstTimestamp.
	switch {
	case isEmpty:
		c.StableEnd = c.End
	case !hasIndexes:
		c.StableEnd = StableEndWithoutIndexes
	}
	return c
}

func decodeRestoreRecordV0(d *Decoder) Record {
	r := &RestoreRecord{TopicId: d.UUID(), Url: d.string(true, ""), BackupId: d.string(true, ""), Checkpoint: d.Int64(), SourceTopicId: d.UUID()}
	const minChainSize = 45
	for range d.arrayLen(true, false, minChainSize) {
		r.Chains = append(r.Chains, RestoreRecordChain(decodeChainV0(d)))
	}
	r.AcceptsLoss = d.Bool()
	r.LostOffsets = d.Int64()
	d.decodeTags(func() { r.Predecessors = d.strings(true, nil, d.arrayLen(true, false, 1)) })

	r.State = RestoreDone
	if len(r.Chains) > 0 {
		r.State = RestoreLoading
	}
	return r
}

// lacksSchedule reports whether the body of a BackupRecord has the first layout of version 0, which lacks IntervalMs and RetentionMs.
// Twenty bytes after LateTopics, that layout has the length of Problem, whose encoding is never 0. The current layout has the highest
// byte of Bytes there, which is 0 for any backup below 64 PiB.
func lacksSchedule(body Decoder) bool {
	decodeBackupRecordStart(&body)
	const at = 20
	return len(body.b) > at && body.b[at] != 0
}

// decodeBackupRecordStart decodes the fields up to LateTopics, which both layouts share.
func decodeBackupRecordStart(d *Decoder) *BackupRecord {
	r := &BackupRecord{
		Id: d.string(true, ""), Generation: d.UUID(), ClaimedNumber: d.Int64(), ClaimedNonce: d.Int64(),
		WrittenNumber: d.Int64(), TimeMs: d.Int64(), OldestMs: d.Int64(),
	}
	const minLateTopicSize = 25
	r.LateTopics = decodeStructs(d, r.LateTopics, d.arrayLen(true, false, minLateTopicSize), 0)
	return r
}

// decodeBackupRecordWithoutSchedule leaves IntervalMs and RetentionMs at 0. The active controller sets them before its next round.
func decodeBackupRecordWithoutSchedule(d *Decoder) Record {
	r := decodeBackupRecordStart(d)
	r.TopicCount = d.Int32()
	r.Bytes = d.Int64()
	r.RequestsPerMonth = d.Int64()
	r.Problem = d.string(true, "")
	r.NeedsOperator = d.Bool()
	d.decodeTags()
	return r
}

// decodeTags decodes the tagged fields of a struct. fields has the function that decodes each field, indexed by tag.
func (d *Decoder) decodeTags(fields ...func()) {
	for n := d.tagCount(); n > 0 && d.err == nil; n-- {
		tag, rest := d.beginTag()
		if int64(tag) < int64(len(fields)) {
			fields[tag]()
		} else {
			d.skipRest()
		}
		d.endTag(rest)
	}
}
