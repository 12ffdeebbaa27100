package raft

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	hraft "github.com/hashicorp/raft"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// A log entry holds the records of one proposal:
//
//	format u8 | proposer's term i64 | number of records, unsigned varint | records, as protocol.EncodeRecord writes them
const entryFormat = 1

func encodeEntry(term uint64, recs []metadata.Record) []byte {
	e := protocol.NewEncoder()
	e.Int8(entryFormat)
	e.Int64(int64(term))
	e.UVarint(uint32(len(recs)))
	for _, r := range recs {
		protocol.EncodeRecord(e, r)
	}
	return e.Bytes()
}

// ErrUnsupportedFormat is returned for data that has a valid checksum but cannot be decoded. Skipping it would lose
// metadata, so the node stops and leaves the directory unchanged.
var ErrUnsupportedFormat = errors.New("unsupported metadata log format")

func unsupportedFormat(what string, err error) error {
	writer := "a newer version of jocko"
	if errors.Is(err, protocol.ErrRetiredVersion) {
		writer = "a development build of jocko that is too old"
	}
	return fmt.Errorf("%s: %w: %w: it was written by %s; restart with that version (no data is lost)", what, err, ErrUnsupportedFormat, writer)
}

// decodeTerm returns the term in which an entry was proposed, and a decoder for decodeRecords.
func decodeTerm(l *hraft.Log) (term uint64, d *protocol.Decoder, err error) {
	d = protocol.NewDecoder(slices.Clip(l.Data))
	format := d.Int8()
	if d.Err() == nil && format != entryFormat {
		return 0, nil, unsupportedFormat(entryName(l), fmt.Errorf("format is %d, expected %d", format,
			entryFormat))
	}
	term = uint64(d.Int64())
	if d.Err() != nil {
		return 0, nil, unsupportedFormat(entryName(l), d.Err())
	}
	return term, d, nil
}

// decodeRecords returns all records of an entry, or none and an error.
func decodeRecords(l *hraft.Log, d *protocol.Decoder) ([]metadata.Record, error) {
	n := d.UVarint()
	if d.Err() == nil && int64(n) > int64(d.Remaining()) {
		return nil, unsupportedFormat(entryName(l), fmt.Errorf("%d records in %d bytes", n,
			d.Remaining()))
	}
	recs, err := recordsOf(d, n)
	if err != nil {
		return nil, unsupportedFormat(entryName(l), err)
	}
	return recs, nil
}

func entryName(l *hraft.Log) string { return fmt.Sprintf("entry %d", l.Index) }

// recordsOf decodes n records, which must consume the rest of d.
func recordsOf(d *protocol.Decoder, n uint32) (recs []metadata.Record, err error) {
	for range n {
		r, err := protocol.DecodeStoredRecord(d)
		if err != nil {
			return nil, err
		}
		recs = append(recs, r)
	}
	return recs, d.Finish()
}

// The receipts of an entry are stored in its Raft extensions, which versions without receipts ignore:
//
//	format u8 | for each receipt: request ID (16) | length of the response u32 | response
const receiptsFormat = 1

// encodeReceipts returns the extensions of an entry, which are nil if it has no receipts.
func encodeReceipts(receipts []metadata.Receipt) []byte {
	if len(receipts) == 0 {
		return nil
	}
	b := []byte{receiptsFormat}
	for _, r := range receipts {
		b = append(b, r.RequestID[:]...)
		b = binary.BigEndian.AppendUint32(b, uint32(len(r.Response)))
		b = append(b, r.Response...)
	}
	return b
}

// decodeReceipts returns the receipts in an entry's extensions, which they do not alias. It ignores what it cannot
// decode, because the metadata does not depend on receipts.
func decodeReceipts(b []byte) (receipts []metadata.Receipt) {
	const idBytes, headerBytes = len(protocol.UUID{}), len(protocol.UUID{}) + 4
	if len(b) == 0 || b[0] != receiptsFormat {
		return nil
	}
	for b = b[1:]; len(b) >= headerBytes; {
		id, length := protocol.UUID(b[:idBytes]), binary.BigEndian.Uint32(b[idBytes:])
		b = b[headerBytes:]
		if uint64(length) > uint64(len(b)) {
			break
		}
		receipts = append(receipts, metadata.Receipt{RequestID: id, Response: slices.Clone(b[:length])})
		b = b[length:]
	}
	return receipts
}
