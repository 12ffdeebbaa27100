package schemaregistry

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/avro"

	"github.com/travisjeffery/jocko/internal/registry/schema"
)

const (
	// Trying the branches of nested unions can take exponential time, and defaults can make a value far larger than its
	// JSON. These bounds grow with the size of the JSON, from a base that no ordinary schema needs.
	baseSteps, stepsPerByte = 1 << 20, 100
	baseBytes, bytesPerByte = 16 << 20, 8
)

var errTooComplex = errors.New("the schema's unions or defaults make the value too complex")

// avroEncoder is the inverse of avroTranscoder. The library's JSON differs from that for bytes and decimals, and the library
// ignores unknown fields.
type avroEncoder struct {
	schema   *schema.AvroSchema
	defaults map[*avro.SchemaField]*avro.SchemaField // from the fields of schema.Root to those that have defaults
	encoded  map[*avro.SchemaField][]byte            // the defaults that have been used

	// rejectsAmbiguity makes a value that fits several branches of a union an error, which ambiguity then holds.
	rejectsAmbiguity bool
	ambiguity        error

	out             []byte
	steps, maxBytes int // steps is the remaining number
}

func newAvroEncoder(s *schema.AvroSchema) *avroEncoder {
	return &avroEncoder{schema: s, encoded: make(map[*avro.SchemaField][]byte)}
}

// fieldError is the failure of a part of a value.
type fieldError struct {
	path []string // innermost first
	err  error
}

func (e *fieldError) Error() string {
	path := slices.Clone(e.path)
	slices.Reverse(path)
	return fmt.Sprintf("field %.500s: %v", strings.TrimPrefix(strings.Join(path, ""), "."), e.err)
}

// failAt prefixes the path of an error with a step, such as ".name" or "[2]".
func failAt(step string, err error) error {
	if inner, ok := err.(*fieldError); ok {
		inner.path = append(inner.path, step)
		return inner
	}
	return &fieldError{[]string{step}, err}
}

func (e *avroEncoder) appendPayload(dst, text []byte) ([]byte, error) {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	var v any
	if err := decoder.Decode(&v); err != nil {
		return nil, err
	}
	if e.schema.Root.Type == "bytes" { // Confluent's serializers omit the length of a top-level bytes value.
		b, err := parseBytes(e.schema.Root, v)
		return append(dst, b...), err
	}
	e.out = dst
	e.steps = baseSteps + stepsPerByte*len(text)
	e.maxBytes = baseBytes + bytesPerByte*len(text)
	e.ambiguity = nil
	err := e.encode(e.schema.Root, v, 0)
	if e.isExhausted() {
		return nil, errTooComplex
	}
	return e.out, cmp.Or(err, e.ambiguity)
}

func (e *avroEncoder) isExhausted() bool { return e.steps < 0 || len(e.out) > e.maxBytes }

// resolve returns the definition of a named type, or else n.
func (e *avroEncoder) resolve(n *avro.SchemaNode) *avro.SchemaNode {
	if definition := e.schema.Definition(n); definition != nil {
		return definition
	}
	return n
}

func (e *avroEncoder) encode(n *avro.SchemaNode, v any, depth int) (err error) {
	e.steps--
	switch {
	case e.isExhausted():
		return errTooComplex
	case depth > maxDepth:
		return errTooDeep
	}
	n = e.resolve(n)
	text, isString := v.(string)
	e.steps -= len(text) / 8
	switch n.Type {
	case "union":
		return e.encodeUnion(n, v, depth)
	case "null":
		if v == nil {
			return nil
		}
	case "boolean":
		if b, ok := v.(bool); ok {
			e.out, err = binary.Append(e.out, binary.LittleEndian, b)
			return err
		}
	case "int", "long":
		number, _ := v.(json.Number)
		if i, err := strconv.ParseInt(string(number), 10, 64); err == nil && (n.Type == "long" || i == int64(int32(i))) {
			e.writeLong(i)
			return nil
		}
	case "float":
		if f, ok := parseFloat(v, 32); ok {
			e.out = binary.LittleEndian.AppendUint32(e.out, math.Float32bits(float32(f)))
			return nil
		}
	case "double":
		if f, ok := parseFloat(v, 64); ok {
			e.out = binary.LittleEndian.AppendUint64(e.out, math.Float64bits(f))
			return nil
		}
	case "string":
		if isString {
			e.writeString(text)
			return nil
		}
	case "bytes", "fixed":
		b, err := parseBytes(n, v)
		if n.Type == "bytes" {
			e.writeLong(int64(len(b)))
		}
		e.out = append(e.out, b...)
		return err
	case "enum":
		if i := slices.Index(n.Symbols, text); isString && i >= 0 {
			e.writeLong(int64(i))
			return nil
		}
		return mismatch{"one of the symbols of " + n.Name, v}
	case "array":
		if items, ok := v.([]any); ok {
			return e.encodeArray(n, items, depth)
		}
	case "map":
		if entries, ok := v.(map[string]any); ok {
			return e.encodeMap(n, entries, depth)
		}
	case "record", "error":
		if fields, ok := v.(map[string]any); ok {
			return e.encodeRecord(n, fields, depth)
		}
	}
	return mismatch{describeAvroType(n), v}
}

func (e *avroEncoder) writeLong(i int64) { e.out = binary.AppendVarint(e.out, i) }

func (e *avroEncoder) writeString(s string) {
	e.writeLong(int64(len(s)))
	e.out = append(e.out, s...)
}

// mismatch is the error for a value of the wrong type.
type mismatch struct {
	want string
	got  any
}

func (m mismatch) Error() string {
	got := fmt.Sprintf("%.50v", m.got)
	switch v := m.got.(type) {
	case nil:
		got = "null"
	case string:
		got = fmt.Sprintf("%.50q", v)
	case []any:
		got = "an array"
	case map[string]any:
		got = "an object"
	}
	return fmt.Sprintf("want %.200s, not %s", m.want, got)
}

func describeAvroType(n *avro.SchemaNode) string {
	switch {
	case isDecimal(n):
		return "decimal"
	case n.Name != "":
		return n.Type + " " + n.Name
	}
	return n.Type
}

// encodeUnion selects the first branch that accepts v, and prefers those that hold it as it is written.
func (e *avroEncoder) encodeUnion(n *avro.SchemaNode, v any, depth int) error {
	start := len(e.out)
	var deepest *fieldError // the branch that matches furthest is the likely intent
	var err error
	for _, wantsExact := range []bool{true, false} {
		for i := range n.Branches {
			branch := e.resolve(&n.Branches[i])
			if holdsExactly(branch, v) != wantsExact {
				continue
			}
			e.writeLong(int64(i))
			earlierAmbiguity := e.ambiguity
			failure := e.encode(branch, v, depth)
			if failure == nil && e.rejectsAmbiguity {
				e.detectAmbiguity(n, i, v, depth)
			}
			if failure == nil || e.isExhausted() {
				return failure
			}
			e.ambiguity = earlierAmbiguity
			e.out = e.out[:start]
			if inner, ok := failure.(*fieldError); ok && (deepest == nil || len(inner.path) > len(deepest.path)) {
				deepest = inner
			}
			if branch.Type != "null" {
				err = failure
			}
		}
	}
	if i, wrapped, ok := e.findNamedBranch(n, v); ok {
		e.writeLong(int64(i))
		return e.encode(&n.Branches[i], wrapped, depth+1)
	}
	var names []string
	for i := range n.Branches[:min(len(n.Branches), 10)] {
		names = append(names, describeAvroType(e.resolve(&n.Branches[i])))
	}
	switch {
	case deepest != nil:
		return deepest
	case len(names) == 2 && slices.Contains(names, "null"):
		return err
	}
	return mismatch{strings.Join(names, " or "), v}
}

// detectAmbiguity sets e.ambiguity if another branch than the chosen one could also have been decoded to v.
func (e *avroEncoder) detectAmbiguity(union *avro.SchemaNode, chosen int, v any, depth int) {
	end, found := len(e.out), e.ambiguity
	for i := range union.Branches {
		other := e.resolve(&union.Branches[i])
		_, isNumber := v.(json.Number)
		if found == nil && i != chosen && (!isNumber || holdsExactly(other, v)) && e.encode(other, v, depth) == nil {
			found = fmt.Errorf(`a value fits both %s and %s in a union: name its branch, as in {%q: VALUE}`,
				describeAvroType(e.resolve(&union.Branches[chosen])), describeAvroType(other), cmp.Or(other.Name, other.Type))
		}
		e.out = e.out[:end]
	}
	e.ambiguity = found
}

// findNamedBranch recognizes the union of Avro's own JSON encoding, {"TYPE": VALUE}, which Confluent's console producer takes.
func (e *avroEncoder) findNamedBranch(union *avro.SchemaNode, v any) (index int, wrapped any, ok bool) {
	object, _ := v.(map[string]any)
	if len(object) != 1 {
		return 0, nil, false
	}
	for i := range union.Branches {
		branch := e.resolve(&union.Branches[i])
		for _, name := range []string{cmp.Or(branch.Name, branch.Type), branch.Namespace + "." + branch.Name} {
			if wrapped, ok := object[name]; ok {
				return i, wrapped, true
			}
		}
	}
	return 0, nil, false
}

// holdsExactly returns false if a type would round a number, or would read a string as something else.
func holdsExactly(n *avro.SchemaNode, v any) bool {
	number, isNumber := v.(json.Number)
	switch n.Type {
	case "bytes", "fixed":
		return isNumber
	case "float", "double":
		bits := 64
		if n.Type == "float" {
			bits = 32
		}
		f, _ := parseFloat(v, bits)
		return isNumber && SignificantDigits(strconv.FormatFloat(f, 'e', -1, bits)) == SignificantDigits(string(number))
	}
	return true
}

// SignificantDigits returns the digits of a JSON number without its sign, point, exponent and outer zeros.
func SignificantDigits(number string) string {
	mantissa, _, _ := strings.Cut(strings.ToLower(number), "e")
	return strings.Trim(strings.Replace(mantissa, ".", "", 1), "-0")
}

func (e *avroEncoder) encodeArray(n *avro.SchemaNode, items []any, depth int) error {
	if len(items) > 0 {
		e.writeLong(int64(len(items)))
	}
	for i, item := range items {
		if err := e.encode(n.Items, item, depth+1); err != nil {
			return failAt("["+strconv.Itoa(i)+"]", err)
		}
	}
	e.writeLong(0)
	return nil
}

func (e *avroEncoder) encodeMap(n *avro.SchemaNode, entries map[string]any, depth int) error {
	if len(entries) > 0 {
		e.writeLong(int64(len(entries)))
	}
	e.steps -= len(entries)
	for _, key := range slices.Sorted(maps.Keys(entries)) {
		e.writeString(key)
		if err := e.encode(n.Values, entries[key], depth+1); err != nil {
			return failAt("."+key, err)
		}
	}
	e.writeLong(0)
	return nil
}

func (e *avroEncoder) encodeRecord(n *avro.SchemaNode, values map[string]any, depth int) error {
	known := 0
	for i := range n.Fields {
		if _, ok := values[n.Fields[i].Name]; ok {
			known++
		}
	}
	if known < len(values) { // first, because a misspelled field is also a missing one
		unknown := maps.Clone(values)
		for i := range n.Fields {
			delete(unknown, n.Fields[i].Name)
		}
		e.steps -= len(values) + len(n.Fields)
		return failAt("."+slices.Min(slices.Collect(maps.Keys(unknown))), fmt.Errorf("record %s has no such field", n.Name))
	}
	for i := range n.Fields {
		f := &n.Fields[i]
		var err error
		if v, ok := values[f.Name]; ok {
			err = e.encode(&f.Type, v, depth+1)
		} else {
			err = e.encodeDefault(f)
		}
		if err != nil {
			return failAt("."+f.Name, err)
		}
	}
	return nil
}

var errMissingField = errors.New("it is missing, and has no default")

func (e *avroEncoder) encodeDefault(f *avro.SchemaField) error {
	if e.isExhausted() {
		return errTooComplex
	}
	if e.defaults == nil {
		codec, err := e.schema.Codec()
		if err != nil {
			return fmt.Errorf("it is missing, and the schema's defaults are invalid: %w", err)
		}
		e.defaults = make(map[*avro.SchemaField]*avro.SchemaField)
		e.findDefaults(e.schema.Root, codec.Root())
	}
	if _, ok := e.encoded[f]; !ok {
		withDefault := e.defaults[f]
		if withDefault == nil {
			return errMissingField
		}
		codec, err := withDefault.Type.Schema(avro.WithLaxNames(nil))
		if err != nil {
			return err
		}
		encoded, err := codec.AppendEncode(nil, withDefault.Default)
		if err != nil {
			return fmt.Errorf("its default is invalid: %w", err)
		}
		e.encoded[f] = encoded
	}
	e.steps -= len(e.encoded[f]) / 8
	e.out = append(e.out, e.encoded[f]...)
	return nil
}

// findDefaults fills e.defaults from two trees that differ only in their defaults.
func (e *avroEncoder) findDefaults(n, withDefaults *avro.SchemaNode) {
	for i := range n.Fields {
		if withDefaults.Fields[i].HasDefault {
			e.defaults[&n.Fields[i]] = &withDefaults.Fields[i]
		}
		e.findDefaults(&n.Fields[i].Type, &withDefaults.Fields[i].Type)
	}
	for i := range n.Branches {
		e.findDefaults(&n.Branches[i], &withDefaults.Branches[i])
	}
	if n.Items != nil {
		e.findDefaults(n.Items, withDefaults.Items)
	}
	if n.Values != nil {
		e.findDefaults(n.Values, withDefaults.Values)
	}
}

// parseFloat is the inverse of avroTranscoder.writeFloat.
func parseFloat(v any, bits int) (float64, bool) {
	switch v {
	case "NaN":
		return math.Float64frombits(0x7ff8 << 48), true // Java's; math.NaN has a payload
	case "Infinity":
		return math.Inf(1), true
	case "-Infinity":
		return math.Inf(-1), true
	}
	number, _ := v.(json.Number)
	f, err := strconv.ParseFloat(string(number), bits)
	return f, err == nil
}

func isDecimal(n *avro.SchemaNode) bool {
	return n.LogicalType == "decimal" && n.Precision > 0 && n.Scale >= 0
}

// parseBytes is the inverse of avroTranscoder.writeBytes.
func parseBytes(n *avro.SchemaNode, v any) ([]byte, error) {
	if isDecimal(n) {
		return parseDecimal(n, v)
	}
	text, isString := v.(string)
	if n.LogicalType == "uuid" && n.Type == "fixed" && n.Size == 16 {
		b, err := hex.DecodeString(strings.ReplaceAll(text, "-", ""))
		if err != nil || len(b) != n.Size {
			return nil, mismatch{"a UUID", v}
		}
		return b, nil
	}
	b, err := base64.StdEncoding.DecodeString(text)
	switch {
	case !isString || err != nil:
		return nil, mismatch{"bytes in base64", v}
	case n.Type == "fixed" && len(b) != n.Size:
		return nil, fmt.Errorf("want %d bytes, not %d", n.Size, len(b))
	}
	return b, nil
}

// parseDecimal returns the unscaled value of a number in two's complement. It never rounds.
func parseDecimal(n *avro.SchemaNode, v any) ([]byte, error) {
	invalid := mismatch{fmt.Sprintf("a decimal with at most %d digits before the point and %d after it", n.Precision-n.Scale, n.Scale), v}
	number, isNumber := v.(json.Number)
	if !isNumber {
		return nil, mismatch{"a number without quotes", v}
	}
	_, exponent, _ := strings.Cut(strings.ToLower(string(number)), "e")
	if len(number) > 3*maxDecimalDigits || len(exponent) > len("+999") || max(n.Scale, n.Size) > maxDecimalDigits {
		return nil, errors.New("decimal is too large")
	}
	value, ok := new(big.Rat).SetString(string(number))
	if !ok {
		return nil, invalid
	}
	value.Mul(value, new(big.Rat).SetInt(new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(n.Scale)), nil)))
	unscaled := value.Num()
	if !value.IsInt() || len(strings.TrimPrefix(unscaled.String(), "-")) > n.Precision {
		return nil, invalid
	}
	isNegative := unscaled.Sign() < 0
	if isNegative {
		unscaled.Not(unscaled)
	}
	size := unscaled.BitLen()/8 + 1 // with a sign bit
	if n.Type == "fixed" && size > n.Size {
		return nil, invalid
	}
	b := unscaled.FillBytes(make([]byte, max(size, n.Size)))
	for i := 0; isNegative && i < len(b); i++ {
		b[i] = ^b[i]
	}
	return b, nil
}
