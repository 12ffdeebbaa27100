package records

import (
	"bytes"
	"encoding/json"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// ContainsText reports whether data contains text, which must be in lower case, regardless of case. It also finds text that
// data has with JSON's escapes, as M\u00fcnchen for München. The data need not be valid JSON.
func ContainsText(data, text []byte) bool {
	if bytes.Contains(bytes.ToLower(data), text) {
		return true
	}
	return bytes.IndexByte(data, '\\') >= 0 && bytes.Contains(bytes.ToLower(unescapeJSON(data)), text)
}

// EqualsJSON reports whether a valid JSON value is a string with the given text, or is the value that the text spells in JSON.
func EqualsJSON(value []byte, text string) bool {
	if string((&jsonCursor{b: value}).field()) == text {
		return true
	}
	return json.Valid([]byte(text)) && checksumJSON(value) == checksumJSON([]byte(text))
}

// unescapeJSON returns a copy of data with each of JSON's escapes replaced. It keeps any other backslash.
func unescapeJSON(data []byte) []byte {
	const letters, meanings = `"\/bfnrt`, "\"\\/\b\f\n\r\t"
	out := make([]byte, 0, len(data))
	for {
		at := bytes.IndexByte(data, '\\')
		if at < 0 || at == len(data)-1 {
			return append(out, data...)
		}
		out, data = append(out, data[:at]...), data[at:]
		if i := strings.IndexByte(letters, data[1]); i >= 0 {
			out, data = append(out, meanings[i]), data[2:]
			continue
		}
		r, rest, ok := cutUnicodeEscape(data)
		if !ok {
			out, data = append(out, '\\'), data[1:]
			continue
		}
		if low, afterLow, ok := cutUnicodeEscape(rest); ok && utf16.DecodeRune(r, low) != utf8.RuneError {
			r, rest = utf16.DecodeRune(r, low), afterLow
		}
		out, data = utf8.AppendRune(out, r), rest
	}
}

// cutUnicodeEscape returns the UTF-16 code unit of the \uXXXX at the start of data, and the bytes after it.
func cutUnicodeEscape(data []byte) (unit rune, rest []byte, ok bool) {
	const size = len(`\uXXXX`)
	if len(data) < size || data[0] != '\\' || data[1] != 'u' {
		return 0, data, false
	}
	n, err := strconv.ParseUint(string(data[2:size]), 16, 16)
	return rune(n), data[size:], err == nil
}
