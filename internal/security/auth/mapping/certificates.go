// Package mapping implements Kafka's rules that derive a user name from an authenticated name: from the distinguished name of a
// client certificate, or from a Kerberos principal. The rules contain regular expressions in Java's syntax.
package mapping

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
)

// CertificateRules is a parsed ssl.principal.mapping.rules (KIP-371). The first rule that matches applies.
type CertificateRules []certificateRule

type certificateRule struct {
	pattern     pattern // nil for DEFAULT
	source      string  // pattern, as the rule has it
	replacement string  // in the syntax of regexp.Regexp.Expand
	letterCase  string  // "L", "U" or ""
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
	r.source = pattern
	if r.pattern, err = compilePattern(pattern); err != nil {
		return err
	}
	r.replacement, err = translateReplacement(replacement, r.pattern.groupNames())
	return err
}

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
		if err := checkCaseFolding(r.source, name); err != nil {
			return "", err
		}
		return convertCase(result, r.letterCase), nil
	}
	return "", fmt.Errorf("no rule in ssl.principal.mapping.rules matches %q", name)
}
