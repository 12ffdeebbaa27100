package broker

import (
	"errors"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

var codeOfKind = map[record.Kind]protocol.Error{
	record.Corrupt:                protocol.ErrCorruptMessage,
	record.Incomplete:             protocol.ErrCorruptMessage,
	record.InvalidRecord:          protocol.ErrInvalidRecord,
	record.InvalidTimestamp:       protocol.ErrInvalidTimestamp,
	record.UnsupportedCompression: protocol.ErrUnsupportedCompressionType,
	record.UnsupportedFormat:      protocol.ErrUnsupportedForMessageFormat,
	record.TooLarge:               protocol.ErrMessageTooLarge,
	// Kafka's error for data that fails to decompress.
	record.Undecodable: protocol.ErrUnknownServerError,
}

// code extends protocol.CodeOf with record validation errors. Any other error without a code is an internal error,
// which it returns as UNKNOWN_SERVER_ERROR. It logs the cause of that code, because the code's description refers to the log.
func (b *Broker) code(err error) int16 {
	if err == nil {
		return 0
	}
	var code protocol.Error
	if !errors.As(err, &code) {
		var invalid *record.Error
		if !errors.As(err, &invalid) {
			b.Logger.Error("request failed with unexpected error", "error", err)
			return int16(protocol.ErrUnknownServerError)
		}
		var isKnown bool
		if code, isKnown = codeOfKind[invalid.Kind]; !isKnown {
			panic("BUG: no error code for " + invalid.Kind.String())
		}
	}
	if code == protocol.ErrUnknownServerError {
		b.Logger.Warn("request failed with UNKNOWN_SERVER_ERROR", "error", err)
	}
	return int16(code)
}

// codeAndDetail is like code, but also returns err's message if it has one of its own.
func (b *Broker) codeAndDetail(err error) (int16, *string) {
	if text, ok := protocol.TextOf(err); ok {
		return b.code(err), &text
	}
	return b.code(err), nil
}
