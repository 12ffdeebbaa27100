package main

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/travisjeffery/jocko/internal/tool/records"
	"github.com/travisjeffery/jocko/internal/tool/schemaregistry"
)

// maxDecodeWarnings is the number of decoding failures that are printed individually.
const maxDecodeWarnings = 10

// schemaFormatter decodes keys and values before it formats a record. Data that it cannot decode is left unchanged.
type schemaFormatter struct {
	decoder       *schemaregistry.Decoder
	next          records.Formatter
	stderr        io.Writer
	failures      int
	warnedUnknown bool
}

func (f *schemaFormatter) format(dst []byte, r *records.Record) ([]byte, error) {
	decoded := *r
	decoded.Key, decoded.KeySchema = f.decode(r, "key", r.Key)
	decoded.Value, decoded.ValueSchema = f.decode(r, "value", r.Value)
	return f.next(dst, &decoded)
}

func (f *schemaFormatter) decode(r *records.Record, part string, data []byte) ([]byte, records.SchemaResult) {
	// An interrupt must not turn the records in flight into failures. The decoder has its own timeout.
	v, err := f.decoder.Decode(context.Background(), data)
	switch {
	case err == nil:
		return v.JSON, records.SchemaResult{Format: v.Format, ID: v.SchemaID}
	case errors.Is(err, schemaregistry.ErrUnknownSchema):
		if !f.warnedUnknown {
			fmt.Fprintf(f.stderr, "warning: %s: %s: %s; such data is printed unchanged\n", r.Position(), part, errorText(err))
		}
		f.warnedUnknown = true
	case errors.Is(err, schemaregistry.ErrNotEncoded):
		return data, records.SchemaResult{}
	default:
		f.failures++
		if f.failures <= maxDecodeWarnings {
			fmt.Fprintf(f.stderr, "warning: %s: %s printed undecoded: %s\n", r.Position(), part, errorText(err))
		} else if f.failures == maxDecodeWarnings+1 {
			fmt.Fprintln(f.stderr, "warning: further decoding failures are only counted; --format json shows each one")
		}
	}
	return data, records.SchemaResult{Err: err}
}

// err returns an error if any key or value failed to decode.
func (f *schemaFormatter) err() error {
	if f.failures == 0 {
		return nil
	}
	return fmt.Errorf("keys and values that failed to decode and were printed unchanged: %d", f.failures)
}
