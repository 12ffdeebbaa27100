package schemaregistry

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"math/big"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/twmb/avro"

	"github.com/travisjeffery/jocko/internal/registry/schema"
)

// maxDecimalDigits bounds the size in bytes and the scale of a decimal, since printing one takes superlinear time.
const maxDecimalDigits = 1000

// avroSchema decodes Avro payloads.
//
// The library's generic decoder loses the order of fields, and cannot bound the memory of a whole value: each nested
// array of nulls turns three bytes into thousands of elements.
type avroSchema struct{ *schema.AvroSchema }

func (s avroSchema) decode(payload []byte, maxBytes int) ([]byte, error) {
	t := avroTranscoder{schema: s, in: payload, maxBytes: maxBytes}
	if s.Root.Type == "bytes" { // Confluent's serializers omit the length of a top-level bytes value.
		t.writeBytes(s.Root, t.read(int64(len(payload))))
	} else {
		t.transcode(s.Root, 0)
	}
	if len(t.in) > 0 {
		t.fail(fmt.Errorf("%d trailing bytes", len(t.in)))
	}
	return t.out, t.err
}

// avroTranscoder converts Avro's binary encoding to JSON. Every value adds to the output, so the limit on its size also
// bounds the time. After the first error, reads return zero values.
type avroTranscoder struct {
	schema   avroSchema
	in, out  []byte
	maxBytes int // of out
	err      error
}

func (t *avroTranscoder) fail(err error) {
	if t.err == nil {
		t.in, t.err = nil, err
	}
}

func (t *avroTranscoder) transcode(n *avro.SchemaNode, depth int) {
	switch {
	case depth > maxDepth:
		t.fail(errTooDeep)
	case len(t.out) > t.maxBytes:
		t.fail(newTooLargeError(t.maxBytes))
	}
	if t.err != nil {
		return
	}
	switch n.Type {
	case "null":
		t.out = append(t.out, "null"...)
	case "boolean":
		if b := t.read(1); b != nil && b[0] <= 1 {
			t.out = strconv.AppendBool(t.out, b[0] == 1)
		} else {
			t.fail(errors.New("invalid boolean"))
		}
	case "int", "long":
		v := t.readLong()
		if n.Type == "int" && v != int64(int32(v)) {
			t.fail(errors.New("int overflows 32 bits"))
		}
		t.out = strconv.AppendInt(t.out, v, 10)
	case "float":
		if b := t.read(4); b != nil {
			t.writeFloat(float64(math.Float32frombits(binary.LittleEndian.Uint32(b))), 32)
		}
	case "double":
		if b := t.read(8); b != nil {
			t.writeFloat(math.Float64frombits(binary.LittleEndian.Uint64(b)), 64)
		}
	case "string":
		t.writeString(string(t.read(t.readLong())))
	case "bytes":
		t.writeBytes(n, t.read(t.readLong()))
	case "fixed":
		t.writeBytes(n, t.read(int64(n.Size)))
	case "enum":
		if i, ok := t.readIndex(len(n.Symbols)); ok {
			t.writeString(n.Symbols[i])
		}
	case "array":
		t.transcodeBlocks("[]", n.Items, depth)
	case "map":
		t.transcodeBlocks("{}", n.Values, depth)
	case "record", "error":
		t.transcodeRecord(n, depth)
	default:
		if definition := t.schema.Definition(n); definition != nil {
			t.transcode(definition, depth)
		} else if n.Type != "union" {
			t.fail(fmt.Errorf("undefined type %.200q", n.Type))
		} else if i, ok := t.readIndex(len(n.Branches)); ok {
			t.transcode(&n.Branches[i], depth)
		}
	}
}

func (t *avroTranscoder) transcodeRecord(n *avro.SchemaNode, depth int) {
	t.out = append(t.out, '{')
	for i := 0; i < len(n.Fields) && t.err == nil; i++ {
		if i > 0 {
			t.out = append(t.out, ',')
		}
		t.writeString(n.Fields[i].Name)
		t.out = append(t.out, ':')
		t.transcode(&n.Fields[i].Type, depth+1)
	}
	t.out = append(t.out, '}')
}

// transcodeBlocks converts an array or a map, depending on brackets.
func (t *avroTranscoder) transcodeBlocks(brackets string, element *avro.SchemaNode, depth int) {
	t.out = append(t.out, brackets[0])
	start := len(t.out)
	for count := t.readLong(); count != 0; count = t.readLong() {
		if count < 0 {
			count = -count
			t.readLong() // the block's size in bytes
		}
		if count < 0 || count > int64(t.maxBytes) {
			t.fail(newTooLargeError(t.maxBytes))
		}
		for ; count > 0 && t.err == nil; count-- {
			if len(t.out) > start {
				t.out = append(t.out, ',')
			}
			if brackets == "{}" {
				t.writeString(string(t.read(t.readLong())))
				t.out = append(t.out, ':')
			}
			t.transcode(element, depth+1)
		}
	}
	t.out = append(t.out, brackets[1])
}

func (t *avroTranscoder) read(n int64) (b []byte) {
	if n < 0 || n > int64(len(t.in)) {
		t.fail(io.ErrUnexpectedEOF)
		return nil
	}
	b, t.in = t.in[:n], t.in[n:]
	return b
}

func (t *avroTranscoder) readLong() int64 {
	v, n := binary.Varint(t.in)
	if n <= 0 {
		t.fail(errors.New("truncated or invalid varint"))
		return 0
	}
	t.in = t.in[n:]
	return v
}

func (t *avroTranscoder) readIndex(count int) (int, bool) {
	i := t.readLong()
	if i < 0 || i >= int64(count) {
		t.fail(fmt.Errorf("enum or union index %d is out of range", i))
	}
	return int(i), t.err == nil
}

func (t *avroTranscoder) writeString(s string) {
	switch {
	case len(t.out)+escapedSize(s) > t.maxBytes:
		t.fail(newTooLargeError(t.maxBytes))
	case !utf8.ValidString(s):
		t.fail(errors.New("string is not UTF-8"))
	case !strings.ContainsFunc(s, func(r rune) bool { return r < ' ' || r == '"' || r == '\\' }):
		t.out = append(append(append(t.out, '"'), s...), '"')
	default:
		out := bytes.NewBuffer(t.out)
		e := json.NewEncoder(out)
		e.SetEscapeHTML(false)
		_ = e.Encode(s) // A string can always be encoded.
		t.out = bytes.TrimSuffix(out.Bytes(), []byte("\n"))
	}
}

// writeFloat writes values that JSON cannot represent as strings, as Protobuf's JSON mapping does.
func (t *avroTranscoder) writeFloat(v float64, bits int) {
	switch abs := math.Abs(v); {
	case math.IsNaN(v):
		t.writeString("NaN")
	case math.IsInf(v, 1):
		t.writeString("Infinity")
	case math.IsInf(v, -1):
		t.writeString("-Infinity")
	case abs != 0 && (abs < 1e-6 || abs >= 1e21):
		t.out = strconv.AppendFloat(t.out, v, 'e', -1, bits)
	default:
		t.out = strconv.AppendFloat(t.out, v, 'f', -1, bits)
	}
}

// writeBytes writes a decimal as a number, a UUID as text, and other bytes in base64.
func (t *avroTranscoder) writeBytes(n *avro.SchemaNode, b []byte) {
	switch {
	case isDecimal(n):
		if len(b) > maxDecimalDigits || n.Scale > maxDecimalDigits {
			t.fail(errors.New("decimal is too large"))
			return
		}
		unscaled := new(big.Int).SetBytes(b)
		if len(b) > 0 && b[0] >= 0x80 { // two's complement
			unscaled.Sub(unscaled, new(big.Int).Lsh(big.NewInt(1), uint(8*len(b))))
			t.out = append(t.out, '-')
		}
		digits := unscaled.Abs(unscaled).String()
		digits = strings.Repeat("0", max(0, n.Scale+1-len(digits))) + digits
		point := len(digits) - n.Scale
		t.out = append(t.out, digits[:point]...)
		if n.Scale > 0 {
			t.out = append(append(t.out, '.'), digits[point:]...)
		}
	case n.LogicalType == "uuid" && n.Type == "fixed" && len(b) == 16:
		t.out = fmt.Appendf(t.out, `"%x-%x-%x-%x-%x"`, b[:4], b[4:6], b[6:8], b[8:10], b[10:])
	case len(b) > t.maxBytes:
		t.fail(newTooLargeError(t.maxBytes))
	default:
		t.out = append(base64.StdEncoding.AppendEncode(append(t.out, '"'), b), '"')
	}
}
