package sasl

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// The login modules of the supported mechanisms.
const (
	PlainLoginModule       = "org.apache.kafka.common.security.plain.PlainLoginModule"
	SCRAMLoginModule       = "org.apache.kafka.common.security.scram.ScramLoginModule"
	OAuthBearerLoginModule = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule"
	Krb5LoginModule        = "com.sun.security.auth.module.Krb5LoginModule"
)

// JAAS is the value of sasl.jaas.config: one login module and its options.
type JAAS struct {
	Module  string            // Java class name
	Options map[string]string // not nil
}

// ParseJAAS parses a value of the form
//
//	module required name="value" name=value;
//
// It accepts Java's comments, either kind of quotes, and Java's escape sequences between quotes (KIP-85). As in
// Kafka, there must be exactly one module. An error gives a byte offset and never quotes the text, which holds
// passwords.
func ParseJAAS(text string) (JAAS, error) {
	s := jaasScanner{text: text}
	j, err := s.scanModule()
	if err != nil {
		return j, err
	}
	s.skipSpace()
	if s.pos < len(text) {
		return JAAS{}, errors.New("invalid JAAS config: text follows the semicolon, but only one login module is allowed")
	}
	return j, nil
}

// ParseJAASFile parses a file for Java's java.security.auth.login.config, which has entries of the form
//
//	name { module required option="value"; ... };
//
// It returns the login modules of each entry. Errors are as for ParseJAAS.
func ParseJAASFile(text string) (map[string][]JAAS, error) {
	s := jaasScanner{text: text}
	entries := make(map[string][]JAAS)
	for s.skipSpace(); s.pos < len(text); s.skipSpace() {
		name, ok := s.scanValue()
		if !ok || entries[name] != nil || !s.accept('{') {
			return nil, s.expected("the unique name of an entry, followed by {")
		}
		for entries[name] = []JAAS{}; !s.accept('}'); {
			j, err := s.scanModule()
			if err != nil {
				return nil, err
			}
			entries[name] = append(entries[name], j)
		}
		if !s.accept(';') {
			return nil, s.expected("a semicolon after }")
		}
	}
	return entries, nil
}

// Format returns j as a value of sasl.jaas.config.
func (j JAAS) Format() string {
	text := j.Module + " required"
	for _, name := range slices.Sorted(maps.Keys(j.Options)) {
		text += " " + QuoteJAAS(name) + "=" + QuoteJAAS(j.Options[name])
	}
	return text + ";"
}

// scanModule consumes a login module with its options and its semicolon.
func (s *jaasScanner) scanModule() (JAAS, error) {
	j := JAAS{Options: make(map[string]string)}
	var ok bool
	if j.Module, ok = s.scanValue(); !ok {
		return JAAS{}, s.expected("a login module")
	}
	flag, _ := s.scanValue()
	switch strings.ToLower(flag) {
	case "required", "requisite", "sufficient", "optional":
	default:
		return JAAS{}, s.expected("a control flag such as required")
	}
	for !s.accept(';') {
		name, ok := s.scanValue()
		if !ok {
			return JAAS{}, s.expected("an option or the final semicolon")
		}
		if !s.accept('=') {
			return JAAS{}, s.expected("= after the option name; quote values that contain special characters")
		}
		if j.Options[name], ok = s.scanValue(); !ok {
			return JAAS{}, s.expected("a word or a quoted value")
		}
	}
	return j, nil
}

// QuoteJAAS returns s as a quoted JAAS option name or value.
func QuoteJAAS(s string) string {
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`, "\r", `\r`).Replace(s) + `"`
}

type jaasScanner struct {
	text  string
	pos   int
	start int // offset of the last token
}

func (s *jaasScanner) expected(what string) error {
	return fmt.Errorf("invalid JAAS config at offset %d: expected %s", s.start, what)
}

// skipSpace advances to the next token.
func (s *jaasScanner) skipSpace() {
	for s.pos < len(s.text) {
		rest := s.text[s.pos:]
		switch {
		case rest[0] <= ' ':
			rest = rest[1:]
		case strings.HasPrefix(rest, "/*"):
			_, rest, _ = strings.Cut(rest[2:], "*/")
		case strings.HasPrefix(rest, "//"):
			_, rest, _ = strings.Cut(rest, "\n")
		default:
			s.start = s.pos
			return
		}
		s.pos = len(s.text) - len(rest)
	}
	s.start = s.pos
}

// accept consumes the next token if it is c.
func (s *jaasScanner) accept(c byte) bool {
	s.skipSpace()
	found := s.pos < len(s.text) && s.text[s.pos] == c
	if found {
		s.pos++
	}
	return found
}

// scanValue consumes a word or a quoted string.
func (s *jaasScanner) scanValue() (string, bool) {
	if s.accept('"') || s.accept('\'') {
		return s.scanQuoted(s.text[s.pos-1])
	}
	for s.pos < len(s.text) && isWordByte(s.text[s.pos]) {
		s.pos++
	}
	return s.text[s.start:s.pos], s.pos > s.start
}

func isWordByte(c byte) bool {
	return c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || c >= 0x80 ||
		strings.IndexByte("._-$*", c) >= 0
}

// scanQuoted consumes the rest of a quoted string, which must end on the same line.
func (s *jaasScanner) scanQuoted(quote byte) (string, bool) {
	var value strings.Builder
	for s.pos < len(s.text) {
		c := s.text[s.pos]
		s.pos++
		switch {
		case c == quote:
			return value.String(), true
		case c == '\n' || c == '\r':
			return "", false
		case c == '\\' && s.pos < len(s.text):
			s.scanEscape(&value)
		default:
			value.WriteByte(c)
		}
	}
	return "", false
}

// scanEscape consumes what follows a backslash: an octal code up to 377, a letter for a control character, or a
// character that stands for itself.
func (s *jaasScanner) scanEscape(value *strings.Builder) {
	code, start := 0, s.pos
	for s.pos < min(start+3, len(s.text)) && s.text[s.pos] >= '0' && s.text[s.pos] <= '7' && code < 0o40 {
		code = code*8 + int(s.text[s.pos]-'0')
		s.pos++
	}
	if s.pos > start {
		value.WriteRune(rune(code))
		return
	}
	c := s.text[s.pos]
	s.pos++
	if i := strings.IndexByte("abfnrtv", c); i >= 0 {
		c = "\a\b\f\n\r\t\v"[i]
	}
	value.WriteByte(c)
}
