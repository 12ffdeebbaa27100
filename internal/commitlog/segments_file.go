package commitlog

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"math"
	"path/filepath"
	"slices"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/record"
	"github.com/travisjeffery/jocko/internal/vfs"
)

// segmentsFile lists the segments of each log at a clean shutdown. It is the only way to detect that all files of a
// segment were removed, or that a compacted one was truncated, because retention and compaction also remove offsets.
// Kafka ignores the file.
//
//	1c291ca3 17                   CRC-32C of the other lines, and the broker epoch
//	orders 0 0:900 52:870 104:61  topic, partition, and base offset:bytes of the non-empty segments
//
// Logs with a single segment are omitted. The file is valid only after a clean shutdown in that broker epoch, so it is
// ignored if Kafka or an older Jocko version has run since.
const segmentsFile = "jocko-segments"

// listedSegment is an entry of segmentsFile.
type listedSegment struct {
	base record.Offset
	size int64 // 0 if an older version wrote the file
}

func (d *logDir) writeSegments(brokerEpoch int64) error {
	var lines []byte
	for _, l := range d.list() {
		if segments := listSegments(l); len(segments) > 0 {
			lines = fmt.Appendf(lines, "%s %d", l.tp.Topic, l.tp.Partition)
			for _, s := range segments {
				lines = fmt.Appendf(lines, " %d:%d", s.base, s.size)
			}
			lines = append(lines, '\n')
		}
	}
	head := fmt.Appendf(nil, "%08x %d\n", crc32.Checksum(lines, castagnoli), brokerEpoch)
	return vfs.WriteAtomic(d.env.fs, filepath.Join(d.path, segmentsFile), append(head, lines...))
}

// listSegments returns the entries of segmentsFile for l.
func listSegments(l *Log) (listed []listedSegment) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.segments) < 2 {
		return nil
	}
	for _, s := range l.segments {
		if s.size > 0 {
			listed = append(listed, listedSegment{s.base, s.size})
		}
	}
	return listed
}

// readSegments returns the contents of segmentsFile, or nil if it is missing, invalid or stale.
func (d *logDir) readSegments() map[TP][]listedSegment {
	b, err := readIndexFile(d.env.fs, filepath.Join(d.path, segmentsFile))
	head, lines, _ := bytes.Cut(b, []byte{'\n'})
	if err != nil || !d.clean ||
		string(head) != fmt.Sprintf("%08x %d", crc32.Checksum(lines, castagnoli), d.brokerEpoch) {
		return nil
	}
	out := make(map[TP][]listedSegment)
	for line := range bytes.Lines(lines) {
		fields := bytes.Fields(line)
		partition, err := parseNumber(fields[1], math.MaxInt32)
		if err != nil {
			return nil
		}
		tp := TP{Topic: string(fields[0]), Partition: int32(partition)}
		for _, f := range fields[2:] {
			baseText, sizeText, _ := bytes.Cut(f, []byte{':'})
			base, err := parseNumber(baseText, math.MaxInt64)
			if err != nil {
				return nil
			}
			size, _ := parseNumber(sizeText, math.MaxInt64)
			out[tp] = append(out[tp], listedSegment{record.Offset(base), size})
		}
	}
	return out
}

// recreateFirstSegment creates the first listed segment as an empty file if all its files are missing, and adds it to
// files. The loss would otherwise pass for a higher log start offset, which the other replicas would adopt.
func (o *logLoader) recreateFirstSegment(files map[string]bool) error {
	listed := o.points.segments
	for len(listed) > 1 && listed[1].base <= o.points.start {
		listed = listed[1:]
	}
	if len(listed) == 0 {
		return nil
	}
	first := listed[0].base
	next := record.Offset(math.MaxInt64) // the base offset of the first remaining segment
	for name := range files {
		base, suffix, ok := parseOffsetFile(name)
		if ok && base <= first && slices.Contains(segmentSuffixes, suffix) {
			return nil // findSegments handles a file that is missing beside its indexes
		}
		if ok && suffix == logSuffix {
			next = min(next, base)
		}
	}
	if next == math.MaxInt64 || next <= o.points.start { // the whole log is lost, or nothing that is still needed
		return nil
	}
	l := o.log
	name := offsetFile(first, logSuffix)
	if err := l.env.writeFile(filepath.Join(l.path, name), nil, true); err != nil {
		return err
	}
	files[name] = true
	return l.env.fs.SyncDir(l.path)
}

// detectMissingBatches marks the log corrupt if a segment before the active one is missing, or is shorter than at the
// last clean shutdown. The remaining batches are still served.
func (o *logLoader) detectMissingBatches() {
	l := o.log
	for _, listed := range o.points.segments {
		i := l.segments.floor(listed.base)
		if i < 0 || i == len(l.segments)-1 { // the recovery point covers the end of the log
			continue
		}
		name := offsetFile(listed.base, logSuffix)
		switch s := l.segments[i]; {
		case s.base != listed.base || s.size == 0:
			markCorruptLocked(l, s, "log segment missing", fmt.Errorf("%w: %s is missing: %w",
				protocol.ErrKafkaStorageError, name, errMissingBatches))
		case s.size < listed.size:
			markCorruptLocked(l, s, "log segment missing", fmt.Errorf("%w: %s has %d of its %d bytes: %w",
				protocol.ErrKafkaStorageError, name, s.size, listed.size, errMissingBatches))
		}
	}
}
