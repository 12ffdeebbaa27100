package main

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/travisjeffery/jocko/internal/tool/records"
	"github.com/travisjeffery/jocko/internal/tool/schemaregistry"
	"github.com/travisjeffery/jocko/internal/tool/serde"
)

// maxDecodeWarnings is the number of decoding failures that are printed individually.
const maxDecodeWarnings = 10

// decodingFormatter decodes keys and values before it formats a record. Data that it cannot decode is left unchanged.
type decodingFormatter struct {
	deserializer  serde.Deserializer
	next          records.Formatter
	stderr        io.Writer
	failures      int
	warnedUnknown bool
}

func (f *decodingFormatter) format(dst []byte, r *records.Record) ([]byte, error) {
	// An interrupt must not turn the records in flight into failures. The registry's client has its own timeout.
	decoded := f.deserializer.Decode(context.Background(), r)
	f.reportFailure(r, "key", decoded.KeyDecoding.Err)
	f.reportFailure(r, "value", decoded.ValueDecoding.Err)
	return f.next(dst, &decoded)
}

// reportFailure warns about and counts the error, if any, of decoding a record's key or value.
func (f *decodingFormatter) reportFailure(r *records.Record, part string, err error) {
	switch {
	case err == nil:
	case errors.Is(err, schemaregistry.ErrUnknownSchema):
		if !f.warnedUnknown {
			fmt.Fprintf(f.stderr, "warning: %s: %s: %s; such data is printed unchanged\n", r.Position(), part, errorText(err))
		}
		f.warnedUnknown = true
	default:
		f.failures++
		if f.failures <= maxDecodeWarnings {
			fmt.Fprintf(f.stderr, "warning: %s: %s printed undecoded: %s\n", r.Position(), part, errorText(err))
		} else if f.failures == maxDecodeWarnings+1 {
			fmt.Fprintln(f.stderr, "warning: further decoding failures are only counted; --format json shows each one")
		}
	}
}

// err returns an error if any key or value failed to decode.
func (f *decodingFormatter) err() error {
	if f.failures == 0 {
		return nil
	}
	return fmt.Errorf("keys and values that failed to decode and were printed unchanged: %d", f.failures)
}
