package replica

import (
	"encoding/binary"
	"io"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// A diskBatch is a batch parsed directly from a .log file, independently of the indexes, caches and commitlog code.
type diskBatch struct {
	base, last record.Offset
	segment    int // index of its segment file
	producer   int64
	txn        bool
	control    bool
	commit     bool // of a control batch
	records    []diskRecord
	bytes      []byte
}

type diskRecord struct {
	offset record.Offset
	key    string
	value  string // "-" for null
}

// readDiskBatches parses the .log files in a partition's directory.
func readDiskBatches(t testing.TB, fs vfs.FS, p *Partition) []diskBatch {
	t.Helper()
	dir := filepath.Join(p.Log().Dir(), p.Topic+"-"+strconv.Itoa(int(p.Index)))
	entries, err := fs.ReadDir(dir) // sorted by name, which is by offset
	if err != nil {
		t.Fatal(err)
	}
	var out []diskBatch
	segment := 0
	for _, e := range entries {
		if !strings.HasSuffix(e.Name, ".log") {
			continue
		}
		for b := contents(t, fs, filepath.Join(dir, e.Name)); len(b) > 0; {
			f, rest := parseDiskBatch(b)
			f.segment = segment
			out, b = append(out, f), rest
		}
		segment++
	}
	return out
}

func contents(t testing.TB, fs vfs.FS, name string) []byte {
	t.Helper()
	f, err := fs.Open(name)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		t.Fatal(err)
	}
	b := make([]byte, size)
	if _, err := f.ReadAt(b, 0); err != nil && err != io.EOF {
		t.Fatal(err)
	}
	return b
}

// parseDiskBatch parses the first batch of b, which must be uncompressed.
func parseDiskBatch(b []byte) (f diskBatch, rest []byte) {
	size := 12 + int(binary.BigEndian.Uint32(b[8:]))
	f.bytes, rest = b[:size:size], b[size:]
	f.base = record.Offset(binary.BigEndian.Uint64(b))
	f.last = f.base + record.Offset(binary.BigEndian.Uint32(b[23:]))
	attributes := binary.BigEndian.Uint16(b[21:])
	f.txn, f.control = attributes&0x10 != 0, attributes&0x20 != 0
	f.producer = int64(binary.BigEndian.Uint64(b[43:]))
	body := f.bytes[61:]
	for range binary.BigEndian.Uint32(b[57:]) {
		body = f.parseRecord(body)
	}
	return f, rest
}

func (f *diskBatch) parseRecord(b []byte) (rest []byte) {
	size, n := binary.Varint(b)
	b, rest = b[n:n+int(size)], b[n+int(size):]
	b = b[1:]               // attributes
	_, n = binary.Varint(b) // timestamp
	delta, m := binary.Varint(b[n:])
	key, b := parseField(b[n+m:])
	value, _ := parseField(b)
	if f.control {
		f.commit = key[3] == 1
		return rest
	}
	f.records = append(f.records, diskRecord{f.base + record.Offset(delta), key, value})
	return rest
}

func parseField(b []byte) (field string, rest []byte) {
	size, n := binary.Varint(b)
	if size < 0 {
		return "-", b[n:]
	}
	return string(b[n : n+int(size)]), b[n+int(size):]
}

// consume returns the records that a read_committed consumer sees, skipping the batches of aborted transactions.
func consume(batches []diskBatch, aborted []abortedAt) (out []diskRecord) {
	slices.SortFunc(aborted, func(a, b abortedAt) int { return int(a.first - b.first) })
	out, dropping := nil, make(map[int64]bool)
	for _, b := range batches {
		for len(aborted) > 0 && aborted[0].first <= b.last {
			dropping[aborted[0].producer] = true
			aborted = aborted[1:]
		}
		switch {
		case b.control && !b.commit:
			delete(dropping, b.producer)
		case !b.control && !(b.txn && dropping[b.producer]):
			out = append(out, b.records...)
		}
	}
	return out
}

type abortedAt struct {
	producer int64
	first    record.Offset
}
