package records

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/record"
)

// batch is a v2 record batch for one partition, either being filled or in flight. Records are encoded directly into
// the send buffer, so each costs one copy and no allocation. Client libraries that keep an object and a promise per
// record are several times slower on short lines.
type batch struct {
	partition int32
	buf       []byte // record.HeaderSize bytes for the header, then records
	count     int32
	baseTime  int64
	maxTime   int64
	sequence  int32
	codec     int16         // of buf; set by seal
	sealed    chan struct{} // closed when buf is ready to send
	bytes     int64         // input bytes, for the totals
}

// maxBatchRecords keeps offset deltas well within 32 bits.
const maxBatchRecords = 1 << 24

// size returns the encoded size of m without its length prefix (body) and with it (total).
func (b *batch) size(m *Message) (body, total int) {
	body = 1 + record.VarintSize(b.timeDelta(m)) + record.VarintSize(
		int64(b.count),
	) + bytesSize(m.key, m.key == nil) + bytesSize(
		m.value,
		m.value == nil,
	) +
		record.VarintSize(int64(len(m.headers)))
	for _, h := range m.headers {
		body += bytesSize([]byte(h.key), false) + bytesSize(h.value, h.value == nil)
	}
	return body, body + record.VarintSize(int64(body))
}

func (b *batch) timeDelta(m *Message) int64 {
	if b.count == 0 {
		return 0
	}
	return m.timestamp - b.baseTime
}

// add appends a record. body is the body size returned by size.
func (b *batch) add(m *Message, body int) {
	delta := b.timeDelta(m)
	if b.count == 0 {
		b.baseTime, b.maxTime = m.timestamp, m.timestamp
	}
	b.maxTime = max(b.maxTime, m.timestamp)
	buf := record.AppendVarint(b.buf, int64(body))
	buf = append(buf, 0) // attributes
	buf = record.AppendVarint(buf, delta)
	buf = record.AppendVarint(buf, int64(b.count))
	buf = appendBytes(buf, m.key, m.key == nil)
	buf = appendBytes(buf, m.value, m.value == nil)
	buf = record.AppendVarint(buf, int64(len(m.headers)))
	for _, h := range m.headers {
		buf = appendBytes(buf, []byte(h.key), false)
		buf = appendBytes(buf, h.value, h.value == nil)
	}
	b.buf = buf
	b.count++
}

// Positions of the batch header fields that a producer sets. record.Batch decodes them.
const (
	posLength        = 8
	posMagic         = 16
	posCRC           = 17
	posAttributes    = 21
	posLastDelta     = 23
	posBaseTimestamp = 27
	posMaxTimestamp  = 35
	posProducerID    = 43
	posProducerEpoch = 51
	posSequence      = 53
	posCount         = 57
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// ProducerIdentity is the producer ID and epoch of an idempotent producer. The ID is -1 if there is none.
type ProducerIdentity struct {
	id    int64
	epoch int16
}

// seal compresses the records, unless that makes the batch longer than limit, and writes the
// header.
func (b *batch) seal(compressor kgo.Compressor, scratch *bytes.Buffer, limit int,
	producer ProducerIdentity,
) {
	b.codec = 0
	if compressor != nil {
		scratch.Reset()
		if compressed, codec := compressor.Compress(scratch, b.buf[record.HeaderSize:]); codec > 0 &&
			record.HeaderSize+len(compressed) <= limit {
			b.codec = int16(codec)
			b.buf = append(b.buf[:record.HeaderSize], compressed...)
		}
	}
	h := b.buf
	clear(h[:record.HeaderSize])
	binary.BigEndian.PutUint32(h[posLength:], uint32(len(h)-posLength-4))
	binary.BigEndian.PutUint32(h[12:], 1<<32-1) // partition leader epoch, set by the broker
	h[posMagic] = 2
	binary.BigEndian.PutUint16(h[posAttributes:], uint16(b.codec))
	binary.BigEndian.PutUint32(h[posLastDelta:], uint32(b.count-1))
	binary.BigEndian.PutUint64(h[posBaseTimestamp:], uint64(b.baseTime))
	binary.BigEndian.PutUint64(h[posMaxTimestamp:], uint64(b.maxTime))
	binary.BigEndian.PutUint64(h[posProducerID:], uint64(producer.id))
	binary.BigEndian.PutUint16(h[posProducerEpoch:], uint16(producer.epoch))
	binary.BigEndian.PutUint32(h[posSequence:], uint32(b.sequence))
	binary.BigEndian.PutUint32(h[posCount:], uint32(b.count))
	binary.BigEndian.PutUint32(h[posCRC:], crc32.Checksum(h[posAttributes:], castagnoli))
}

func bytesSize(b []byte, null bool) int {
	if null {
		return 1
	}
	return record.VarintSize(int64(len(b))) + len(b)
}

func appendBytes(dst, b []byte, null bool) []byte {
	if null {
		return append(dst, 1) // the varint of -1
	}
	return append(record.AppendVarint(dst, int64(len(b))), b...)
}

// NewCompressor returns the compressor for a codec name, or nil for "none". Level 0 selects the codec's default.
func NewCompressor(name string, level int) (kgo.Compressor, error) {
	codecs := map[string]kgo.CompressionCodec{
		"gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(),
		"lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
	}
	if name == "none" {
		return nil, nil
	}
	codec, ok := codecs[name]
	if !ok {
		return nil, fmt.Errorf("unknown codec %q: want none, gzip, snappy, lz4 or zstd", name)
	}
	if level != 0 {
		codec = codec.WithLevel(level)
	}
	return kgo.DefaultCompressor(codec)
}
