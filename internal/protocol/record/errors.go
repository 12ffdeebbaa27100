package record

import (
	"errors"
	"fmt"
)

// Kind classifies an Error. Each kind maps to the error code that Kafka returns to a producer.
type Kind uint8

const (
	// Corrupt means a checksum, length or header field is wrong (CORRUPT_MESSAGE).
	Corrupt Kind = iota + 1
	// Incomplete means the input ends within a batch. Only Next and PeekSize return it; Kafka truncates such bytes.
	Incomplete
	// UnsupportedFormat means message format 0 or 1 (UNSUPPORTED_FOR_MESSAGE_FORMAT). Only Next returns it.
	UnsupportedFormat
	// InvalidRecord means the batch is intact, but its records contradict the header or are not allowed
	// (INVALID_RECORD).
	InvalidRecord
	// InvalidTimestamp means a record's timestamp is outside the topic's bounds (INVALID_TIMESTAMP).
	InvalidTimestamp
	// UnsupportedCompression means the request version does not allow the codec (UNSUPPORTED_COMPRESSION_TYPE).
	UnsupportedCompression
	// Undecodable means decompression failed or the codec is unknown. It is a client error, but Kafka has no code
	// for it (UNKNOWN_SERVER_ERROR).
	Undecodable
	// TooLarge means the batch exceeds the topic's limit (MESSAGE_TOO_LARGE).
	TooLarge
)

var kindNames = [...]string{
	Corrupt:                "CORRUPT_MESSAGE",
	Incomplete:             "INVALID_RECORD",
	InvalidRecord:          "INVALID_RECORD",
	InvalidTimestamp:       "INVALID_TIMESTAMP",
	UnsupportedCompression: "UNSUPPORTED_COMPRESSION_TYPE",
	UnsupportedFormat:      "UNSUPPORTED_FOR_MESSAGE_FORMAT",
	Undecodable:            "UNKNOWN_SERVER_ERROR",
	TooLarge:               "MESSAGE_TOO_LARGE",
}

// String returns the name of the corresponding Kafka error code.
func (k Kind) String() string {
	if int(k) < len(kindNames) && kindNames[k] != "" {
		return kindNames[k]
	}
	return fmt.Sprintf("Kind(%d)", uint8(k))
}

// Error is the type of all errors returned by this package.
type Error struct {
	Kind    Kind
	Message string
	// Records lists up to maxRecordErrors individually rejected records, which Produce reports since version 8.
	Records []RecordError
	// Err is the underlying codec error, if any.
	Err error
}

// RecordError describes one rejected record.
type RecordError struct {
	Index   int32 // zero-based index in the batch
	Message string
}

func (e *Error) Error() string {
	if e.Err != nil {
		return e.Message + ": " + e.Err.Error()
	}
	return e.Message
}

// Unwrap returns the underlying error, or nil.
func (e *Error) Unwrap() error { return e.Err }

func errorf(k Kind, format string, args ...any) *Error {
	return &Error{Kind: k, Message: fmt.Sprintf(format, args...)}
}

// These errors are preallocated, because log scans hit some of them often.
var (
	errIncomplete  = &Error{Kind: Incomplete, Message: "incomplete record batch"}
	errBatchLength = &Error{
		Kind:    Corrupt,
		Message: "corrupt record batch: length is smaller than the header",
	}
	errChecksum    = &Error{Kind: Corrupt, Message: "corrupt record batch: CRC mismatch"}
	errNoBatch     = &Error{Kind: InvalidRecord, Message: "no complete record batch"}
	errManyBatches = &Error{Kind: InvalidRecord, Message: "more than one record batch"}
	errZstdVersion = &Error{
		Kind:    UnsupportedCompression,
		Message: "zstd requires Produce version 7 or later",
	}
)

func tooLarge(size, limit int) *Error {
	return errorf(TooLarge, "record batch too large: %d bytes, limit is %d", size, limit)
}

func magicError(m byte) *Error {
	if m < Magic {
		return errorf(UnsupportedFormat, "message format %d is not supported, only format %d is", m,
			Magic)
	}
	return errorf(Corrupt, "invalid magic %d in record batch", int8(m))
}

// asError extracts the *Error from err, for example one that an encoder passed on from its sink. It panics if there
// is none.
func asError(err error) *Error {
	var e *Error
	if errors.As(err, &e) {
		return e
	}
	panic("BUG: unexpected error type: " + err.Error())
}
