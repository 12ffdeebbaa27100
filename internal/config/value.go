package config

import (
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Type is the type of a key's value, numbered as in DescribeConfigs.
type Type int8

// Kafka's types. An INT has 32 bits, a SHORT 16, a LONG 64.
const (
	TypeUnknown Type = iota
	TypeBoolean
	TypeString
	TypeInt
	TypeShort
	TypeLong
	TypeDouble
	TypeList
	TypeClass
	TypePassword
)

func (t Type) String() string {
	return [...]string{
		"UNKNOWN", "BOOLEAN", "STRING", "INT", "SHORT", "LONG", "DOUBLE", "LIST",
		"CLASS", "PASSWORD",
	}[t]
}

// Lookup provides config values. ok is false if the key is not set, so that its default applies.
type Lookup interface {
	Lookup(k *Key) (value string, ok bool)
}

// Map is a Lookup backed by a map from key name to value.
type Map map[string]string

// Lookup returns the value stored under the key's name.
func (m Map) Lookup(k *Key) (string, bool) {
	v, ok := m[k.Name]
	return v, ok
}

// Check validates a value for the key. The error is an *Error, and contains no secret.
func (k *Key) Check(value string) error {
	err := k.check(value)
	if err == nil || k.Sensitive() {
		return err
	}
	redacted := k.Redact(value)
	if redacted == value {
		return err
	}
	// A rule may quote a fragment, in which a secret can no longer be recognized.
	if err := k.check(redacted); err != nil {
		return err
	}
	return &Error{Key: k.Name, Value: redacted, Reason: "The hidden part is invalid"}
}

// maxScalarBytes limits the topic and group configs that are not lists. It exceeds the longest topic name. The controller
// parses all of a resource's values at each change, and a duration or a ratio of 32 KiB takes milliseconds.
const maxScalarBytes = 256

func (k *Key) check(value string) error {
	if k.tenantsMaySet && k.Type != TypeList && len(TrimSpace(value)) > maxScalarBytes {
		return &Error{Key: k.Name, Value: fmt.Sprintf("of %d bytes", len(value)), Reason: fmt.Sprintf("The limit is %d bytes", maxScalarBytes)}
	}
	v, reason := k.Type.parse(value)
	if list, ok := v.([]string); ok && slices.Contains(list, "") {
		return &Error{Key: k.Name, Value: value, Text: "Configuration '" + k.Name +
			"' values must not be empty."}
	}
	if reason == "" && k.Rule.check != nil {
		value, reason = k.Rule.check(k.Name, v, value)
	}
	if reason != "" {
		return &Error{Key: k.Name, Value: k.Redact(value), Reason: reason}
	}
	return nil
}

// parse parses a value like Kafka's ConfigDef, ignoring surrounding whitespace. It returns a bool, int64, float64,
// string or []string, or the reason why the value is invalid.
func (t Type) parse(value string) (any, string) {
	if t != TypePassword {
		value = TrimSpace(value)
	}
	switch t {
	case TypeBoolean:
		if strings.EqualFold(value, "true") || strings.EqualFold(value, "false") {
			return strings.EqualFold(value, "true"), ""
		}
		return nil, "Expected value to be either true or false"
	case TypeInt, TypeShort, TypeLong:
		n, err := strconv.ParseInt(value, 10, t.bits())
		if err != nil {
			return nil, "Not a number of type " + t.String()
		}
		return n, ""
	case TypeDouble:
		f, ok := parseDouble(value)
		if !ok {
			return nil, "Not a number of type DOUBLE"
		}
		return f, ""
	case TypeList:
		return splitList(value), ""
	}
	return value, ""
}

// javaDouble matches the syntax of Double.parseDouble, except NaN, which cannot be checked against bounds.
var javaDouble = regexp.MustCompile(
	`^([+-]?)(Infinity|(?:[0-9]+\.?[0-9]*|\.[0-9]+)(?:[eE][+-]?[0-9]+)?|` +
		`0[xX](?:[0-9a-fA-F]+\.?[0-9a-fA-F]*|\.[0-9a-fA-F]+)[pP][+-]?[0-9]+)[fFdD]?$`)

func parseDouble(value string) (float64, bool) {
	m := javaDouble.FindStringSubmatch(value)
	if m == nil {
		return 0, false
	}
	f, _ := strconv.ParseFloat(m[1]+m[2], 64) // out of range is infinite, as in Java
	return f, true
}

func (t Type) isNumber() bool {
	return t == TypeInt || t == TypeShort || t == TypeLong || t == TypeDouble
}

func (t Type) bits() int {
	switch t {
	case TypeShort:
		return 16
	case TypeInt:
		return 32
	}
	return 64
}

// TrimSpace removes the ASCII white space around a config value or a name. strings.TrimSpace also removes Unicode spaces,
// which Java's String.trim keeps, and so would turn "admin\u00a0" into another user. Control characters are kept for the
// same reason, although Java removes them.
func TrimSpace(s string) string { return strings.Trim(s, " \t\n\v\f\r") }

// splitList splits a comma-separated list. An empty value is an empty list.
func splitList(value string) []string {
	value = TrimSpace(value)
	if value == "" {
		return nil
	}
	parts := strings.Split(value, ",")
	for i := range parts {
		parts[i] = TrimSpace(parts[i])
	}
	return parts
}

// raw returns the effective value, or "" if it is null. An invalid value reads as the default. Values are validated
// before they are stored, but the metadata log may predate a bound.
func (k *Key) raw(l Lookup) string {
	if l != nil {
		if v, ok := l.Lookup(k); ok && k.Check(v) == nil {
			return v
		}
	}
	return k.Default
}

// IsSet reports whether l sets the key explicitly.
func (k *Key) IsSet(l Lookup) bool {
	if l == nil {
		return false
	}
	_, ok := l.Lookup(k)
	return ok
}

// Typed keys. In returns the effective value in a Lookup, which may be nil. A null value reads as the type's zero
// value.
type (
	// Bool is a key of type BOOLEAN.
	Bool struct{ *Key }
	// Int is a key of type INT or SHORT.
	Int struct{ *Key }
	// Long is a key of type LONG.
	Long struct{ *Key }
	// Bytes is a number of bytes, of type INT or LONG.
	Bytes struct{ *Key }
	// Millis is a number of milliseconds, of type INT or LONG.
	Millis struct{ *Key }
	// Seconds is a number of seconds, of type INT or LONG.
	Seconds struct{ *Key }
	// Minutes is a number of minutes, of type INT.
	Minutes struct{ *Key }
	// Double is a key of type DOUBLE.
	Double struct{ *Key }
	// Text is a key of type STRING, CLASS or PASSWORD.
	Text struct{ *Key }
	// List is a key of type LIST.
	List struct{ *Key }
)

// In returns the effective value.
func (k Bool) In(l Lookup) bool { return strings.EqualFold(TrimSpace(k.raw(l)), "true") }

// In returns the effective value.
func (k Int) In(l Lookup) int { return int(k.number(l)) }

// In returns the effective value.
func (k Long) In(l Lookup) int64 { return k.number(l) }

// In returns the effective value in bytes.
func (k Bytes) In(l Lookup) int64 { return k.number(l) }

// In returns the effective value. A value that overflows a Duration, such as the maximum LONG used for "never",
// saturates at 292 years. Negative values stay negative.
func (k Millis) In(l Lookup) time.Duration { return k.duration(l, time.Millisecond) }

// In returns the effective value, which saturates like that of Millis.
func (k Seconds) In(l Lookup) time.Duration { return k.duration(l, time.Second) }

// In returns the effective value, which saturates like that of Millis.
func (k Minutes) In(l Lookup) time.Duration { return k.duration(l, time.Minute) }

func (k *Key) duration(l Lookup, unit time.Duration) time.Duration {
	n, limit := k.number(l), math.MaxInt64/int64(unit)
	if n > limit {
		return math.MaxInt64
	}
	return time.Duration(max(n, -limit)) * unit
}

// In returns the effective value.
func (k Double) In(l Lookup) float64 {
	f, _ := parseDouble(TrimSpace(k.raw(l)))
	return f
}

// In returns the effective value.
func (k Text) In(l Lookup) string { return TrimSpace(k.raw(l)) }

// In returns the elements of the effective value, without duplicates.
func (k List) In(l Lookup) []string { return distinctStrings(splitList(k.raw(l))) }

// distinctStrings removes duplicates, preserving order.
func distinctStrings(list []string) []string {
	var out []string
	seen := make(map[string]bool)
	for _, s := range list {
		if !seen[s] {
			seen[s] = true
			out = append(out, s)
		}
	}
	return out
}

func (k *Key) number(l Lookup) int64 {
	n, _ := strconv.ParseInt(TrimSpace(k.raw(l)), 10, 64)
	return n
}
