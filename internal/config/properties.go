package config

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// ParseProperties parses a file like java.util.Properties: Latin-1 encoding, backslash line continuations, # and !
// comments, keys terminated by =, : or whitespace, and escapes in keys and values. The last duplicate key wins. The
// only possible error is a \u without four hex digits.
func ParseProperties(file []byte) (Map, error) { return parseProperties(file, false) }

// ParseUTF8Properties is like ParseProperties for a file in UTF-8.
func ParseUTF8Properties(file []byte) (Map, error) { return parseProperties(file, true) }

func parseProperties(file []byte, isUTF8 bool) (Map, error) {
	m := make(Map)
	for r := (lineReader{rest: file}); ; {
		line, ok := r.next()
		if !ok {
			return m, nil
		}
		k, v := splitProperty(line)
		key, err := unescape(k, isUTF8)
		if err != nil {
			return nil, err
		}
		value, err := unescape(v, isUTF8)
		if err != nil {
			return nil, err
		}
		m[key] = value
	}
}

// lineReader splits a file into logical lines.
type lineReader struct{ rest []byte }

// next returns the next logical line that is neither blank nor a comment, with continuations joined, leading
// whitespace removed and escapes intact. If the file ends in a lone backslash the line is empty, which Java treats
// as an entry.
func (r *lineReader) next() ([]byte, bool) {
	var line []byte
	joined := false
	for len(r.rest) > 0 {
		natural := trimLeft(r.natural())
		if len(line) == 0 && (len(natural) == 0 || natural[0] == '#' || natural[0] == '!') {
			joined = false
			continue
		}
		if !continues(natural) {
			return append(line, natural...), true
		}
		line, joined = append(line, natural[:len(natural)-1]...), true
	}
	return line, joined
}

// natural returns the next natural (physical) line without its terminator.
func (r *lineReader) natural() []byte {
	for i, c := range r.rest {
		if c != '\n' && c != '\r' {
			continue
		}
		line, end := r.rest[:i], i+1
		if c == '\r' && end < len(r.rest) && r.rest[end] == '\n' {
			end++
		}
		r.rest = r.rest[end:]
		return line
	}
	line := r.rest
	r.rest = nil
	return line
}

// continues reports whether line ends in an unescaped backslash.
func continues(line []byte) bool {
	n := 0
	for n < len(line) && line[len(line)-1-n] == '\\' {
		n++
	}
	return n%2 == 1
}

func trimLeft(b []byte) []byte {
	for len(b) > 0 && isSpace(b[0]) {
		b = b[1:]
	}
	return b
}

func isSpace(c byte) bool { return c == ' ' || c == '\t' || c == '\f' }

// splitProperty splits a logical line into key and value, leaving escapes intact.
func splitProperty(line []byte) (key, value []byte) {
	end := 0
	for end < len(line) && !isSpace(line[end]) && line[end] != '=' && line[end] != ':' {
		if line[end] == '\\' && end+1 < len(line) {
			end++
		}
		end++
	}
	value = trimLeft(line[end:])
	if len(value) > 0 && (value[0] == '=' || value[0] == ':') {
		value = trimLeft(value[1:])
	}
	return line[:end], value
}

var errUnicodeEscape = errors.New(`malformed \uxxxx escape`)

// unescape resolves the escapes of a key or a value. Java's strings are UTF-16, so two escapes may
// be one character.
func unescape(b []byte, isUTF8 bool) (string, error) {
	units := make([]uint16, 0, len(b))
	for i := 0; i < len(b); i++ {
		c := b[i]
		if isUTF8 && c >= utf8.RuneSelf {
			r, size := utf8.DecodeRune(b[i:])
			units = utf16.AppendRune(units, r)
			i += size - 1
			continue
		}
		if c != '\\' {
			units = append(units, uint16(c))
			continue
		}
		if i+1 < len(b) && b[i+1] >= utf8.RuneSelf { // the backslash has no effect
			continue
		}
		if i++; i == len(b) {
			break
		}
		if b[i] != 'u' {
			units = append(units, uint16(escaped(b[i])))
			continue
		}
		if i+4 >= len(b) {
			return "", errUnicodeEscape
		}
		n, err := strconv.ParseUint(string(b[i+1:i+5]), 16, 16)
		if err != nil {
			return "", errUnicodeEscape
		}
		units = append(units, uint16(n))
		i += 4
	}
	return string(utf16.Decode(units)), nil
}

// escaped returns the character that the escape \c represents.
func escaped(c byte) byte {
	if i := strings.IndexByte("tnrf", c); i >= 0 {
		return "\t\n\r\f"[i]
	}
	return c
}

// FormatProperties returns m as a Java properties file, sorted by key. ParseProperties and Java read it back unchanged.
func FormatProperties(m Map) (file []byte) {
	for _, key := range slices.Sorted(maps.Keys(m)) {
		file = append(appendEscaped(file, key, " =:#!"), '=')
		value := m[key]
		if strings.HasPrefix(value, " ") {
			file = append(file, '\\')
		}
		file = append(appendEscaped(file, value, ""), '\n')
	}
	return file
}

// appendEscaped appends s in ASCII, with a backslash before each character in special.
func appendEscaped(b []byte, s, special string) []byte {
	for _, c := range utf16.Encode([]rune(s)) {
		switch {
		case c == '\n':
			b = append(b, `\n`...)
		case c < ' ' || c > '~':
			b = fmt.Appendf(b, `\u%04x`, c)
		case c == '\\' || strings.ContainsRune(special, rune(c)):
			b = append(b, '\\', byte(c))
		default:
			b = append(b, byte(c))
		}
	}
	return b
}
