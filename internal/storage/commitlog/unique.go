package commitlog

import (
	"context"
	"math"
	"path/filepath"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// FindUniqueOffsets returns the offsets of the intact records in a partition directory that none of the replicas has
// intact, in order. The directory has the given name in the log directory at path, and must not be in use. Records that
// a replica of the same topic has removed through retention or compaction are not unique, unless the directory was
// quarantined by QuarantineDiverged. Those that it has lost in a salvage are. q identifies the partition.
//
// It reads all of the directory, and has the replicas verify the same offsets. It returns KAFKA_STORAGE_ERROR if the
// directory cannot be read or ctx ends. A replica that does not respond has no records.
func (d *Dirs) FindUniqueOffsets(ctx context.Context, path, name string, q ExtentQuery, replicas []Source,
) ([]OffsetRange, error) {
	c, err := listQuarantinedDir(ctx, d.env, filepath.Join(path, name))
	if err != nil {
		return nil, storageError(err)
	}
	c.isPaced = true
	q.HeadersOnly = true
	q.ReplicaOnly = true
	entries, err := d.env.fs.ReadDir(c.path)
	diverged := slices.ContainsFunc(entries, func(e vfs.DirEntry) bool { return e.Name == divergedFile })
	hadRecords := c.topicID == q.TopicID && !diverged
	finder := uniqueFinder{logCopy: c}
	for _, source := range replicas {
		finder.witnesses = append(finder.witnesses, &witness{source: source, query: q, hadRecords: hadRecords})
	}
	for _, e := range entries {
		// This includes the tails that the recovery of earlier versions saved in the partition directory.
		segment, _, _ := strings.Cut(e.Name, ".corrupt-")
		if base, suffix, ok := parseOffsetFile(segment); ok && suffix == logSuffix && err == nil {
			err = finder.scanFile(e.Name, base)
		}
	}
	return MergeRanges(finder.unique), storageError(err)
}

// uniqueFinder compares the batches of a directory with those of the replicas.
type uniqueFinder struct {
	*logCopy
	witnesses []*witness
	unique    []OffsetRange
}

func (u *uniqueFinder) scanFile(name string, base record.Offset) error {
	f := &segmentFile{base: base, limit: base + math.MaxInt32, fileSize: math.MaxInt64}
	cur, err := u.openNamed(f, filepath.Join(u.path, name))
	if err != nil {
		return err
	}
	defer cur.close()
	extend := false // the previous batch with records was unique
	return cur.forEach(func(s span) error {
		switch b := s.header; {
		case s.isHole():
			extend = false
		case b.Count() == 0 || b.IsControl():
		case slices.ContainsFunc(u.witnesses, func(w *witness) bool { return w.accountsFor(u.ctx, b) }):
			extend = false
		case extend:
			u.unique[len(u.unique)-1].To = s.to
		default:
			u.unique = append(u.unique, OffsetRange{s.from, s.to})
			extend = true
		}
		return nil
	})
}

// A witness is a replica and the last extent that it has returned.
type witness struct {
	source     Source
	query      ExtentQuery // of the extent
	hadRecords bool        // the directory is a copy of the replica's history
	extent     Extent
	checksums  map[record.Offset]uint32 // of the extent's batches, by base offset
}

// accountsFor reports whether the replica has the records of a batch, or has removed them deliberately.
func (w *witness) accountsFor(ctx context.Context, b record.Batch) bool {
	e := &w.extent
	if w.checksums == nil || b.BaseOffset() < w.query.From || b.BaseOffset() >= e.To {
		w.fetch(ctx, b.BaseOffset())
	}
	if crc, found := w.checksums[b.BaseOffset()]; found && crc == b.CRC() {
		return true
	}
	if !w.hadRecords || !e.Online {
		return false
	}
	last := b.LastOffset()
	sameHistory := e.From <= max(b.BaseOffset(), e.LogStart) && last < e.To && e.epochAt(last) == b.LeaderEpoch()
	return last < e.LogStart || sameHistory && (last < e.Compaction.CompactedTo || !isOriginal(b))
}

// fetch reads the replica's first extent from an offset on.
func (w *witness) fetch(ctx context.Context, from record.Offset) {
	w.query.OffsetRange = OffsetRange{from, math.MaxInt64}
	w.checksums = make(map[record.Offset]uint32)
	w.extent = Extent{OffsetRange: OffsetRange{math.MaxInt64, math.MaxInt64}}
	for _, e := range w.source(ctx, w.query) {
		if !e.Online {
			continue // it may be unable to serve its records
		}
		w.extent = e
		if e.From == e.To { // it has no later offsets
			w.extent.From = math.MaxInt64
			w.extent.To = math.MaxInt64
		}
		for header := range slices.Chunk(e.Batches, record.HeaderSize) {
			b := record.Batch(header)
			if len(b) < record.HeaderSize {
				break
			}
			w.checksums[b.BaseOffset()] = b.CRC()
		}
	}
}
