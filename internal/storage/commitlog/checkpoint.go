package commitlog

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"slices"
	"strconv"

	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/storage/commitlog/epochs"
)

// Checkpoint files are text files with one entry per line. They are replaced atomically:
//
//	0                     version
//	3                     number of lines that follow
//	orders 12 99          topic, partition, offset       (offset checkpoints)
//	topic 0 1234
//	#crc32c=1c291ca3 0 0  checksum; see checksumPrefix
//
//	0
//	1
//	3 1234                leader epoch, its first offset (leader-epoch-checkpoint)
//
// A file with invalid syntax, ordering or checksum is treated as missing, and its contents are rebuilt.

// Offset checkpoints of a log directory.
const (
	recoveryPointFile = "recovery-point-offset-checkpoint"
	highWatermarkFile = "replication-offset-checkpoint"
	logStartFile      = "log-start-offset-checkpoint"
	cleanerFile       = "cleaner-offset-checkpoint"
	// logStartCopyFile repeats logStartFile, which nothing else can rebuild: without it, deleted records would be served again.
	logStartCopyFile = "jocko-log-start-offsets"
)

// checksumPrefix starts the last entry of an offset checkpoint, which holds the CRC-32C of all preceding bytes. Kafka's
// format has no checksum, so the entry has the form of a partition that cannot exist. Kafka and older Jocko versions
// ignore it, and drop it when they write the file. Unlike a checksum in a second file, it therefore cannot be stale.
const checksumPrefix = "#crc32c="

var errCheckpoint = errors.New("corrupt checkpoint")

// tpOffset is one line of an offset checkpoint.
type tpOffset struct {
	tp     TP
	offset record.Offset
}

func encodeOffsets(lines []tpOffset) []byte {
	slices.SortFunc(lines, func(a, b tpOffset) int { return a.tp.Compare(b.tp) })
	b := fmt.Appendf(nil, "0\n%d\n", len(lines)+1)
	for _, l := range lines {
		b = append(b, l.tp.Topic...)
		b = append(b, ' ')
		b = strconv.AppendInt(b, int64(l.tp.Partition), 10)
		b = append(b, ' ')
		b = strconv.AppendInt(b, int64(l.offset), 10)
		b = append(b, '\n')
	}
	return append(b, encodeChecksumEntry(b)...)
}

func encodeChecksumEntry(preceding []byte) []byte {
	return fmt.Appendf(nil, "%s%08x 0 0\n", checksumPrefix, crc32.Checksum(preceding, castagnoli))
}

// verifyChecksumEntry reports whether an offset checkpoint has a checksum, and fails if that does not match.
func verifyChecksumEntry(b []byte) (found bool, err error) {
	i := bytes.Index(b, []byte(checksumPrefix))
	if i < 0 {
		return false, nil
	}
	if !bytes.Equal(b[i:], encodeChecksumEntry(b[:i])) {
		return true, fmt.Errorf("%w: checksum mismatch", errCheckpoint)
	}
	return true, nil
}

func decodeOffsets(b []byte) (map[TP]record.Offset, error) {
	hasChecksum, err := verifyChecksumEntry(b)
	if err != nil {
		return nil, err
	}
	lines, err := checkpointLines(b)
	if err != nil {
		return nil, err
	}
	if hasChecksum {
		lines = lines[:len(lines)-1]
	}
	out := make(map[TP]record.Offset, len(lines))
	var topic string // shared by consecutive lines
	for _, l := range lines {
		name, rest, _ := bytes.Cut(l, []byte{' '})
		partition, offset, _ := bytes.Cut(rest, []byte{' '})
		p, err := parseNumber(partition, math.MaxInt32)
		o, err2 := parseNumber(offset, math.MaxInt64)
		if len(name) == 0 || err != nil || err2 != nil {
			return nil, fmt.Errorf("%w: %q", errCheckpoint, l)
		}
		if topic != string(name) {
			if bytes.ContainsAny(name, "#=") { // no topic has these, so it is a corrupt checksum entry
				return nil, fmt.Errorf("%w: %q", errCheckpoint, l)
			}
			topic = string(name)
		}
		out[TP{Topic: topic, Partition: int32(p)}] = record.Offset(o)
	}
	return out, nil
}

func encodeEpochs(entries []epochs.Entry) []byte {
	b := fmt.Appendf(nil, "0\n%d\n", len(entries))
	for _, e := range entries {
		b = fmt.Appendf(b, "%d %d\n", e.Epoch, e.Start)
	}
	return b
}

func decodeEpochs(b []byte) ([]epochs.Entry, error) {
	lines, err := checkpointLines(b)
	if err != nil {
		return nil, err
	}
	out := make([]epochs.Entry, 0, len(lines))
	for _, l := range lines {
		epoch, offset, _ := bytes.Cut(l, []byte{' '})
		e, err := parseNumber(epoch, math.MaxInt32)
		o, err2 := parseNumber(offset, math.MaxInt64)
		if err != nil || err2 != nil {
			return nil, fmt.Errorf("%w: %q", errCheckpoint, l)
		}
		entry := epochs.Entry{Epoch: record.LeaderEpoch(e), Start: record.Offset(o)}
		if n := len(out); n > 0 && (entry.Epoch <= out[n-1].Epoch ||
			entry.Start <= out[n-1].Start) {
			return nil, fmt.Errorf("%w: %q is out of order", errCheckpoint, l)
		}
		out = append(out, entry)
	}
	return out, nil
}

// checkpointLines validates the version and entry count, and returns the entry lines.
func checkpointLines(b []byte) ([][]byte, error) {
	if len(b) == 0 || b[len(b)-1] != '\n' {
		return nil, fmt.Errorf("%w: last line is incomplete", errCheckpoint)
	}
	lines := bytes.Split(b[:len(b)-1], []byte{'\n'})
	if len(lines) < 2 || string(lines[0]) != "0" {
		return nil, fmt.Errorf("%w: missing or unsupported version", errCheckpoint)
	}
	n, err := parseNumber(lines[1], math.MaxInt32)
	if err != nil || n != int64(len(lines)-2) {
		return nil, fmt.Errorf("%w: expected %q entries, found %d", errCheckpoint, lines[1],
			len(lines)-2)
	}
	return lines[2:], nil
}

func parseNumber(b []byte, limit int64) (int64, error) {
	n, err := strconv.ParseInt(string(b), 10, 64)
	if err != nil || n < 0 || n > limit {
		return 0, errCheckpoint
	}
	return n, nil
}
