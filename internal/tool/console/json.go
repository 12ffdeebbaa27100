package console

import (
	"bytes"
	"encoding"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"reflect"
	"strconv"
	"unicode/utf8"
)

// encodeJSON encodes a response as the types in ui/src/types.ts describe it: a list or a map is never null, and no
// integer loses precision in JavaScript. It may modify what v points to.
func encodeJSON(v any) ([]byte, error) {
	response := reflect.New(reflect.TypeOf(v)).Elem() // a copy that can be set
	response.Set(reflect.ValueOf(v))
	replaceNilCollections(response)
	body, err := json.Marshal(response.Interface())
	return quoteLargeIntegers(body), err
}

// estimateJSONSize returns an upper bound on the bytes that encodeJSON returns for v, without allocating them.
func estimateJSONSize(v reflect.Value) int {
	const (
		null        = len("null")
		delimiters  = len(`""`) // or brackets
		punctuation = len(`"":,`)
		maxFloat    = len(`"-0.0000012345678901234567"`)
	)
	if !v.IsValid() {
		return null
	}
	if hasOwnEncoding(v) {
		text, _ := json.Marshal(addressOf(v).Interface()) // encodeJSON returns the error
		return len(text) + delimiters
	}
	var digits [24]byte
	size := null
	switch kind := v.Kind(); {
	case kind == reflect.Pointer, kind == reflect.Interface:
		return estimateJSONSize(v.Elem())
	case kind == reflect.String:
		return delimiters + escapedSize(v.String())
	case kind == reflect.Bool:
		return len(`"false"`)
	case v.CanInt():
		return delimiters + len(strconv.AppendInt(digits[:0], v.Int(), 10))
	case v.CanUint():
		return delimiters + len(strconv.AppendUint(digits[:0], v.Uint(), 10))
	case v.CanFloat():
		return maxFloat
	case kind == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8:
		size += base64.StdEncoding.EncodedLen(v.Len())
	case kind == reflect.Slice, kind == reflect.Array:
		for i := range v.Len() {
			size += estimateJSONSize(v.Index(i)) + len(",")
		}
	case kind == reflect.Map:
		for key, value := range v.Seq2() {
			size += estimateJSONSize(key) + estimateJSONSize(value) + punctuation
		}
	case kind == reflect.Struct:
		for i := range v.NumField() {
			field := v.Type().Field(i)
			tag := field.Tag.Get("json")
			if (field.IsExported() || field.Anonymous) && tag != "-" {
				size += max(len(field.Name), len(tag)) + estimateJSONSize(v.Field(i)) + punctuation
			}
		}
	}
	return size
}

// hasOwnEncoding reports whether encoding/json calls a method of v to encode it.
func hasOwnEncoding(v reflect.Value) bool {
	t := addressOf(v).Type()
	return v.CanInterface() && t.NumMethod() > 0 &&
		(t.Implements(reflect.TypeFor[json.Marshaler]()) || t.Implements(reflect.TypeFor[encoding.TextMarshaler]()))
}

// addressOf returns a pointer to v if v is addressable, and otherwise v.
func addressOf(v reflect.Value) reflect.Value {
	if v.CanAddr() {
		return v.Addr()
	}
	return v
}

// escapedSize returns the most bytes that encoding/json writes for text, without the quotes.
func escapedSize(text string) (size int) {
	for _, r := range text {
		switch {
		case r < ' ', r == '<', r == '>', r == '&', r == '\u2028', r == '\u2029', r == utf8.RuneError:
			size += len(`\u0000`)
		case r == '"', r == '\\':
			size += len(`\"`)
		default:
			size += utf8.RuneLen(r)
		}
	}
	return size
}

// countJSONValues returns an upper bound on the number of values in JSON text, which need not be valid. Each value but
// the outermost follows a bracket or a comma.
func countJSONValues(text []byte) int {
	count := 1
	inString := false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '"':
			inString = !inString
		case inString && c == '\\':
			i++
		case !inString && (c == '[' || c == '{' || c == ','):
			count++
		}
	}
	return count
}

// replaceNilCollections makes the nil slices and maps in v and its exported fields empty.
func replaceNilCollections(v reflect.Value) {
	if !v.CanSet() && v.Kind() != reflect.Struct { // an embedded struct may be unexported and have exported fields
		return
	}
	switch v.Kind() {
	case reflect.Pointer:
		replaceNilCollections(v.Elem())
	case reflect.Struct:
		for i := range v.NumField() {
			replaceNilCollections(v.Field(i))
		}
	case reflect.Slice:
		if v.IsNil() {
			v.Set(reflect.MakeSlice(v.Type(), 0, 0))
		}
		if v.Type().Elem().Kind() == reflect.Uint8 {
			return // record values can be megabytes long
		}
		for i := range v.Len() {
			replaceNilCollections(v.Index(i))
		}
	case reflect.Map:
		// The values of a map cannot be set in place.
		replaced := reflect.MakeMapWithSize(v.Type(), v.Len())
		for key, value := range v.Seq2() {
			copied := reflect.New(value.Type()).Elem()
			copied.Set(value)
			replaceNilCollections(copied)
			replaced.SetMapIndex(key, copied)
		}
		v.Set(replaced)
	}
}

// maxExactDigits is the number of digits up to which JavaScript's numbers hold every integer exactly.
const maxExactDigits = 15

// quoteLargeIntegers turns the integers in valid JSON that JavaScript might round into strings.
func quoteLargeIntegers(in []byte) []byte {
	var out []byte
	copied := 0
	for i := 0; i < len(in); i++ {
		switch c := in[i]; {
		case c == '"':
			for i++; in[i] != '"'; i++ {
				if in[i] == '\\' {
					i++
				}
			}
		case c == '-' || '0' <= c && c <= '9':
			number := in[i : len(in)-len(bytes.TrimLeft(in[i:], "0123456789+-.eE"))]
			if len(bytes.TrimPrefix(number, []byte("-"))) > maxExactDigits && !bytes.ContainsAny(number, ".eE") {
				out = fmt.Appendf(append(out, in[copied:i]...), `"%s"`, number)
				copied = i + len(number)
			}
			i += len(number) - 1
		}
	}
	if out == nil {
		return in
	}
	return append(out, in[copied:]...)
}
