package chaos

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/test/tier"
)

// Field offsets in a record batch header.
const (
	atLength    = 8
	atMagic     = 16
	atCRC       = 17
	atAttribute = 21
	atLastDelta = 23
	atProducer  = 43
	atSequence  = 53
	atCount     = 57
	headerSize  = 61
)

// withCRC recomputes a batch's checksum.
func withCRC(b []byte) []byte {
	binary.BigEndian.PutUint32(b[atCRC:], crc32.Checksum(b[atAttribute:],
		crc32.MakeTable(crc32.Castagnoli)))
	return b
}

func goodBatch(c record.Codec) []byte {
	b := record.NewBuilder(c, 0)
	for i := range 3 {
		b.Append(time.Now().UnixMilli(), []byte("key"), fmt.Appendf(nil, "value %d", i))
	}
	return clone(b.Build())
}

// corruptBatches lists ways to corrupt a valid batch, with the error code that Kafka returns.
var corruptBatches = []struct {
	name    string
	code    protocol.Error
	codec   record.Codec
	corrupt func(b []byte) []byte
}{
	{"wrong checksum", protocol.ErrCorruptMessage, 0, func(b []byte) []byte {
		b[atCRC]++
		return b
	}},
	{"a flipped bit in a value", protocol.ErrCorruptMessage, 0, func(b []byte) []byte {
		b[len(b)-2] ^= 1
		return b
	}},
	{"magic 3", protocol.ErrCorruptMessage, 0, func(b []byte) []byte { b[atMagic] = 3; return b }},
	{"magic 1", protocol.ErrInvalidRecord, 0, func(b []byte) []byte { b[atMagic] = 1; return b }},
	{"magic 0", protocol.ErrInvalidRecord, 0, func(b []byte) []byte { b[atMagic] = 0; return b }},
	{"length -1", protocol.ErrCorruptMessage, 0, func(b []byte) []byte {
		binary.BigEndian.PutUint32(b[atLength:], 1<<32-1)
		return b
	}},
	{"length 0", protocol.ErrCorruptMessage, 0, func(b []byte) []byte {
		binary.BigEndian.PutUint32(b[atLength:], 0)
		return b
	}},
	{"length below the header's", protocol.ErrCorruptMessage, 0, func(b []byte) []byte {
		binary.BigEndian.PutUint32(b[atLength:], 13)
		return b
	}},
	{"length beyond the bytes", protocol.ErrInvalidRecord, 0, func(b []byte) []byte {
		binary.BigEndian.PutUint32(b[atLength:], uint32(len(b))+100)
		return b
	}},
	{"truncated", protocol.ErrInvalidRecord, 0, func(b []byte) []byte { return b[:len(b)-1] }},
	{"header only", protocol.ErrInvalidRecord, 0, func(b []byte) []byte {
		return b[:headerSize]
	}},
	{"no records", protocol.ErrInvalidRecord, 0, func([]byte) []byte { return []byte{} }},
	{"two batches", protocol.ErrInvalidRecord, 0, func(b []byte) []byte { return append(b, b...) }},
	{"count too high", protocol.ErrInvalidRecord, 0, func(b []byte) []byte {
		b[atCount+3]++
		return withCRC(b)
	}},
	{"count too low", protocol.ErrInvalidRecord, 0, func(b []byte) []byte {
		b[atCount+3]--
		return withCRC(b)
	}},
	{"count 2^31-1", protocol.ErrInvalidRecord, 0, func(b []byte) []byte {
		binary.BigEndian.PutUint32(b[atCount:], 1<<31-1)
		binary.BigEndian.PutUint32(b[atLastDelta:], 1<<31-2)
		return withCRC(b)
	}},
	{"last offset delta too high", protocol.ErrInvalidRecord, 0, func(b []byte) []byte {
		b[atLastDelta+3]++
		return withCRC(b)
	}},
	{"control batch", protocol.ErrInvalidRecord, 0, func(b []byte) []byte {
		b[atAttribute+1] |= 1 << 5
		return withCRC(b)
	}},
	{
		"transactional without a transactional id", protocol.ErrTransactionalIdAuthorizationFailed,
		0, func(b []byte) []byte {
			b[atAttribute+1] |= 1 << 4
			return withCRC(b)
		},
	},
	{"base sequence without an end", protocol.ErrInvalidRecord, 0, func(b []byte) []byte {
		binary.BigEndian.PutUint64(b[atProducer:], 5)
		binary.BigEndian.PutUint32(b[atSequence:], 1<<32-1)
		return withCRC(b)
	}},
	{"invalid gzip", protocol.ErrUnknownServerError, record.Gzip, func(b []byte) []byte {
		copy(b[headerSize:], "nonsense")
		return withCRC(b)
	}},
	{"invalid zstd", protocol.ErrUnknownServerError, record.Zstd, func(b []byte) []byte {
		copy(b[headerSize:], "nonsense")
		return withCRC(b)
	}},
	{"invalid lz4", protocol.ErrUnknownServerError, record.LZ4, func(b []byte) []byte {
		copy(b[headerSize:], "nonsense")
		return withCRC(b)
	}},
	{"invalid snappy", protocol.ErrUnknownServerError, record.Snappy, func(b []byte) []byte {
		copy(b[headerSize:], "\xff\xff\xff\xffsense")
		return withCRC(b)
	}},
	{"wrong compressed record count", protocol.ErrInvalidRecord, record.Zstd, func(b []byte) []byte {
		b[atCount+3]++
		b[atLastDelta+3]++
		return withCRC(b)
	}},
}

// TestCorruptBatches checks that an invalid batch is rejected with the right code, nothing is appended, and the
// connection stays usable. Package record has the full matrix.
func TestCorruptBatches(t *testing.T) {
	b := MustStartBroker(t, vfs.NewVolatile(), nil)
	c := b.Client(t)
	Must(t, c.CreateTopic("t", 1, nil))
	for _, bad := range corruptBatches {
		for _, acks := range []int16{1, -1} {
			before, err := c.Offset(tp0, -1)
			Must(t, err)
			_, err = c.Produce(tp0, bad.corrupt(goodBatch(bad.codec)), acks)
			if kerr := protocol.Error(0); !errors.As(err, &kerr) || kerr != bad.code {
				t.Errorf("%s: %v, want %v", bad.name, err, bad.code.Name())
			}
			after, err := c.Offset(tp0, -1)
			if err != nil || after != before {
				t.Fatalf("%s: offset %d after %d, %v", bad.name, after, before, err)
			}
		}
	}
	if _, err := c.Produce(tp0, goodBatch(record.None), 1); err != nil {
		t.Errorf("producing a valid batch after the invalid ones: %v", err)
	}
	for range 3 { // acks=0 has no response, so the broker closes the connection
		c0 := b.Client(t)
		rq := protocol.ProduceRequest{
			Acks: 0, TimeoutMs: 1000,
			TopicData: []protocol.ProduceRequestTopicProduceData{{
				Name: "t", PartitionData: []protocol.ProduceRequestPartitionProduceData{{Records: corruptBatches[0].corrupt(goodBatch(0))}},
			}},
		}
		Must(t, c0.send(frame(&rq, produceVersion, 1)))
		if _, err := c0.receive(); err == nil {
			t.Error("got a response to an invalid batch with acks=0")
		}
		c0.Close()
	}
	c.Close()
	Must(t, b.Stop())
}

// TestDecompressionBombsAreRejected checks that highly compressed batches get an error code and use bounded memory,
// even when sent concurrently.
func TestDecompressionBombsAreRejected(t *testing.T) {
	tier.Integration(t)
	p := NewProcess(t, t.TempDir(), map[string]string{"message.max.bytes": "10485760"})
	p.Start()
	h := StartHealthyClient(t, p)
	c, err := Connect(TCP(p.Addr))
	Must(t, err)
	Must(t, c.CreateTopic("t", 1, nil))
	var bombs [][]byte
	for _, codec := range []record.Codec{record.Gzip, record.Snappy, record.LZ4, record.Zstd} {
		b := record.NewBuilder(codec, 0)
		b.Append(time.Now().UnixMilli(), nil, make([]byte, 200<<20))
		bombs = append(bombs, clone(b.Build()))
	}
	before := p.Memory()
	parallel := 60
	if testing.Short() {
		parallel = 16
	}
	var wg sync.WaitGroup
	var rejections atomic.Int64
	for i := range parallel {
		wg.Go(func() {
			c, err := Connect(TCP(p.Addr))
			if err != nil {
				t.Error(err)
				return
			}
			defer c.Close()
			bomb := bombs[i%len(bombs)]
			_, err = c.Produce(Partition{"t", 0}, bomb, -1)
			var kerr protocol.Error
			if !errors.As(err, &kerr) {
				t.Errorf("codec %d, %d bytes: %v", i%len(bombs), len(bomb), err)
				return
			}
			rejections.Add(1)
			if _, err := c.Offset(Partition{"t", 0}, -1); err != nil {
				t.Errorf("request after a decompression bomb: %v", err)
			}
		})
	}
	wg.Wait()
	grown := p.Memory() - before
	if high, err := c.Offset(Partition{"t", 0}, -1); err != nil || high != 0 {
		t.Errorf("log end offset after the decompression bombs: got %d, %v, want 0", high, err)
	}
	c.Close()
	latencies := h.Stop()
	if grown > 400<<20 {
		t.Errorf("memory grew by %d MiB, want at most 400", grown>>20)
	}
	t.Logf("%d bombs rejected; healthy client p99 %v; memory grew by %d MiB", rejections.Load(),
		percentile(latencies, 99), grown>>20)
}

// TestPanicClosesOnlyItsConnection injects a panic into the file system during a request.
func TestPanicClosesOnlyItsConnection(t *testing.T) {
	var armed atomic.Bool
	fs := vfs.NewFault(vfs.NewVolatile(), func(op vfs.Op) error {
		if op.Kind == vfs.OpWriteAt && strings.Contains(op.Path, "/t-0/") &&
			armed.CompareAndSwap(true, false) {
			panic("injected")
		}
		return nil
	})
	b := MustStartBroker(t, fs, nil)
	c, other := b.Client(t), b.Client(t)
	Must(t, c.CreateTopic("t", 2, nil))
	l := NewRecordHistory()
	s := l.NewStream(tp0, false)
	write := func(c *Client) error {
		r := l.Send(s, 1, 0)
		builder := record.NewBuilder(record.None, 0)
		builder.Append(time.Now().UnixMilli(), r.Key(), r.Value(50))
		offset, err := c.Produce(tp0, builder.Build(), -1)
		if err == nil {
			l.Acknowledge(tp0, r, 1, offset, 0)
		}
		return err
	}
	Must(t, write(c))
	armed.Store(true)
	kerr := protocol.Error(0)
	if err := write(c); err == nil || errors.As(err, &kerr) {
		t.Errorf("got a response to the request that panicked: %v", err)
	}
	c.Close()
	_, err := other.Produce(Partition{"t", 1}, goodBatch(0), -1)
	Must(t, err)
	if err := write(other); err != nil && !errors.As(err, &kerr) {
		t.Errorf("producing to the partition after the panic: %v", err)
	}
	v, err := other.ReadPartition(tp0)
	if err == nil {
		for _, p := range l.Check(tp0, v, Expectation{At: EndOfTime}) {
			t.Error(p)
		}
	} else if !errors.As(err, &kerr) {
		t.Error(err)
	}
	other.Close()
	Must(t, b.Stop())
}
