package certs

import (
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// keywords are the attribute types that RFC 2253 names.
var keywords = map[string]string{
	"2.5.4.3": "CN", "2.5.4.6": "C", "2.5.4.7": "L", "2.5.4.8": "ST", "2.5.4.9": "STREET", "2.5.4.10": "O",
	"2.5.4.11": "OU", "0.9.2342.19200300.100.1.1": "UID", "0.9.2342.19200300.100.1.25": "DC",
}

var stringTags = []int{
	asn1.TagUTF8String, asn1.TagPrintableString, asn1.TagT61String, asn1.TagIA5String, asn1.TagGeneralString,
	asn1.TagBMPString,
}

func isString(v asn1.RawValue) bool {
	return v.Class == asn1.ClassUniversal && !v.IsCompound && slices.Contains(stringTags, v.Tag)
}

// attributeSET is a relative distinguished name. Package asn1 requires the suffix.
type attributeSET []struct {
	Type  asn1.ObjectIdentifier
	Value asn1.RawValue
}

// DistinguishedName formats a DER-encoded name, such as x509.Certificate.RawSubject, as Java 17's X500Principal.getName
// does, which is how Kafka's ACLs name it. pkix.Name.String differs in order and escaping. It fails if der is not an
// ASN.1 sequence of attribute sets.
func DistinguishedName(der []byte) (string, error) {
	var names []attributeSET
	if _, err := asn1.Unmarshal(der, &names); err != nil {
		return "", fmt.Errorf("invalid distinguished name: %w", err)
	}
	var b strings.Builder
	for i, name := range slices.Backward(names) {
		if i < len(names)-1 {
			b.WriteByte(',')
		}
		for j, a := range name {
			if j > 0 {
				b.WriteByte('+')
			}
			switch keyword, ok := keywords[a.Type.String()]; {
			case !ok:
				fmt.Fprintf(&b, "%s=#%x", a.Type, a.Value.FullBytes)
			case !isString(a.Value):
				fmt.Fprintf(&b, "%s=#%x", keyword, a.Value.FullBytes)
			default:
				b.WriteString(keyword + "=")
				writeValue(&b, string(a.Value.Bytes)) // Java decodes every string type as UTF-8
			}
		}
	}
	return b.String(), nil
}

// writeValue escapes an attribute value.
func writeValue(b *strings.Builder, value string) {
	const padding = " \r"
	start, end := len(value)-len(strings.TrimLeft(value, padding)), len(strings.TrimRight(value, padding))
	for i, r := range value {
		switch {
		case r == 0:
			b.WriteString(`\00`)
			continue
		case i < start || i >= end || strings.ContainsRune(`,=+<>#;"\`, r):
			b.WriteByte('\\')
		}
		b.WriteRune(r)
	}
}

// mappingRules is a parsed ssl.principal.mapping.rules (KIP-371). The first rule that matches applies.
type mappingRules []mappingRule

type mappingRule struct {
	pattern     pattern // nil for DEFAULT
	ignoresCase bool
	replacement string // in the syntax of regexp.Regexp.Expand
	letterCase  string // "L", "U" or ""
}

// ruleSyntax matches the first rule of a list.
var ruleSyntax = regexp.MustCompile(`^(?:DEFAULT|RULE:((?:\\.|[^\\/])*)/((?:\\.|[^\\/])*)/([LU]?))\s*(?:,|$)`)

// parseMappingRules rejects a malformed rule, which Kafka skips: the rules after it would map clients to unintended
// principals.
func parseMappingRules(text string) (mappingRules, error) {
	var rules mappingRules
	for {
		if text = strings.TrimLeft(text, ", \t\r\n"); text == "" {
			break
		}
		m := ruleSyntax.FindStringSubmatch(text)
		if m == nil {
			return nil, fmt.Errorf("invalid rule at %q: want DEFAULT or RULE:pattern/replacement/[LU]", text)
		}
		text = text[len(m[0]):]
		var rule mappingRule
		if strings.HasPrefix(m[0], "RULE:") {
			if err := rule.compile(m[1], m[2], m[3]); err != nil {
				return nil, fmt.Errorf("invalid rule %q: %w", strings.TrimSuffix(m[0], ","), err)
			}
		}
		rules = append(rules, rule)
	}
	if len(rules) == 0 {
		return nil, errors.New("there must be at least one rule, such as DEFAULT")
	}
	return rules, nil
}

func (r *mappingRule) compile(pattern, replacement, letterCase string) (err error) {
	r.letterCase = letterCase
	r.ignoresCase = ignoreCaseFlag.MatchString(pattern)
	if r.pattern, err = compilePattern(pattern); err != nil {
		return err
	}
	r.replacement, err = translateReplacement(replacement, r.pattern.groupNames())
	return err
}

// translateReplacement converts from the syntax of Java's Matcher.replaceAll. As in Kafka, a reference to a group
// number that does not exist is literal text.
func translateReplacement(java string, groups []string) (string, error) {
	isDigit := func(i int) bool { return i < len(java) && '0' <= java[i] && java[i] <= '9' }
	var b strings.Builder
	for i := 0; i < len(java); i++ {
		switch {
		case java[i] == '\\': // ruleSyntax guarantees another character
			if i++; java[i] == '$' {
				b.WriteByte('$')
			}
			b.WriteByte(java[i])
		case java[i] != '$':
			b.WriteByte(java[i])
		case isDigit(i + 1):
			group := int(java[i+1] - '0')
			if group >= len(groups) {
				b.WriteString("$$")
				continue
			}
			for i++; isDigit(i+1) && group*10+int(java[i+1]-'0') < len(groups); i++ {
				group = group*10 + int(java[i+1]-'0')
			}
			fmt.Fprintf(&b, "${%d}", group)
		default:
			reference, _, closed := strings.Cut(java[i:], "}")
			if name, ok := strings.CutPrefix(reference, "${"); !ok || !closed || name == "" || !slices.Contains(groups, name) {
				return "", errors.New("$ must be followed by a group number or {name}")
			}
			b.WriteString(reference + "}")
			i += len(reference)
		}
	}
	return b.String(), nil
}

// principalName returns the name of the principal for a client certificate.
func (rules mappingRules) principalName(c *x509.Certificate) (string, error) {
	name, err := DistinguishedName(c.RawSubject)
	if err != nil {
		return "", err
	}
	return rules.apply(name)
}

// foldsToASCII holds the Kelvin sign and the long s. With the flag i, Go matches them with k and s, but Java does not.
const foldsToASCII = "\u212a\u017f"

var ignoreCaseFlag = regexp.MustCompile(`\(\?[a-zA-Z]*i`)

func (rules mappingRules) apply(name string) (string, error) {
	for _, r := range rules {
		if r.pattern == nil {
			return name, nil
		}
		result, matched, err := r.pattern.rewrite(name, r.replacement)
		if err != nil {
			return "", fmt.Errorf("ssl.principal.mapping.rules: %w for %q", err, name)
		}
		if !matched {
			continue
		}
		if strings.ContainsAny(name, foldsToASCII) && r.ignoresCase {
			return "", fmt.Errorf("%+q has a character that a case-insensitive rule would take for an ASCII letter", name)
		}
		return r.convertCase(result), nil
	}
	return "", fmt.Errorf("no rule in ssl.principal.mapping.rules matches %q", name)
}

func (r *mappingRule) convertCase(result string) string {
	switch r.letterCase {
	case "L":
		// Go alone would turn a capital I with a dot into a plain i, and so into another user.
		return strings.ToLower(strings.ReplaceAll(result, "\u0130", "i\u0307"))
	case "U":
		return strings.ToUpper(result)
	}
	return result
}
