package commitlog

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// TestReadStopsAtCorruption corrupts one of a segment's ten batches and reads them all. The earlier batches are
// served, and the corrupt one is rejected with its position.
func TestReadStopsAtCorruption(t *testing.T) {
	const size, corruptAt = 400, 6
	add := func(at, by int) func([]byte) {
		return func(b []byte) {
			binary.BigEndian.PutUint32(b[at:], binary.BigEndian.Uint32(b[at:])+uint32(by))
		}
	}
	for _, tt := range []struct {
		name    string
		corrupt func([]byte) // applied to the batch
	}{
		{"a record", func(b []byte) { b[len(b)-1] ^= 1 }},
		{"the magic", func(b []byte) { b[16] ^= 1 }},
		{"a longer length", add(8, 50)},
		{"a shorter length", add(8, -50)},
		{"a length beyond the file", add(8, 1<<20)},
		{"a later offset", add(4, 1000)},
		{"an earlier offset", add(4, -3)},
		{"zeros", func(b []byte) { clear(b) }},
	} {
		for _, from := range []record.Offset{0, 4, corruptAt} {
			t.Run(fmt.Sprintf("%s, from %d", tt.name, from), func(t *testing.T) {
				fs, opt := vfs.NewVolatile(), testOptions("/data")
				d := openDirs(t, fs, opt)
				l := createLog(t, d, "orders", opt.Config)
				var want [][]byte
				for i := range 10 {
					b := batch(1, size, int64(1_700_000_000_000+i))
					mustAppend(t, l, b)
					want = append(want, b)
				}
				mustAppend(t, l, batch(1, size, 1_700_000_001_000))
				if err := errors.Join(l.Roll(), d.Close()); err != nil {
					t.Fatal(err)
				}
				name := "/data/orders-0/00000000000000000000.log"
				b, err := vfs.ReadFile(fs, name)
				if err != nil {
					t.Fatal(err)
				}
				n := len(want[0])
				tt.corrupt(b[corruptAt*n : (corruptAt+1)*n])
				if err := vfs.WriteAtomic(fs, name, b); err != nil {
					t.Fatal(err)
				}

				l = openDirs(t, fs, opt).Get(TP{Topic: "orders", Partition: 0})
				if from < corruptAt {
					got, next, err := l.ReadBytes(nil, from, 1<<20, l.End(), true)
					if err != nil || next != corruptAt || !bytes.Equal(got, bytes.Join(want[from:corruptAt], nil)) {
						t.Fatalf("got %d bytes, next offset %d, error %v; want everything before the corrupt batch", len(got), next, err)
					}
					if l.Corruption() == nil {
						t.Error("log is not marked corrupt")
					}
				}
				for o := record.Offset(corruptAt); o < 10; o++ {
					got, _, err := l.ReadBytes(nil, o, 1<<20, l.End(), true)
					if err == nil && o > corruptAt && bytes.HasPrefix(got, want[o]) {
						continue // the index points at the corrupt batch
					}
					if !errors.Is(err, protocol.ErrCorruptMessage) ||
						!strings.Contains(err.Error(), fmt.Sprintf("at position %d", corruptAt*n)) ||
						strings.Count(err.Error(), "position") > 1 {
						t.Errorf("offset %d: %v, want position %d", o, err, corruptAt*n)
					}
				}
				if l.Corruption() == nil {
					t.Error("log is not marked corrupt")
				}
			})
		}
	}
}
