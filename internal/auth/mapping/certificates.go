// Package mapping implements Kafka's rules that derive a user name from an authenticated name: from the distinguished name of a
// client certificate, or from a Kerberos principal. The rules contain regular expressions in Java's syntax.
package mapping

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// CertificateRules is a parsed ssl.principal.mapping.rules (KIP-371). The first rule that matches applies.
type CertificateRules []certificateRule

type certificateRule struct {
	pattern     pattern // nil for DEFAULT
	ignoresCase bool
	replacement string // in the syntax of regexp.Regexp.Expand
	letterCase  string // "L", "U" or ""
}

// certificateRuleSyntax matches the first rule of a list.
var certificateRuleSyntax = regexp.MustCompile(`^(?:DEFAULT|RULE:((?:\\.|[^\\/])*)/((?:\\.|[^\\/])*)/([LU]?))\s*(?:,|$)`)

// ParseCertificateRules parses a list of rules. It fails for an empty list and for a malformed rule. Kafka skips a malformed rule, but
// the rules after it would then map clients to unintended principals.
func ParseCertificateRules(text string) (CertificateRules, error) {
	var rules CertificateRules
	for {
		if text = strings.TrimLeft(text, ", \t\r\n"); text == "" {
			break
		}
		m := certificateRuleSyntax.FindStringSubmatch(text)
		if m == nil {
			return nil, fmt.Errorf("invalid rule at %q: want DEFAULT or RULE:pattern/replacement/[LU]", text)
		}
		text = text[len(m[0]):]
		var rule certificateRule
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

func (r *certificateRule) compile(pattern, replacement, letterCase string) (err error) {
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
		case java[i] == '\\': // certificateRuleSyntax guarantees another character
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

// foldsToASCII holds the Kelvin sign and the long s. With the flag i, Go matches them with k and s, but Java does not.
const foldsToASCII = "\u212a\u017f"

var ignoreCaseFlag = regexp.MustCompile(`\(\?[a-zA-Z]*i`)

// Apply returns the user name for a distinguished name. It fails if no rule matches, or if a rule cannot be applied safely.
func (rules CertificateRules) Apply(name string) (string, error) {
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

func (r *certificateRule) convertCase(result string) string {
	switch r.letterCase {
	case "L":
		// Go alone would turn a capital I with a dot into a plain i, and so into another user.
		return strings.ToLower(strings.ReplaceAll(result, "\u0130", "i\u0307"))
	case "U":
		return strings.ToUpper(result)
	}
	return result
}
