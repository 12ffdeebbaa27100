package serde

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/big"
	"unicode/utf8"
)

// Limits on one MessagePack or CBOR value. The time to decode it is linear in its size.
const (
	maxDepth        = 200
	maxDecodedBytes = 16 << 20
	expansion       = 4    // the limit on the encoded size is this many times lower than that on the decoded size
	maxIntegerBits  = 4096 // printing a larger integer takes superlinear time
)

var (
	errMalformed = errors.New("malformed or incomplete item")
	errTooDeep   = fmt.Errorf("the value is nested more than %d levels deep", maxDepth)
)

// item is a whole scalar, or the head of an array, a map or a tag. The elements follow a head as further items.
type item struct {
	kind   itemKind
	scalar any // of a scalarItem; encoding/json can encode it, unless checkScalar objects
	// argument is the number of elements of an array, the number of pairs of a map, or the number of a tag.
	argument   uint64
	indefinite bool // the array or map ends at cborBreak instead
}

type itemKind int

const (
	scalarItem itemKind = iota
	arrayItem
	mapItem
	tagItem
)

// An itemReader returns the first item of non-empty data, and the bytes after it.
type itemReader func(data []byte) (item, []byte, error)

// transcode converts exactly one value to compact JSON of at most maxBytes. format is its name in errors. It stops
// with the error of ctx.
//
// The libraries decode only the scalars. Their Go maps would lose the order of the fields and any duplicates, and their
// trees would take dozens of times the memory of a hostile input.
func transcode(ctx context.Context, format string, read itemReader, data []byte, maxBytes int) ([]byte, error) {
	if len(data) > maxBytes/expansion {
		return nil, fmt.Errorf("%s is decoded only up to %.3g MiB", format, float64(maxBytes/expansion)/(1<<20))
	}
	t := &transcoder{ctx: ctx, read: read, in: data, maxBytes: maxBytes}
	t.encoder = json.NewEncoder(&t.out)
	t.encoder.SetEscapeHTML(false)
	err := t.writeValue(0)
	if err == nil && len(t.in) > 0 {
		err = errors.New("more data follows the value")
	}
	if err != nil {
		return nil, fmt.Errorf("%s at byte %d: %w", format, len(data)-len(t.in), err)
	}
	return t.out.Bytes(), nil
}

// transcoder holds the state of transcode. It allocates nothing for a claimed length, and each item consumes input.
type transcoder struct {
	ctx      context.Context
	read     itemReader
	in       []byte
	out      bytes.Buffer
	maxBytes int           // of out
	encoder  *json.Encoder // writes to out
}

// next consumes an item.
func (t *transcoder) next() (item, error) {
	if len(t.in) == 0 {
		return item{}, errMalformed
	}
	if err := t.ctx.Err(); err != nil {
		return item{}, err
	}
	it, rest, err := t.read(t.in)
	if err == nil {
		t.in = rest
	}
	return it, err
}

// writeValue converts the next value, which is inside depth containers.
func (t *transcoder) writeValue(depth int) error {
	if depth > maxDepth {
		return errTooDeep
	}
	it, err := t.next()
	if err != nil {
		return err
	}
	switch it.kind {
	case arrayItem:
		err = t.writeElements(it, "[]", depth+1)
	case mapItem:
		err = t.writeElements(it, "{}", depth+1)
	case tagItem:
		err = t.writeTagged(it.argument, depth+1)
	default:
		err = t.writeScalar(it.scalar)
	}
	if err == nil && t.out.Len() > t.maxBytes {
		return fmt.Errorf("the decoded value exceeds %d MiB", t.maxBytes>>20)
	}
	return err
}

// writeElements converts the contents of an array or a map, between the two brackets.
func (t *transcoder) writeElements(head item, brackets string, depth int) error {
	t.out.WriteByte(brackets[0])
	for i := uint64(0); t.hasElement(head, i); i++ {
		if i > 0 {
			t.out.WriteByte(',')
		}
		if head.kind == mapItem {
			if err := t.writeKey(); err != nil {
				return err
			}
		}
		if err := t.writeValue(depth); err != nil {
			return err
		}
	}
	t.out.WriteByte(brackets[1])
	return nil
}

// hasElement reports whether a container has an element with index i. It consumes the end of an indefinite one.
func (t *transcoder) hasElement(head item, i uint64) bool {
	if !head.indefinite {
		return i < head.argument
	}
	if len(t.in) > 0 && t.in[0] == cborBreak {
		t.in = t.in[1:]
		return false
	}
	return true
}

// writeKey converts a map's key and appends the colon. A scalar other than a string becomes the string of its JSON.
func (t *transcoder) writeKey() error {
	key, err := t.next()
	if err != nil {
		return err
	}
	if key.kind != scalarItem {
		return errors.New("a map key is not a scalar")
	}
	start := t.out.Len()
	if err := t.writeScalar(key.scalar); err != nil {
		return err
	}
	if written := t.out.Bytes()[start:]; written[0] != '"' {
		text := string(written)
		t.out.Truncate(start)
		err = t.writeScalar(text)
	}
	t.out.WriteByte(':')
	return err
}

// writeTagged converts the content of a CBOR tag. It keeps the tag's number, unless that adds no information.
func (t *transcoder) writeTagged(tag uint64, depth int) error {
	if tag == cborTagDateTime || tag == cborTagSelfDescribed {
		return t.writeValue(depth)
	}
	fmt.Fprintf(&t.out, `{"tag":%d,"value":`, tag)
	err := t.writeValue(depth)
	t.out.WriteByte('}')
	return err
}

// writeScalar writes bytes in base64, and the floats that JSON lacks as strings, as package schemaregistry does.
func (t *transcoder) writeScalar(scalar any) error {
	if err := checkScalar(scalar); err != nil {
		return err
	}
	if f, isFloat := scalar.(float64); isFloat {
		scalar = replaceNonFinite(f)
	}
	if err := t.encoder.Encode(scalar); err != nil {
		return errors.New("JSON cannot represent the value") // a time after the year 9999
	}
	t.out.Truncate(t.out.Len() - len("\n"))
	return nil
}

// checkScalar rejects what encoding/json would alter silently, or take too long to print.
func checkScalar(scalar any) error {
	switch v := scalar.(type) {
	case string:
		if !utf8.ValidString(v) {
			return errors.New("a string is not UTF-8")
		}
	case *big.Int:
		if v.BitLen() > maxIntegerBits {
			return fmt.Errorf("an integer has more than %d bits", maxIntegerBits)
		}
	}
	return nil
}

func replaceNonFinite(f float64) any {
	switch {
	case math.IsNaN(f):
		return "NaN"
	case math.IsInf(f, 1):
		return "Infinity"
	case math.IsInf(f, -1):
		return "-Infinity"
	}
	return f
}

// readHead returns a head whose argument is the big-endian integer in the size bytes after the first of data.
func readHead(kind itemKind, data []byte, size int) (item, []byte, error) {
	if len(data) < 1+size {
		return item{}, nil, errMalformed
	}
	head := item{kind: kind}
	for _, b := range data[1 : 1+size] {
		head.argument = head.argument<<8 | uint64(b)
	}
	return head, data[1+size:], nil
}

// narrowFloat returns a single-precision float that a library has widened, so that 0.1 is not printed with 17 digits.
func narrowFloat(f float64) any {
	if math.IsNaN(f) || math.IsInf(f, 0) {
		return f
	}
	return float32(f)
}
