package record

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/s2"
	"github.com/pierrec/lz4/v4"
	"github.com/twmb/franz-go/pkg/kgo"
)

// clientEncoding describes how a client compresses records.
type clientEncoding struct {
	client string
	codec  Codec
	pack   func(plain []byte) []byte
}

// clients lists the encodings that a broker receives. Java and Python write snappy in blocks; franz-go and
// librdkafka write one block. Java, librdkafka and Python use 64 KiB LZ4 blocks; franz-go declares 4 MiB.
var clients = []clientEncoding{
	{"franz-go", Gzip, kgoPack(kgo.GzipCompression())},
	{"java", Gzip, func(p []byte) []byte { return compressPayload(Gzip, p) }},
	{"franz-go", Snappy, kgoPack(kgo.SnappyCompression())},
	{"java", Snappy, func(p []byte) []byte { return compressPayload(Snappy, p) }},
	{"franz-go", LZ4, kgoPack(kgo.Lz4Compression())},
	{"4 MiB blocks", LZ4, lz4Pack(lz4.BlockSizeOption(lz4.Block4Mb), lz4.ChecksumOption(true),
		lz4.BlockChecksumOption(true))},
	{"1 MiB blocks", LZ4, lz4Pack(lz4.BlockSizeOption(lz4.Block1Mb), lz4.ChecksumOption(false))},
	{"java", LZ4, func(p []byte) []byte { return compressPayload(LZ4, p) }},
	{"franz-go", Zstd, kgoPack(kgo.ZstdCompression())},
	{"java", Zstd, func(p []byte) []byte { return compressPayload(Zstd, p) }},
}

func kgoPack(c kgo.CompressionCodec) func([]byte) []byte {
	return func(p []byte) []byte {
		comp, err := kgo.DefaultCompressor(c)
		if err != nil {
			panic(err)
		}
		var out bytes.Buffer
		packed, _ := comp.Compress(&out, p)
		return bytes.Clone(packed)
	}
}

func lz4Pack(opts ...lz4.Option) func([]byte) []byte {
	return func(p []byte) []byte {
		var out bytes.Buffer
		w := lz4.NewWriter(&out)
		if err := w.Apply(opts...); err != nil {
			panic(err)
		}
		if _, err := w.Write(p); err != nil {
			panic(err)
		}
		if err := w.Close(); err != nil {
			panic(err)
		}
		return out.Bytes()
	}
}

// batch returns a batch of about size bytes of text in this encoding.
func (a clientEncoding) batch(size int) Batch {
	plain := textBatch(None, max(1, size/1100), 1024)
	b := append(bytes.Clone(plain[:HeaderSize]), a.pack(plain.Payload())...)
	h := Batch(b)
	h.put16(posAttributes, int16(a.codec))
	h.put32(posLength, int32(len(b)-LengthOverhead))
	h.seal()
	return h
}

// testdata/clients holds one batch of 200 records per client and codec, taken from a broker's log: franz-go 1.22.2,
// librdkafka 2.15.0, kafka-python 3.0.12 and the Java client 4.3.1.
func clientBatches(t *testing.T) map[string]Batch {
	names, err := filepath.Glob("testdata/clients/*")
	if err != nil || len(names) != 16 {
		t.Fatal(names, err)
	}
	batches := make(map[string]Batch)
	for _, name := range names {
		b, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		batches[filepath.Base(name)] = Batch(b)
	}
	return batches
}

// clientValue is the value of record i in every batch of testdata/clients.
func clientValue(i int) string {
	line := fmt.Sprintf("%d the quick brown fox jumps over the lazy dog and then does so again, at %d ms, for user-%d", i, i*7919%100003, i*31%997)
	return strings.Repeat(line, 4)
}

func TestReadsClientBatches(t *testing.T) {
	for name, b := range clientBatches(t) {
		t.Run(name, func(t *testing.T) {
			if got := b.Codec().String(); got != strings.TrimPrefix(filepath.Ext(name), ".") {
				t.Fatal("unexpected codec", got)
			}
			rules := testRules()
			rules.Now = time.UnixMilli(b.MaxTimestamp())
			if _, err := Validate(b, rules); err != nil {
				t.Fatal(err)
			}
			r := Read(b, Limits{})
			defer r.Close()
			n := 0
			for ; r.Next(); n++ {
				if string(r.Record().Value) != clientValue(n) {
					t.Fatalf("record %d is %q", n, r.Record().Value)
				}
			}
			if r.Err() != nil || n != 200 {
				t.Fatal(n, r.Err())
			}
		})
	}
}

// allocated returns the average objects and bytes allocated over n runs of f, with warm pools.
func allocated(n int, f func()) (objects, size float64) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // GC empties pools
	// A pooled gzip decoder needs two runs to warm up. When the decoder enlarges its list of Huffman tables in the middle of
	// a batch, it drops the tables of the earlier blocks, and allocates them once more in the next run.
	f()
	f()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for range n {
		f()
	}
	runtime.ReadMemStats(&after)
	return float64(after.Mallocs-before.Mallocs) / float64(n),
		float64(after.TotalAlloc-before.TotalAlloc) / float64(n)
}

// TestValidateAllocatesNothing checks that validating compressed batches uses only pooled memory, regardless of
// declared sizes.
func TestValidateAllocatesNothing(t *testing.T) {
	if raceEnabled {
		t.Skip("sync.Pool drops items under the race detector")
	}
	check := func(name string, b Batch, now time.Time) {
		rules := testRules()
		rules.Now = now
		objects, size := allocated(20, func() {
			if _, err := Validate(b, rules); err != nil {
				t.Fatal(name, err)
			}
		})
		if objects >= 0.5 || size >= 64 {
			t.Errorf("%s: got %.1f allocations and %.0f bytes, want fewer than 0.5 and 64", name, objects, size)
		}
	}
	for name, b := range clientBatches(t) {
		check(name, b, time.UnixMilli(b.MaxTimestamp()))
	}
	for _, a := range clients {
		for _, size := range []int{1 << 10, 128 << 10, 1 << 20, 3 << 20} {
			check(fmt.Sprintf("%s/%s/%d", a.codec, a.client, size), a.batch(size), rulesTime)
		}
	}
}

var rulesTime = testRules().Now

// TestAllocationIgnoresDeclaredSize checks that allocation follows the actual decompressed size, not the declared
// one.
// It covers CVE-2023-34455 and CVE-2023-43642.
func TestAllocationIgnoresDeclaredSize(t *testing.T) {
	const declared = 20 << 20
	literal := []byte{62 << 2, 0xff, 0xff, 0x0f} // declares 1 MiB but has no data
	for _, c := range []struct {
		name     string
		b        Batch
		maxBytes float64
	}{
		{
			"lz4, 4 MiB declared, 4 KiB sent",
			clientEncoding{"", LZ4, lz4Pack(lz4.BlockSizeOption(lz4.Block4Mb))}.batch(4 << 10), 64 << 10,
		},
		{
			"lz4, 4 MiB declared, 256 KiB sent",
			clientEncoding{"", LZ4, lz4Pack(lz4.BlockSizeOption(lz4.Block4Mb))}.batch(256 << 10), 384 << 10,
		},
		{
			"snappy, 20 MiB declared, 1 MiB sent",
			raw(testNow, Snappy, append(binary.AppendUvarint(nil, declared),
				make([]byte, 1<<20)...)), 64 << 10,
		},
		{
			"snappy, missing literal",
			raw(testNow, Snappy, append(binary.AppendUvarint(nil, 1<<20), literal...)), 64 << 10,
		},
	} {
		rules := testRules()
		_, size := allocated(1, func() {
			emptyPools()
			_, _ = Validate(c.b, rules)
		})
		if size > c.maxBytes+4<<10 {
			t.Errorf("%s: %.0f bytes were allocated, want at most %.0f", c.name, size, c.maxBytes)
		}
	}
}

// emptyPools makes the next batch allocate all it needs.
func emptyPools() {
	runtime.GC()
	runtime.GC()
}

// TestPoolsDropLargeBuffers checks that a decompression bomb leaves no large window in the pool.
func TestPoolsDropLargeBuffers(t *testing.T) {
	if raceEnabled {
		t.Skip("sync.Pool drops items under the race detector")
	}
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	big := textBatch(None, 7<<10, 1024)
	payload := s2.EncodeSnappy(nil, big.Payload())
	b := append(bytes.Clone(big[:HeaderSize]), payload...)
	Batch(b).put16(posAttributes, int16(Snappy))
	Batch(b).put32(posLength, int32(len(b)-LengthOverhead))
	Batch(b).seal()
	for range 10 {
		if _, err := Validate(b, testRules()); err != nil {
			t.Fatal(err)
		}
	}
	for range 10 {
		if s := newStream(); len(s.buf) > maxPooledWindow {
			t.Fatalf("oversized window of %d bytes was pooled", len(s.buf))
		}
	}
}

// FuzzLZ4 compares our frame parser and lz4Size with pierrec/lz4.
func FuzzLZ4(f *testing.F) {
	text := textBatch(None, 300, 300).Payload()
	for _, a := range clients {
		if a.codec == LZ4 {
			f.Add(a.pack(text))
			f.Add(a.pack(text[:100]))
		}
	}
	for _, c := range lz4Cases(testNow) {
		f.Add(bytes.Clone(Batch(c.buf).Payload()))
	}
	for _, block := range [][]byte{{0x10, 'a', 1, 0, 0}, {
		0x1f, 'a', 1, 0, 255, 255, 3, 0x50, 1, 2,
		3, 4, 5,
	}, {0xf0, 255, 1}} {
		f.Add(block)
	}
	f.Fuzz(func(t *testing.T, in []byte) {
		block := make([]byte, 64<<10)
		if n, err := lz4.UncompressBlock(in, block); err == nil && n > 0 && lz4Size(in) != n {
			t.Fatalf("block decompresses to %d bytes, but lz4Size returns %d", n, lz4Size(in))
		}
		ours, err := decodeAll(LZ4, in)
		theirs, oracle := io.ReadAll(lz4.NewReader(bytes.NewReader(in)))
		switch {
		case err == nil && (oracle != nil || !bytes.Equal(ours, theirs)):
			t.Fatalf("output differs from pierrec/lz4: got %d bytes, want %d (reference error %v)", len(ours), len(theirs), oracle)
		case err != nil && oracle == nil && !rejectedByDesign(in, err):
			t.Fatalf("rejected input that pierrec accepts: %v", err)
		}
	})
}

// rejectedByDesign reports whether a valid frame is rejected because Kafka rejects it too: legacy frames, dependent
// blocks, dictionaries, multiple frames and empty input.
func rejectedByDesign(in []byte, err error) bool {
	return len(in) < 7 || errors.Is(err, errLZ4Header) || errors.Is(err, errLZ4Trailing) ||
		errors.Is(err, errLZ4Size)
}

// FuzzSnappySize compares snappySize with the s2 decoder.
func FuzzSnappySize(f *testing.F) {
	f.Add(s2.EncodeSnappy(nil, textBatch(None, 300, 300).Payload()))
	f.Add(s2.EncodeSnappy(nil, make([]byte, 100<<10)))
	f.Add(s2.Encode(nil, textBatch(None, 300, 300).Payload()))
	for _, c := range snappyCases(testNow) {
		f.Add(bytes.Clone(Batch(c.buf).Payload()))
	}
	f.Fuzz(func(t *testing.T, in []byte) {
		if n, err := s2.DecodedLen(in); err != nil || n > 1<<20 {
			return
		}
		out, err := s2.Decode(nil, in)
		if size := snappySize(in); err == nil && size >= 0 && size != len(out) {
			t.Fatalf("block decompresses to %d bytes, but snappySize returns %d", len(out), size)
		}
	})
}

func decodeAll(c Codec, payload []byte) ([]byte, error) {
	s := newStream()
	defer s.release()
	if err := s.open(raw(testNow, c, payload), Limits{
		MaxBytes: 16 << 20,
		MaxRatio: 1 << 20,
	}); err != nil {
		return nil, err
	}
	var all []byte
	for !s.atEOF() {
		if err := s.fill(); err != nil {
			return nil, err
		}
		all = append(all, s.unread()...)
		s.r = s.w
	}
	return all, nil
}

// BenchmarkValidateSent counts decompressed bytes.
func BenchmarkValidateSent(bm *testing.B) {
	for _, a := range clients {
		for _, size := range []int{1 << 10, 16 << 10, 128 << 10, 1 << 20} {
			b := a.batch(size)
			plain := len(textBatch(None, max(1, size/1100), 1024))
			bm.Run(fmt.Sprintf("%s/%s/%d", a.codec, a.client, size), func(bm *testing.B) {
				rules := testRules()
				bm.SetBytes(int64(plain))
				bm.ReportAllocs()
				for bm.Loop() {
					if _, err := Validate(b, rules); err != nil {
						bm.Fatal(err)
					}
				}
			})
		}
	}
}
