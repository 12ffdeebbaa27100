// Package schemaregistry is a client of Confluent's REST API, for a cluster's own registry or an external one. It manages
// subjects, and converts records between Confluent's wire format and JSON.
//
// The wire format is a zero byte, a big-endian 32-bit schema ID, for Protobuf a list of message indexes, and the
// payload. Schemas come only from the registry: an import or $ref is never resolved from a file or a URL.
package schemaregistry

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strconv"
	"unicode/utf8"

	"github.com/tidwall/pretty"
	"github.com/twmb/franz-go/pkg/sr"
	"golang.org/x/sync/singleflight"

	"github.com/travisjeffery/jocko/internal/base/jsontext"
)

// Limits on one Avro or Protobuf record. A few bytes can describe a far larger value in both formats.
const (
	maxDepth = 200
	// MaxDecodedBytes is the limit of Decode on the size of a decoded value.
	MaxDecodedBytes = 64 << 20
)

var (
	// ErrNotEncoded means that data has no Confluent header, or that the registry has no such schema ID.
	ErrNotEncoded = errors.New("not encoded with a registered schema")

	// ErrUnknownSchema is the case of ErrNotEncoded, which it wraps, in which data has what may be a header.
	ErrUnknownSchema = fmt.Errorf("%w", ErrNotEncoded)

	errTooDeep = fmt.Errorf("value is nested more than %d levels deep", maxDepth)
)

func newTooLargeError(maxBytes int) error {
	return fmt.Errorf("decoded value exceeds %d MiB", maxBytes>>20)
}

// Value is a decoded key or value.
type Value struct {
	Format      string // "avro", "protobuf" or "json"
	SchemaID    int
	Fingerprint string // of the schema; see Client.Fingerprint
	Message     string // the full name of a Protobuf message, or ""

	// JSON is one compact JSON value in UTF-8, owned by the caller. It is exact, so it may hold numbers that a float64
	// cannot represent.
	JSON []byte
}

// Decoder decodes records and caches their schemas. It is safe for concurrent use and needs no cleanup.
type Decoder struct {
	registry *Client
	cache    *cache
	loads    singleflight.Group
}

// compiledSchema decodes the payloads of one schema ID.
type compiledSchema struct {
	format      string
	size        int // bytes of source text, including references
	decode      decodeFunc
	fingerprint string
	protobuf    *protobufSchema // nil for the other formats
}

// A decodeFunc converts a payload to JSON. It fails if that needs more than roughly maxBytes.
type decodeFunc func(payload []byte, maxBytes int) ([]byte, error)

// NewDecoder returns a Decoder. It does no I/O and starts no goroutine.
func NewDecoder(registry *Client) *Decoder {
	return &Decoder{registry: registry, cache: &cache{store: newStore()}}
}

// Fork returns a Decoder for a client with other permissions. The two share no schemas, only the bound on their memory.
func (d *Decoder) Fork(registry *Client) *Decoder {
	return &Decoder{registry: registry, cache: &cache{store: d.cache.store}}
}

// HasHeader reports whether data is long enough for the wire format and starts like it.
func HasHeader(data []byte) bool {
	const magicByte, headerBytes = 0, 5
	return len(data) >= headerBytes && data[0] == magicByte
}

// Decode converts a record's key or value to JSON.
//
// The error wraps ErrNotEncoded if data is null, is empty, has no header, or has a schema ID that the registry does not
// know, and if the cluster has no registry. Any other error means that the schema is unavailable or that the payload does
// not match it.
//
// The first use of a schema ID waits for the registry, for at most 10 seconds. Failures are cached; see cache.
func (d *Decoder) Decode(ctx context.Context, data []byte) (Value, error) {
	return d.DecodeWithin(ctx, data, MaxDecodedBytes)
}

// DecodeWithin is like Decode, but fails for an Avro or Protobuf value that needs more than roughly maxBytes.
func (d *Decoder) DecodeWithin(ctx context.Context, data []byte, maxBytes int) (Value, error) {
	id, payload, err := new(sr.ConfluentHeader).DecodeID(data)
	if err != nil || id < 0 || id > math.MaxInt32 {
		return Value{}, ErrNotEncoded
	}
	s, err := d.findSchema(ctx, id)
	if errors.Is(err, errNoRegistry) {
		return Value{}, ErrNotEncoded
	}
	if err != nil {
		return Value{}, fmt.Errorf("schema %d: %w", id, err)
	}
	text, err := s.decode(payload, maxBytes)
	if err != nil {
		return Value{}, fmt.Errorf("schema %d: invalid %s payload: %w", id, s.format, err)
	}
	value := Value{Format: s.format, SchemaID: id, Fingerprint: s.fingerprint, JSON: text}
	if s.protobuf != nil {
		descriptor, _, _ := s.protobuf.cutMessage(payload) // decode has checked it
		value.Message = string(descriptor.FullName())
	}
	return value, nil
}

// findSchema returns a schema from the cache or the registry. Concurrent callers share one load, which continues if ctx
// is canceled so that its result is cached.
func (d *Decoder) findSchema(ctx context.Context, id int) (*compiledSchema, error) {
	if s, err := d.cache.get(id); s != nil || err != nil {
		return s, err
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	loaded := d.loads.DoChan(strconv.Itoa(id), func() (any, error) {
		if s, err := d.cache.get(id); s != nil || err != nil {
			return s, err
		}
		s, err := d.registry.loadSchema(context.WithoutCancel(ctx), id)
		d.cache.put(id, s, err)
		return s, err
	})
	select {
	case r := <-loaded:
		return r.Val.(*compiledSchema), r.Err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// escapedSize returns roughly the most bytes that text takes in a JSON string. A control character takes six.
func escapedSize[T string | []byte](text T) int {
	size := len(text)
	for i := range len(text) {
		if text[i] < ' ' {
			size += len(`\u0000`) - 1
		}
	}
	return size
}

// decodeJSON is the decodeFunc of JSON Schema. Its result is never larger than the payload.
func decodeJSON(payload []byte, _ int) ([]byte, error) { return CompactJSON(payload) }

// CompactJSON validates JSON text and removes its whitespace. Numbers keep their digits. It fails for invalid JSON or UTF-8.
func CompactJSON(text []byte) ([]byte, error) {
	if !utf8.Valid(text) {
		return nil, errors.New("text is not UTF-8")
	}
	if !jsontext.Valid(text) {
		return nil, json.Compact(new(bytes.Buffer), text) // for its description of the mistake
	}
	return pretty.Ugly(text), nil
}
