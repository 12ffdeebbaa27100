package commitlog

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"math"
	"path/filepath"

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
			lines = appendListed(lines, segments)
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
		out[tp] = parseListed(fields[2:])
	}
	return out
}

// appendListed appends " base:size" for each segment, and a newline.
func appendListed(line []byte, segments []listedSegment) []byte {
	for _, s := range segments {
		line = fmt.Appendf(line, " %d:%d", s.base, s.size)
	}
	return append(line, '\n')
}

// parseListed parses the fields that appendListed has written, and skips invalid ones.
func parseListed(fields [][]byte) (segments []listedSegment) {
	for _, f := range fields {
		baseText, sizeText, _ := bytes.Cut(f, []byte{':'})
		if base, err := parseNumber(baseText, math.MaxInt64); err == nil {
			size, _ := parseNumber(sizeText, math.MaxInt64)
			segments = append(segments, listedSegment{record.Offset(base), size})
		}
	}
	return segments
}
