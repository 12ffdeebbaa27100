package mapping

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/dlclark/regexp2/v2"
)

// KerberosRules is a parsed sasl.kerberos.principal.to.local.rules. The first rule that matches applies. A rule is either
// DEFAULT, which returns the first component of a principal of the default realm, or has the form
//
//	RULE:[components:format](filter)s/pattern/replacement/g/L
//
// in which everything after the brackets is optional.
type KerberosRules struct {
	defaultRealm string
	rules        []kerberosRule
}

type kerberosRule struct {
	text       string // the whole rule, for errors
	components int    // the rule applies only to principals with this number of components
	format     string // $0 stands for the realm, and $1 and $2 for the components
	filter     pattern
	substitute *substitution
	letterCase string // "L", "U" or ""
}

// substitution is the part s/pattern/replacement/g of a rule. It always backtracks, because only that engine finds the same
// sequence of matches as Java. As in Java it has no timeout, because the names that it searches come from a KDC.
type substitution struct {
	pattern     backtrackingPattern
	replacement string // has ${group} and $$
	limit       int    // of the number of replacements, or -1 for all
}

const defaultRule = "DEFAULT"

// The syntax of a rule. It is compiled only for a broker that uses Kerberos.
const (
	selectorSyntax     = `RULE:\[(\d+):([^\]]*)\]`
	filterSyntax       = `(?:\(([^)]*)\))?`
	substitutionSyntax = `(?:s/([^/]*)/([^/]*)/(g?))?`
	letterCaseSyntax   = `/?([LU]?)`
	parameterSyntax    = `\$\d*`
)

// ParseKerberosRules parses a list of rules. It fails for an empty list and for a malformed rule.
func ParseKerberosRules(list []string, defaultRealm string) (KerberosRules, error) {
	if len(list) == 0 {
		return KerberosRules{}, errors.New("there must be at least one rule, such as DEFAULT")
	}
	parsed := KerberosRules{defaultRealm: defaultRealm}
	for _, text := range list {
		rule, err := parseKerberosRule(text)
		if err != nil {
			return KerberosRules{}, fmt.Errorf("invalid rule %s: %w", text, err)
		}
		parsed.rules = append(parsed.rules, rule)
	}
	return parsed, nil
}

func parseKerberosRule(text string) (rule kerberosRule, err error) {
	rule.text = text
	if text == defaultRule {
		return rule, nil
	}
	syntax := regexp.MustCompile(`^` + selectorSyntax + filterSyntax + substitutionSyntax + letterCaseSyntax + `$`)
	offsets := syntax.FindStringSubmatchIndex(text)
	if offsets == nil {
		return rule, errors.New("want DEFAULT or RULE:[components:format](filter)s/pattern/replacement/; " +
			"a comma always ends a rule, and the filter cannot contain parentheses")
	}
	// An empty filter or pattern differs from a missing one.
	hasFilter, hasSubstitution := offsets[2*3] >= 0, offsets[2*4] >= 0
	parts := syntax.FindStringSubmatch(text)
	rule.format, rule.letterCase = parts[2], parts[7]
	if rule.components, err = strconv.Atoi(parts[1]); err != nil {
		return rule, err
	}
	for _, parameter := range regexp.MustCompile(parameterSyntax).FindAllString(rule.format, -1) {
		if index, err := strconv.Atoi(parameter[1:]); err != nil || index > rule.components {
			return rule, fmt.Errorf("the format has %s, but only $0 to $%d exist", parameter, rule.components)
		}
	}
	if hasFilter {
		if rule.filter, err = compilePattern(parts[3]); err != nil {
			return rule, err
		}
	}
	if hasSubstitution {
		rule.substitute, err = compileSubstitution(parts[4], parts[5], parts[6] == "g")
	}
	return rule, err
}

func compileSubstitution(javaPattern, javaReplacement string, replacesAll bool) (*substitution, error) {
	s := &substitution{limit: 1}
	if replacesAll {
		s.limit = -1
	}
	text, err := translatePattern(javaPattern)
	if err != nil {
		return nil, err
	}
	if s.pattern, err = compileBacktracking(text); err != nil {
		return nil, err
	}
	s.pattern.anywhere.MatchTimeout = regexp2.DefaultMatchTimeout
	groups := s.pattern.groupNames()
	// Java fails each login with such a reference. As literal text, the reference would give all principals the same name.
	for _, m := range regexp.MustCompile(`\\.|\$(\d)`).FindAllStringSubmatch(javaReplacement, -1) {
		if m[1] != "" && int(m[1][0]-'0') >= len(groups) {
			return nil, fmt.Errorf("the replacement has %s, but the pattern has no such group", m[0])
		}
	}
	s.replacement, err = translateReplacement(javaReplacement, groups)
	return s, err
}

// Apply returns the user name for the principal with the given components and realm, such as ["kafka", "host"] and
// "EXAMPLE.COM". It fails if no rule matches, or if the first matching rule returns a name that is empty or contains "/" or "@".
// As in Kafka, it also fails for a principal with more than two components, or with "/" or "@" inside a component.
func (k KerberosRules) Apply(components []string, realm string) (string, error) {
	parameters := append([]string{realm}, components...)
	if len(components) < 1 || len(components) > 2 || strings.ContainsAny(strings.Join(parameters, ""), "/@") {
		return "", errors.New("the rules apply only to principals of the forms user@REALM and user/host@REALM")
	}
	for _, rule := range k.rules {
		name, matched, err := rule.apply(parameters, k.defaultRealm)
		switch {
		case err != nil:
			return "", fmt.Errorf("rule %s: %w", rule.text, err)
		case !matched:
			continue
		case name == "" || strings.ContainsAny(name, "/@"):
			return "", fmt.Errorf("rule %s returns %q, but a user name cannot be empty or contain / or @", rule.text, name)
		}
		return convertCase(name, rule.letterCase), nil
	}
	if realm != k.defaultRealm {
		return "", fmt.Errorf("no rule matches, and the realm %s is not the default realm %s", realm, k.defaultRealm)
	}
	return "", errors.New("no rule matches")
}

// apply returns the result of a rule for the realm and the components in parameters, without the change of letter case.
func (r *kerberosRule) apply(parameters []string, defaultRealm string) (name string, matched bool, err error) {
	if r.text == defaultRule {
		return parameters[1], parameters[0] == defaultRealm, nil
	}
	if len(parameters)-1 != r.components {
		return "", false, nil
	}
	name = expandFormat(r.format, parameters)
	if err := checkCaseFolding(r.text, name); err != nil {
		return "", false, err
	}
	if r.filter != nil {
		if matched, err := r.filter.matches(name); !matched {
			return "", false, err
		}
	}
	if s := r.substitute; s != nil {
		name, err = s.pattern.anywhere.Replace(name, s.replacement, -1, s.limit)
	}
	return name, true, err
}

// expandFormat replaces each $N in format with parameters[N]. parseKerberosRule has checked the numbers.
func expandFormat(format string, parameters []string) string {
	parts := strings.Split(format, "$")
	for i, part := range parts[1:] {
		literal := strings.TrimLeft(part, "0123456789")
		index, _ := strconv.Atoi(part[:len(part)-len(literal)])
		parts[i+1] = parameters[index] + literal
	}
	return strings.Join(parts, "")
}
