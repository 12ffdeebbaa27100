package coordinator

import (
	"encoding/binary"
	"fmt"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// A Record is one record of an internal topic. It is encoded as:
//
//	key    type (2), body
//	value  version (2), body
//
// A Raw key and value have no such prefix.
type Record struct {
	Key     protocol.Record
	Value   protocol.Record // nil for a tombstone, which deletes the key
	Version int16           // of Value
}

// Raw is a key or a value in a topic whose format is not Kafka's; see Options.RawRecords. Replay must not retain it.
type Raw []byte

// RecordType implements protocol.Record. A Raw has no type.
func (Raw) RecordType() int16 { return -1 }

// Versions implements protocol.Record.
func (Raw) Versions() (lo, hi int16) { return 0, 0 }

// Encode implements protocol.Record.
func (r Raw) Encode(e *protocol.Encoder, _ int16) { _, _ = e.Write(r) } // never fails

// Decode implements protocol.Record. It always fails, because the state machine receives the bytes as they are.
func (Raw) Decode(*protocol.Decoder, int16) error { return errUnknownType }

// New returns a Record that uses the highest version of value.
func New(key, value protocol.Record) Record {
	_, version := value.Versions()
	return Record{Key: key, Value: value, Version: version}
}

// Tombstone returns a Record without a value.
func Tombstone(key protocol.Record) Record { return Record{Key: key} }

// encode resets e and returns the encoded key and value, which are valid until e is used again. value is nil for a
// tombstone.
func (r *Record) encode(e *protocol.Encoder) (key, value []byte) {
	if key, ok := r.Key.(Raw); ok {
		value, _ := r.Value.(Raw)
		return key, value
	}
	e.Reset()
	_, version := r.Key.Versions()
	e.Int16(r.Key.RecordType())
	r.Key.Encode(e, version)
	n := e.Size()
	if r.Value != nil {
		e.Int16(r.Version)
		r.Value.Encode(e, r.Version)
		value = e.Bytes()[n:]
	}
	return e.Bytes()[:n:n], value
}

// errUnknownType indicates a record type unknown to the state machine, written by a newer version.
var errUnknownType = fmt.Errorf("unknown record type")

// decode decodes a record into the values that recordFor returns for its type.
func decode(d *protocol.Decoder, recordFor func(keyType int16) (key, value protocol.Record), key,
	value []byte,
) (k, v protocol.Record, err error) {
	if len(key) < 2 {
		return nil, nil, fmt.Errorf("record key too short: %d bytes", len(key))
	}
	k, v = recordFor(int16(binary.BigEndian.Uint16(key)))
	if k == nil {
		return nil, nil, errUnknownType
	}
	d.Reset(key[2:])
	_, version := k.Versions()
	if err := k.Decode(d, version); err != nil {
		return nil, nil, fmt.Errorf("decode key of record type %d: %w", k.RecordType(), err)
	}
	if value == nil {
		return k, nil, nil
	}
	if len(value) < 2 {
		return nil, nil, fmt.Errorf("value of record type %d too short: %d bytes", k.RecordType(),
			len(value))
	}
	d.Reset(value[2:])
	if err := v.Decode(d, int16(binary.BigEndian.Uint16(value))); err != nil {
		return nil, nil, fmt.Errorf("decode value of record type %d: %w", k.RecordType(), err)
	}
	return k, v, nil
}

// Position is a record's log offset, and the transaction it belongs to.
type Position struct {
	Offset record.Offset
	// ProducerID identifies the record's transaction, or is -1. A transactional record takes effect when EndTxn
	// commits it.
	ProducerID    record.ProducerID
	ProducerEpoch record.ProducerEpoch
}

// A StateMachine is the state built from the records of one partition. Only its shard's goroutine accesses it.
type StateMachine interface {
	// RecordFor returns the key and value to decode a record of keyType into, or nil for an unknown type. It may
	// reuse them between calls, so Replay may retain their fields, including byte slices, but not the structs.
	RecordFor(keyType int16) (key, value protocol.Record)
	// Replay applies one record, during loading or after an operation. value is nil for a tombstone.
	Replay(at Position, key, value protocol.Record)
	// EndTxn commits or aborts a producer's transaction.
	EndTxn(at Position, commit bool)
	// Loaded is called once after the log has been replayed. It arms timers and restarts pending effects.
	Loaded()
	// Unloaded is called when the state machine is discarded or leadership moves. It removes its contribution to the
	// metrics.
	Unloaded()
}
