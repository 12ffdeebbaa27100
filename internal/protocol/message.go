package protocol

import "encoding/base64"

// Message is a request or a response.
type Message interface {
	Key() Key
	IsResponse() bool
	// Default sets every field to Kafka's default.
	Default()
	// Encode appends the body. It truncates strings to 32,767 bytes, and writes null as empty in versions that do
	// not allow null.
	Encode(e *Encoder, version int16)
	// Decode overwrites the message with the one read from d, reusing the memory of its slices and strings. It
	// returns ErrUnsupportedVersion for a version outside the schema, and otherwise d.Err().
	Decode(d *Decoder, version int16) error
}

// Record is the key or the value of a record of an internal topic, a record of the cluster's
// metadata, or other data with a schema.
type Record interface {
	// RecordType returns the number that identifies this record type.
	RecordType() int16
	// Versions returns the lowest and the highest version.
	Versions() (lo, hi int16)
	Encode(e *Encoder, version int16)
	// Decode fails like Message.Decode.
	Decode(d *Decoder, version int16) error
}

// UUID is Kafka's topic, directory and incarnation ID. The zero UUID means none.
type UUID [16]byte

// String returns URL-safe base64 without padding, as Kafka prints it.
func (u UUID) String() string { return base64.RawURLEncoding.EncodeToString(u[:]) }

// ParseUUID parses the format that String returns. Anything else returns a Malformed error.
func ParseUUID(s string) (UUID, error) {
	var u UUID
	if len(s) != base64.RawURLEncoding.EncodedLen(len(u)) {
		return UUID{}, Malformed("UUID must have 22 characters")
	}
	if _, err := base64.RawURLEncoding.Decode(u[:], []byte(s)); err != nil {
		return UUID{}, Malformed("UUID must be URL-safe base64")
	}
	return u, nil
}

// File is the subset of an open file that a Range uses.
type File interface {
	ReadAt(p []byte, off int64) (int, error)
	// Fd returns the descriptor for sendfile; ok is false when the file has none.
	Fd() (fd uintptr, ok bool)
}

// Pin keeps a range's bytes valid until Unpin, which is called once, after the range is sent or dropped.
type Pin interface{ Unpin() }

// DiskPin is a Pin for a file on a disk that may hang. A reader occupies one of the disk's slots, by sending to the
// channel, for the duration of the read. A hung disk therefore blocks at most that many threads and does not affect
// other disks.
type DiskPin interface {
	Pin
	Slots() chan struct{}
}

// Range is a piece of a response: Bytes, or Len bytes of File from Pos when File is set.
type Range struct {
	Bytes []byte
	File  File
	Pos   int64
	Len   int64
	Pin   Pin // nil if nothing is pinned
}

// Size returns the number of bytes in the range.
func (r *Range) Size() int64 {
	if r.File != nil {
		return r.Len
	}
	return int64(len(r.Bytes))
}

// Records is the record data of one partition in a response, never copied. Nil is encoded as empty
// and not as null, which librdkafka misreads.
type Records []Range

// Size returns the number of bytes in all ranges.
func (r Records) Size() int64 {
	var n int64
	for i := range r {
		n += r[i].Size()
	}
	return n
}

// Unpin releases the pins of the ranges after they are sent or dropped. It is idempotent.
func (r Records) Unpin() {
	for i := range r {
		if p := r[i].Pin; p != nil {
			r[i].Pin = nil
			p.Unpin()
		}
	}
}
