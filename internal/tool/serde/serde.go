// Package serde converts the keys and values of records to JSON: Kafka's integers, MessagePack, CBOR and, through
// package schemaregistry, Confluent's wire format. Any producer chooses these bytes, so time and memory are bounded.
// A Serializer converts a producer's input in the other direction.
package serde

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/travisjeffery/jocko/internal/tool/records"
	"github.com/travisjeffery/jocko/internal/tool/schemaregistry"
)

// Format selects how a key or a value is decoded.
type Format string

// The formats. Data that Auto or Schema does not recognize is left unchanged, which is not a failure.
const (
	Auto        Format = "auto"    // like Schema, and otherwise guesses among the formats below
	Schema      Format = "schema"  // Confluent's wire format, if there is a registry
	JSON        Format = "json"    // like Schema, and otherwise JSON text
	Integer     Format = "integer" // as written by Kafka's ShortSerializer, IntegerSerializer and LongSerializer
	MessagePack Format = "msgpack"
	CBOR        Format = "cbor" // RFC 8949
	None        Format = "none" // never decodes
)

// FormatNames lists the formats for help texts and errors.
const FormatNames = "auto, schema, json, integer, msgpack, cbor or none"

// ParseFormat returns the format with the given name. It fails for a name that is not in FormatNames.
func ParseFormat(name string) (Format, error) {
	format := Format(name)
	if !slices.Contains([]Format{Auto, Schema, JSON, Integer, MessagePack, CBOR, None}, format) {
		return "", fmt.Errorf("unknown format %q: want %s", name, FormatNames)
	}
	return format, nil
}

// Deserializer decodes records. It is safe for concurrent use.
type Deserializer struct {
	Key, Value Format
	Registry   *schemaregistry.Decoder // nil leaves Confluent's wire format undecoded
	// MaxBytes, if not 0, lowers the limits on the size of a decoded key or value. They are 64 MiB with a schema, and
	// 16 MiB without.
	MaxBytes int
	// KeepsOriginal sets the Original of each Decoding whose data was replaced.
	KeepsOriginal bool
}

// capBytes returns the lesser of a format's own limit and MaxBytes.
func (d Deserializer) capBytes(limit int) int { return min(limit, cmp.Or(d.MaxBytes, limit)) }

// Decode returns a copy of r whose key and value are replaced with JSON where they can be decoded. Its KeyDecoding and
// ValueDecoding hold the outcomes. Null and empty data is never decoded. The copy may alias r's slices.
//
// A Decoding's error wraps schemaregistry.ErrUnknownSchema if data may have a schema that the registry does not know,
// and the error of ctx if ctx ended first.
func (d Deserializer) Decode(ctx context.Context, r *records.Record) records.Record {
	decoded := *r
	decoded.Key, decoded.KeyDecoding = d.decodeData(ctx, d.Key, r.Key)
	decoded.Value, decoded.ValueDecoding = d.decodeData(ctx, d.Value, r.Value)
	return decoded
}

// MayDecode returns false if Decode would certainly leave r unchanged. It is much cheaper than Decode.
func (d Deserializer) MayDecode(r *records.Record) bool {
	return d.mayDecodeData(d.Key, r.Key) || d.mayDecodeData(d.Value, r.Value)
}

func (d Deserializer) mayDecodeData(format Format, data []byte) bool {
	switch format {
	case Schema:
		return d.Registry != nil && schemaregistry.HasHeader(data)
	case Auto:
		return len(data) > 0 && (schemaregistry.HasHeader(data) || guessFormat(data) != None)
	}
	return format != None
}

// decodeData returns data as JSON or, if it is not decoded, unchanged.
func (d Deserializer) decodeData(ctx context.Context, format Format, data []byte) ([]byte, records.Decoding) {
	switch {
	case len(data) == 0, format == None:
		return data, records.Decoding{}
	case format == Schema, format == JSON && schemaregistry.HasHeader(data):
		return d.decodeWithSchema(ctx, data)
	case format == Auto:
		return d.decodeAny(ctx, data)
	}
	return d.decodeWithoutSchema(ctx, format, data)
}

// decodeAny prefers a registered schema to a guess. A small integer also starts like Confluent's wire format.
func (d Deserializer) decodeAny(ctx context.Context, data []byte) ([]byte, records.Decoding) {
	text, decoding := d.decodeWithSchema(ctx, data)
	hasNoSchema := decoding == records.Decoding{} || errors.Is(decoding.Err, schemaregistry.ErrUnknownSchema)
	format := guessFormat(data)
	if !hasNoSchema || format == None {
		return text, decoding
	}
	text, decoding = d.decodeWithoutSchema(ctx, format, data)
	if decoding.Err != nil && ctx.Err() == nil { // the guess was wrong
		return data, records.Decoding{}
	}
	return text, decoding
}

func (d Deserializer) decodeWithSchema(ctx context.Context, data []byte) ([]byte, records.Decoding) {
	if !d.mayDecodeData(Schema, data) {
		return data, records.Decoding{}
	}
	if err := ctx.Err(); err != nil { // decoding with a cached schema does not check ctx
		return data, records.Decoding{Err: err}
	}
	value, err := d.Registry.DecodeWithin(ctx, data, d.capBytes(schemaregistry.MaxDecodedBytes))
	switch {
	case err == nil:
		decoding := records.Decoding{Format: value.Format, HasSchema: true, SchemaID: value.SchemaID}
		if d.KeepsOriginal {
			decoding.Original = &records.Original{Bytes: data, Schema: value.Fingerprint, Message: value.Message}
		}
		return value.JSON, decoding
	case errors.Is(err, schemaregistry.ErrNotEncoded) && !errors.Is(err, schemaregistry.ErrUnknownSchema):
		return data, records.Decoding{}
	}
	return data, records.Decoding{Err: err}
}

// decodeWithoutSchema decodes JSON, Integer, MessagePack or CBOR.
func (d Deserializer) decodeWithoutSchema(ctx context.Context, format Format, data []byte) ([]byte, records.Decoding) {
	if err := ctx.Err(); err != nil {
		return data, records.Decoding{Err: err}
	}
	var text []byte
	var err error
	name := string(format)
	switch format {
	case JSON:
		if text, err = schemaregistry.CompactJSON(data); err != nil {
			err = fmt.Errorf("invalid JSON: %w", err)
		}
	case Integer:
		name = "int" + strconv.Itoa(8*len(data))
		text, err = decodeInteger(data)
	case MessagePack:
		text, err = transcode(ctx, "MessagePack", newMessagePackReader(), data, d.capBytes(maxDecodedBytes))
	default:
		text, err = transcode(ctx, "CBOR", readCBORItem, data, d.capBytes(maxDecodedBytes))
	}
	if err != nil {
		return data, records.Decoding{Err: err}
	}
	decoding := records.Decoding{Format: name}
	if d.KeepsOriginal {
		decoding.Original = &records.Original{Bytes: data}
	}
	return text, decoding
}

// guessFormat returns the format that non-empty data is likely to have, or None. Almost any short byte string is a valid
// scalar in MessagePack and in CBOR, so only maps count; their first bytes differ between the two.
// An integer counts only if its first byte is all sign bits, which excludes most hashes and floats.
func guessFormat(data []byte) Format {
	first := data[0]
	hasIntegerSize := len(data) == 2 || len(data) == 4 || len(data) == 8
	switch {
	case hasIntegerSize && (first == 0 || first == 0xff):
		return Integer
	case startsMessagePackMap(data):
		return MessagePack
	case startsCBORMap(data):
		return CBOR
	}
	return None
}

// decodeInteger decodes a big-endian, two's complement integer.
func decodeInteger(data []byte) ([]byte, error) {
	var n int64
	switch len(data) {
	case 2:
		n = int64(int16(binary.BigEndian.Uint16(data)))
	case 4:
		n = int64(int32(binary.BigEndian.Uint32(data)))
	case 8:
		n = int64(binary.BigEndian.Uint64(data))
	default:
		return nil, fmt.Errorf("an integer has 2, 4 or 8 bytes, not %d", len(data))
	}
	return strconv.AppendInt(nil, n, 10), nil
}
