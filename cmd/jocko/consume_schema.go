package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/travisjeffery/jocko/internal/tool/client"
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
	isMember      bool // of a group or a share group, which would never deliver an undecoded record again
	failures      int
	warnedUnknown bool
}

func (f *decodingFormatter) format(dst []byte, r *records.Record) ([]byte, error) {
	if !f.deserializer.MayDecode(r) { // Decode would copy the record to the heap
		return f.next(dst, r)
	}
	// An interrupt must not turn the records in flight into failures. The registry's client has its own timeout.
	decoded := f.deserializer.Decode(context.Background(), r)
	if err := errors.Join(decoded.KeyDecoding.Err, decoded.ValueDecoding.Err); f.isMember && errors.Is(err, schemaregistry.ErrUnavailable) {
		return dst, fmt.Errorf("offset %d stays unread, because it cannot be decoded now (--raw needs no registry): %w", r.Offset, err)
	}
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

// lazyConnection connects at its first use, because most topics need no schema.
type lazyConnection struct {
	conn *connection
	mu   sync.Mutex
	adm  client.Client // zero until it has connected
}

// connector returns the argument of schemaregistry.ForConnector. ctx provides only its values, so that the records in flight
// are still decoded after an interrupt.
func (l *lazyConnection) connector(ctx context.Context) func(context.Context) (client.Client, func(), error) {
	return func(context.Context) (client.Client, func(), error) {
		adm, err := l.open(context.WithoutCancel(ctx))
		return adm, func() {}, err
	}
}

// open returns the client, and connects it unless an earlier call has done so.
func (l *lazyConnection) open(ctx context.Context) (client.Client, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.adm.Wire == nil {
		wire, err := l.conn.open(ctx)
		if err != nil {
			return client.Client{}, err
		}
		l.adm = client.Wrap(wire)
	}
	return l.adm, nil
}

func (l *lazyConnection) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.adm.Wire != nil {
		l.adm.Close()
	}
}
