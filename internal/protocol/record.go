package protocol

import (
	"fmt"
	"strings"
)

// EncodeRecord appends a record of the cluster's metadata, at its highest version. The first two
// numbers are unsigned varints:
//
//	+------+---------+-----------------+
//	| type | version | body            |
//	+------+---------+-----------------+
//
// Records have no length prefix: the schema determines where a body ends.
func EncodeRecord(e *Encoder, r Record) {
	_, version := r.Versions()
	e.UVarint(uint32(r.RecordType()))
	e.UVarint(uint32(version))
	r.Encode(e, version)
}

// DecodeRecord decodes the output of EncodeRecord. It never ignores part of a record, because that part would be lost:
// an unknown type, version or tagged field returns ErrUnsupportedVersion. Errors include the type and version. Byte
// fields of the record alias the input. It returns a Malformed error for truncated or invalid input.
func DecodeRecord(d *Decoder) (Record, error) {
	typ, version := d.UVarint(), d.UVarint()
	if err := d.Err(); err != nil {
		return nil, err
	}
	var r Record
	if typ <= maxRecordType && version <= maxRecordType {
		r = NewMetadataRecord(int16(typ))
	}
	if r == nil {
		d.fail(ErrUnsupportedVersion)
		return nil, fmt.Errorf("metadata record of type %d, version %d: %w", typ, version,
			ErrUnsupportedVersion)
	}
	if err := DecodeStrict(d, r, int16(version)); err != nil {
		return nil, fmt.Errorf("metadata record of type %d (%s), version %d: %w", typ,
			recordName(r), version, err)
	}
	return r, nil
}

// DecodeStrict decodes a record's body. It fails like r.Decode, and also returns ErrUnsupportedVersion for an unknown
// tagged field.
func DecodeStrict(d *Decoder, r interface{ Decode(*Decoder, int16) error }, version int16) error {
	d.strict = true
	err := r.Decode(d, version)
	d.strict = false
	return err
}

const maxRecordType = 1<<15 - 1

func recordName(r Record) string {
	name := fmt.Sprintf("%T", r)
	return name[strings.LastIndexByte(name, '.')+1:]
}
