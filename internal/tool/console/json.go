package console

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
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
