package records

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"hash/fnv"
	"math"
	"strconv"

	"github.com/travisjeffery/jocko/internal/base/jsontext"
)

// Original is what a JSON record carries besides a decoded key or value, so that producing the record restores the bytes.
// Decoding loses information, such as a Protobuf message's name, a union's branch and the order of a map.
type Original struct {
	Bytes []byte
	// Schema is the fingerprint of the schema, or "" if no schema applied. Another registry may give the ID another schema.
	Schema  string
	Message string // the full name of a Protobuf message, or ""

	checksum jsonChecksum // of the decoded JSON; set only in an Original that was parsed
}

var jsonOriginalFields = []string{"base64", "checksum", "schema", "message"}

// appendOriginal appends the field NAME_original for data that was decoded to the JSON text.
func appendOriginal(dst []byte, name string, o *Original, text []byte) []byte {
	dst = append(append(append(dst, `,"`...), name...), `_original":{"base64":"`...)
	dst = base64.StdEncoding.AppendEncode(dst, o.Bytes)
	dst = append(dst, `","checksum":"`...)
	checksum := checksumJSON(text)
	var encoded [checksumBytes]byte
	binary.BigEndian.PutUint64(encoded[:], checksum.rounded)
	binary.BigEndian.PutUint64(encoded[8:], checksum.exact)
	dst = append(hex.AppendEncode(dst, encoded[:]), '"')
	if o.Schema != "" {
		dst = jsontext.AppendString(append(dst, `,"schema":`...), []byte(o.Schema))
	}
	if o.Message != "" {
		dst = jsontext.AppendString(append(dst, `,"message":`...), []byte(o.Message))
	}
	return append(dst, '}')
}

// original reads the object that appendOriginal writes. It returns nil for null.
func (c *jsonCursor) original() (*Original, error) {
	if c.null() {
		return nil, nil
	}
	o := new(Original)
	var checksum []byte
	err := c.object(jsonOriginalFields, func(name string) (err error) {
		if name == "base64" {
			o.Bytes, err = c.base64()
			return err
		}
		text, err := c.optionalText()
		switch name {
		case "checksum":
			checksum = text
		case "schema":
			o.Schema = string(text)
		case "message":
			o.Message = string(text)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	checksum, err = hex.AppendDecode(nil, checksum)
	if err != nil || len(checksum) != checksumBytes || o.Bytes == nil {
		return nil, errors.New("want the fields base64 and checksum as jocko consume prints them")
	}
	o.checksum = jsonChecksum{binary.BigEndian.Uint64(checksum), binary.BigEndian.Uint64(checksum[8:])}
	return o, nil
}

// jsonChecksum identifies a JSON value regardless of what a tool such as jq changes without being told to: white space,
// escapes, the order of members and the notation of numbers. It detects edits, and not forgery.
//
// Users keep files that hold it, so its algorithm must not change.
type jsonChecksum struct {
	rounded uint64 // covers each number as the nearest float64
	exact   uint64 // also covers each number's significant digits
}

const checksumBytes = 16

// checksumJSON returns the checksum of a valid JSON text.
func checksumJSON(text []byte) jsonChecksum { return (&jsonCursor{b: text}).checksum() }

// checksum consumes a value. The decoders and json.Valid limit the depth of its recursion.
func (c *jsonCursor) checksum() jsonChecksum {
	kind := c.kind()
	sum := jsonChecksum{uint64(kind), uint64(kind)}
	switch kind {
	case '{':
		var members jsonChecksum
		_ = c.each('}', func() error { // The function never fails.
			name := hashBytes(c.memberName())
			member := jsonChecksum{name, name}.chain(c.checksum())
			members.rounded += member.rounded
			members.exact += member.exact
			return nil
		})
		return sum.chain(members)
	case '[':
		_ = c.each(']', func() error { // The function never fails.
			sum = sum.chain(c.checksum())
			return nil
		})
		return sum.chain(jsonChecksum{})
	case '"':
		hash := hashBytes(c.field())
		return sum.chain(jsonChecksum{hash, hash})
	case 't', 'f', 'n':
		c.token()
		return sum.chain(jsonChecksum{})
	}
	return checksumNumber(c.token())
}

func checksumNumber(literal []byte) jsonChecksum {
	nearest, _ := strconv.ParseFloat(string(literal), 64) // A number that is out of range is an infinity.
	if nearest == 0 {
		nearest = 0 // Some tools drop the sign of zero.
	}
	if at := bytes.IndexAny(literal, "eE"); at >= 0 {
		literal = literal[:at]
	}
	whole, fraction, _ := bytes.Cut(bytes.Trim(literal, "-0."), []byte("."))
	var buffer [32]byte
	digits := append(append(buffer[:0], whole...), fraction...)
	bits := math.Float64bits(nearest)
	return jsonChecksum{bits, bits}.chain(jsonChecksum{0, hashBytes(digits)})
}

// chain returns the checksum of s followed by next.
func (s jsonChecksum) chain(next jsonChecksum) jsonChecksum {
	return jsonChecksum{mix(mix(s.rounded) + next.rounded), mix(mix(s.exact) + next.exact)}
}

// mix is the output function of SplitMix64.
func mix(x uint64) uint64 {
	x += 0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

func hashBytes(b []byte) uint64 {
	h := fnv.New64a()
	h.Write(b)
	return h.Sum64()
}
