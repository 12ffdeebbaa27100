package commitlog

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"slices"

	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// A .snapshot file holds the state of all producers at the offset in its name, with big-endian integers:
//
//	 0 +----------------------+
//	   | version          (2) |  1
//	 2 +----------------------+
//	   | CRC-32C          (4) |  of everything that follows
//	 6 +----------------------+
//	   | entries          (4) |
//	10 +----------------------+   each entry:
//	   | producer id      (8) |
//	   | epoch            (2) |
//	   | last sequence    (4) |  -1: none
//	   | last offset      (8) |  -1: none
//	   | offset delta     (4) |  last offset of the batch minus its first
//	   | timestamp        (8) |  of the producer's last batch, ms
//	   | coordinator epoch(4) |  -1: none
//	   | txn first offset (8) |  of the open transaction, -1: none
//	   +----------------------+
//
// A producer has one entry per retained batch, oldest first, and only the last entry records its open transaction.
// Kafka writes only the last entry and uses the last one it reads, so after a restart it rejects a retry of an older
// batch as out of order.

const (
	snapshotVersion   = 1
	snapshotHeader    = 10
	snapshotEntrySize = 46
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

var errSnapshot = errors.New("corrupt producer snapshot")

// maxSnapshotSize returns an upper bound of the size of the state's snapshot, in constant time.
func (s *producerState) maxSnapshotSize() int64 {
	return snapshotHeader + int64(len(s.byID))*keptBatches*snapshotEntrySize
}

func (s *producerState) encodeSnapshot() []byte {
	ids := make([]record.ProducerID, 0, len(s.byID))
	entries := 0
	for id, p := range s.byID {
		ids = append(ids, id)
		entries += max(p.count, 1)
	}
	slices.Sort(ids)
	b := make([]byte, snapshotHeader, snapshotHeader+entries*snapshotEntrySize)
	binary.BigEndian.PutUint16(b, snapshotVersion)
	binary.BigEndian.PutUint32(b[6:], uint32(entries))
	for _, id := range ids {
		b = s.byID[id].appendSnapshot(b)
	}
	binary.BigEndian.PutUint32(b[2:], crc32.Checksum(b[6:], castagnoli))
	return b
}

func (p *producer) appendSnapshot(b []byte) []byte {
	for i := range max(p.count, 1) {
		batch := producerBatch{lastSequence: record.NoSequence, lastOffset: noOffset}
		txnStart := noOffset
		if i < p.count {
			batch = p.batches[i]
		}
		if i >= p.count-1 {
			txnStart = p.txnStart
		}
		b = binary.BigEndian.AppendUint64(b, uint64(p.id))
		b = binary.BigEndian.AppendUint16(b, uint16(p.epoch))
		b = binary.BigEndian.AppendUint32(b, uint32(batch.lastSequence))
		b = binary.BigEndian.AppendUint64(b, uint64(batch.lastOffset))
		b = binary.BigEndian.AppendUint32(b, uint32(batch.offsetDelta))
		b = binary.BigEndian.AppendUint64(b, uint64(p.lastTimestamp))
		b = binary.BigEndian.AppendUint32(b, uint32(p.coordinatorEpoch))
		b = binary.BigEndian.AppendUint64(b, uint64(txnStart))
	}
	return b
}

func decodeSnapshotEntry(b []byte) producer {
	p := newProducer(record.ProducerID(binary.BigEndian.Uint64(b)))
	p.epoch = record.ProducerEpoch(binary.BigEndian.Uint16(b[8:]))
	last := producerBatch{
		lastSequence: int32(binary.BigEndian.Uint32(b[10:])),
		lastOffset:   record.Offset(binary.BigEndian.Uint64(b[14:])),
		offsetDelta:  int32(binary.BigEndian.Uint32(b[22:])),
		timestamp:    int64(binary.BigEndian.Uint64(b[26:])),
	}
	p.lastTimestamp = last.timestamp
	if last.lastOffset >= 0 {
		p.batches[0] = last
		p.count = 1
	}
	p.coordinatorEpoch = int32(binary.BigEndian.Uint32(b[34:]))
	p.txnStart = record.Offset(binary.BigEndian.Uint64(b[38:]))
	return p
}

// decodeSnapshot returns a snapshot's entries in file order.
func decodeSnapshot(b []byte) ([]producer, error) {
	if len(b) < snapshotHeader || binary.BigEndian.Uint16(b) != snapshotVersion ||
		binary.BigEndian.Uint32(b[2:]) != crc32.Checksum(b[6:], castagnoli) {
		return nil, errSnapshot
	}
	n := binary.BigEndian.Uint32(b[6:])
	b = b[snapshotHeader:]
	if int64(n)*snapshotEntrySize != int64(len(b)) {
		return nil, errSnapshot
	}
	out := make([]producer, n)
	for i := range out {
		out[i] = decodeSnapshotEntry(b[i*snapshotEntrySize:])
		if p := &out[i]; p.id < 0 || p.txnStart < noOffset {
			return nil, errSnapshot
		}
	}
	return out, nil
}

// loadSnapshot replaces the state with a snapshot. It omits expired producers that have no open transaction.
func (s *producerState) loadSnapshot(b []byte, end record.Offset, expired int64) error {
	producers, err := decodeSnapshot(b)
	if err != nil {
		return err
	}
	s.reset(end)
	for i := range producers {
		p := &producers[i]
		if p.txnStart == noOffset && p.lastTimestamp < expired {
			continue
		}
		if s.byID == nil {
			s.byID = make(map[record.ProducerID]*producer, len(producers))
		}
		if older := s.byID[p.id]; older != nil && older.epoch == p.epoch && p.count > 0 {
			last := p.batches[0]
			p.batches, p.count = older.batches, older.count
			p.addBatch(last)
		}
		s.byID[p.id] = p
		if p.txnStart != noOffset {
			s.txns = append(s.txns, openTxn{p.id, p.txnStart, noOffset})
		}
	}
	slices.SortFunc(s.txns, func(a, b openTxn) int { return int(min(max(a.first-b.first, -1), 1)) })
	return nil
}
