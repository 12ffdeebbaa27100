package commitlog

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"math"
	"path/filepath"
	"strconv"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/record"
	"github.com/travisjeffery/jocko/internal/vfs"
)

// segmentsFile lists the segments of each log at a clean shutdown. It is the only way to detect that all files of a
// middle segment were removed, because compaction also leaves offset gaps. Kafka ignores the file.
//
//	1c291ca3 17           CRC-32C of the other lines, and the broker epoch
//	orders 0 0 52 104     topic, partition, base offsets of the non-empty segments
//
// Logs with fewer than three non-empty segments are omitted. The file is valid only after a clean shutdown in that
// broker epoch, so it is ignored if Kafka or an older Jocko version has run since.
const segmentsFile = "jocko-segments"

func (d *logDir) writeSegments(brokerEpoch int64) error {
	var lines []byte
	for _, l := range d.list() {
		if bases := nonEmptySegments(l); len(bases) > 2 {
			lines = fmt.Appendf(lines, "%s %d", l.tp.Topic, l.tp.Partition)
			for _, base := range bases {
				lines = strconv.AppendInt(append(lines, ' '), int64(base), 10)
			}
			lines = append(lines, '\n')
		}
	}
	head := fmt.Appendf(nil, "%08x %d\n", crc32.Checksum(lines, castagnoli), brokerEpoch)
	return vfs.WriteAtomic(d.env.fs, filepath.Join(d.path, segmentsFile), append(head, lines...))
}

func nonEmptySegments(l *Log) (bases []record.Offset) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range l.segments {
		if s.size > 0 {
			bases = append(bases, s.base)
		}
	}
	return bases
}

// readSegments returns the contents of segmentsFile, or nil if it is missing, invalid or stale.
func (d *logDir) readSegments() map[TP][]record.Offset {
	b, err := readIndexFile(d.env.fs, filepath.Join(d.path, segmentsFile))
	head, lines, _ := bytes.Cut(b, []byte{'\n'})
	if err != nil || !d.clean ||
		string(head) != fmt.Sprintf("%08x %d", crc32.Checksum(lines, castagnoli), d.brokerEpoch) {
		return nil
	}
	out := make(map[TP][]record.Offset)
	for line := range bytes.Lines(lines) {
		fields := bytes.Fields(line)
		partition, err := parseNumber(fields[1], math.MaxInt32)
		tp := TP{Topic: string(fields[0]), Partition: int32(partition)}
		for _, f := range fields[2:] {
			base, err2 := parseNumber(f, math.MaxInt64)
			if err != nil || err2 != nil {
				return nil
			}
			out[tp] = append(out[tp], record.Offset(base))
		}
	}
	return out
}

// detectMissingSegment marks the log corrupt if a segment that was between two others at the last clean shutdown is
// missing. The remaining segments are still served.
func (o *logLoader) detectMissingSegment() {
	l := o.log
	missing := func(base record.Offset) bool {
		i := l.segments.floor(base)
		return i < 0 || l.segments[i].base != base
	}
	before := o.points.segments
	for len(before) > 0 && missing(before[0]) {
		before = before[1:]
	}
	for len(before) > 0 && missing(before[len(before)-1]) {
		before = before[:len(before)-1]
	}
	for _, base := range before {
		if !missing(base) {
			continue
		}
		markCorruptLocked(l, l.segments[l.segments.floor(base)], "log segment missing", fmt.Errorf("%w: %s is missing: %w",
			protocol.ErrKafkaStorageError, offsetFile(base, logSuffix), errMissingBatches))
	}
}
