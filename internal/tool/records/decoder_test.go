package records

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/protocol/record"
)

func randomRecords(rnd *rand.Rand, n int) []kgo.Record {
	bytesOrNull := func(maxLen int) []byte {
		if rnd.IntN(5) == 0 {
			return nil
		}
		b := make([]byte, rnd.IntN(maxLen))
		for i := range b {
			b[i] = byte(rnd.IntN(4))
		}
		return b
	}
	list := make([]kgo.Record, n)
	for i := range list {
		r := &list[i]
		r.Key = bytesOrNull(20)
		r.Value = bytesOrNull(300)
		r.Timestamp = time.UnixMilli(1_700_000_000_000 + rnd.Int64N(2000))
		for j := range rnd.IntN(3) {
			r.Headers = append(r.Headers, kgo.RecordHeader{Key: fmt.Sprint("h", j), Value: bytesOrNull(100)})
		}
	}
	return list
}

func buildBatch(codec record.Codec, list ...kgo.Record) record.Batch {
	b := record.NewBuilder(codec, 0)
	for _, r := range list {
		var headers []record.Header
		for _, h := range r.Headers {
			headers = append(headers, record.Header{Key: []byte(h.Key), Value: h.Value})
		}
		b.Append(r.Timestamp.UnixMilli(), r.Key, r.Value, headers...)
	}
	return b.Build()
}

func sameBytes(a, b []byte) bool { return (a == nil) == (b == nil) && bytes.Equal(a, b) }

func sameHeaders(a, b []kgo.RecordHeader) bool {
	if len(a) != len(b) {
		return false
	}
	for i := range a {
		if a[i].Key != b[i].Key || !sameBytes(a[i].Value, b[i].Value) {
			return false
		}
	}
	return true
}

// checkRecord checks that got has the contents of want.
func checkRecord(t *testing.T, got *Record, want kgo.Record) {
	t.Helper()
	var headers []kgo.RecordHeader
	err := got.EachHeader(func(key, value []byte) {
		headers = append(headers, kgo.RecordHeader{Key: string(key), Value: value})
	})
	if err != nil || got.timestamp != want.Timestamp.UnixMilli() || !sameBytes(got.Key, want.Key) ||
		!sameBytes(got.Value, want.Value) || !sameHeaders(headers, want.Headers) {
		t.Fatalf("got %+v, %v; want %+v", got, err, want)
	}
}

func TestDecodeEveryCodec(t *testing.T) {
	for codec := record.None; codec <= record.Zstd; codec++ {
		for seed := range uint64(30) {
			rnd := rand.New(rand.NewPCG(seed, 1))
			list := randomRecords(rnd, 1+rnd.IntN(200))
			d := decoder{decompressor: kgo.DefaultDecompressor()}
			var count int64
			err := d.decode(batches{end: -1, records: buildBatch(codec, list...)}, func(r *Record) error {
				if r.Offset != count {
					t.Fatalf("%v: got offset %d, want %d", codec, r.Offset, count)
				}
				checkRecord(t, r, list[count])
				count++
				return nil
			})
			if err != nil || count != int64(len(list)) {
				t.Fatalf("%v: %d records, %v; want %d", codec, count, err, len(list))
			}
		}
	}
}

// TestEncodedSize compares the size that the producer checks against the limit with that of a real batch.
func TestEncodedSize(t *testing.T) {
	for _, r := range randomRecords(rand.New(rand.NewPCG(1, 2)), 1000) {
		if got, want := record.HeaderSize+encodedSize(&r), len(buildBatch(record.None, r)); got != want {
			t.Fatalf("%+v: got %d bytes, want %d", r, got, want)
		}
	}
}
