package regex

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"
)

// TestPattern compares with Apache Kafka's responses to ConsumerGroupHeartbeat and ListTransactions for the same
// expressions.
func TestPattern(t *testing.T) {
	for _, test := range []struct {
		expr                string
		valid               bool
		matches, nonMatches []string
	}{
		{`\Qa.b\E`, true, []string{"a.b"}, []string{"axb", "a.bc", ""}},
		{`\Qa.b`, true, []string{"a.b"}, []string{"axb", "a.b)", `a.b)\z`, "xa.b"}},
		{`\Q`, true, []string{""}, []string{"a"}},
		{`a\Qb\E*`, true, []string{"a", "abb"}, []string{"ab*"}},
		{`a)|(b`, false, nil, nil},
		{`(a`, false, nil, nil},
		{`a\`, false, nil, nil},
		{`(?i`, false, nil, nil},
		{`(?i)`, true, []string{""}, []string{"a"}},
		{`(?i)ABC`, true, []string{"abc"}, []string{"abcd"}},
		{`a|ab`, true, []string{"a", "ab"}, []string{"abc"}},
		{`a|b`, true, []string{"a", "b"}, []string{"ab", "xa"}},
		{`^a$`, true, []string{"a"}, []string{"a\n"}},
		{`a*?`, true, []string{"", "aaa"}, []string{"aab"}},
		{`(?m)^a$`, true, []string{"a"}, []string{"a\nb", "b\na"}},
		{`.*`, true, []string{"", "a.b"}, []string{"a\nb"}},
		{``, true, []string{""}, []string{"a"}},
		{`x{2,1}`, false, nil, nil},
		{`(?=a)`, false, nil, nil},
	} {
		p, err := Compile(test.expr)
		if (err == nil) != test.valid {
			t.Errorf("%s: %v", test.expr, err)
		}
		if err != nil {
			continue
		}
		for _, s := range test.matches {
			if !p.Matches(s) {
				t.Errorf("%s doesn't match %q", test.expr, s)
			}
		}
		for _, s := range test.nonMatches {
			if p.Matches(s) {
				t.Errorf("%s matches %q", test.expr, s)
			}
		}
	}
}

// TestPatternWhole compares random well-formed expressions with the anchored equivalent in package regexp.
func TestPatternWhole(t *testing.T) {
	rnd := rand.New(rand.NewPCG(5, 6))
	pieces := []string{
		"a", "b", "a|b", "(", ")", "*", "+", "?", "*?", "{2}", "{1,3}", ".", "[ab]",
		"[^a]", "^", "$", `\b`, "(?i)", "(?:", "A", "|", `\Qa\E`,
	}
	compared := 0
	for range 20_000 {
		var expr strings.Builder
		for range 1 + rnd.IntN(7) {
			expr.WriteString(pieces[rnd.IntN(len(pieces))])
		}
		p, err := Compile(expr.String())
		if err != nil {
			continue
		}
		naive := regexp.MustCompile(`\A(?:` + expr.String() + `)\z`)
		for range 20 {
			text := strings.Repeat("x", 6)[:rnd.IntN(7)]
			text = strings.Map(func(rune) rune { return rune("abAB\n"[rnd.IntN(5)]) }, text)
			compared++
			if p.Matches(text) != naive.MatchString(text) {
				t.Fatalf("%s, %q: %v", expr.String(), text, p.Matches(text))
			}
		}
	}
	if compared < 50_000 {
		t.Errorf("only %d comparisons", compared)
	}
}

func TestPatternSizeIsLimited(t *testing.T) {
	var names []string
	for i := range 1000 {
		names = append(names, fmt.Sprintf("%x.orders.(eu|us)", i*7919))
	}
	for _, expr := range []string{strings.Join(names, "|"), `[a-z]{1,249}\.\pL{1,249}\.\d{1,249}`, ".{1000}"} {
		if _, err := Compile(expr); err != nil {
			t.Errorf("%.40s: %v", expr, err)
		}
	}
	for _, item := range []string{"(.?){1000}", "a{1000}", `\pL`, `(?i)[B-\x{1E942}]`, "(?i)[B-\U0001E942]"} {
		if _, err := Compile(strings.Repeat(item, 100)); !IsTooLarge(err) {
			t.Errorf("100 times %s: got %v, want it to be too large", item, err)
		}
	}
}

func TestMatchCostIsLimited(t *testing.T) {
	p, err := Compile(strings.Repeat(".*", 500))
	if err != nil {
		t.Fatal(err)
	}
	m := p.NewMatcher(nil)
	if !m.Matches(strings.Repeat("x", 249)) || m.Err() != nil {
		t.Errorf("the longest topic name did not match: %v", m.Err())
	}
	if m.Matches(strings.Repeat("x", 1000)) || !IsTooLarge(m.Err()) {
		t.Errorf("a long text: got %v, want it to be too costly", m.Err())
	}
}

// The oracle is package regexp, on expressions that anchors cannot alter.
func TestMatcherAgreesWithRegexp(t *testing.T) {
	items := []string{
		"a", "B", "é", ".", "(?s:.)", "[^a]", `\b`, `\B`, "^", "$", "(?m:^)", "(?m:$)", "(?i:b)", "(a|)", "(a*)*", "|",
		"a?", ".*", ".+?", "(ab|a){1,2}", `\n`, `[^\x00-\x{10FFFF}]`,
	}
	letters := []string{"a", "b", "B", "é", "\n", " ", "\xff"}
	random := rand.New(rand.NewPCG(1, 2))
	join := func(parts []string) (s string) {
		for range random.IntN(5) {
			s += parts[random.IntN(len(parts))]
		}
		return s
	}
	for range 1000 {
		expr := join(items)
		p, err := Compile(expr)
		if err != nil {
			t.Fatal(err)
		}
		m, oracle := p.NewMatcher(nil), regexp.MustCompile(`\A(?:`+expr+`)\z`)
		for range 30 {
			if text := join(letters); m.Matches(text) != oracle.MatchString(text) {
				t.Fatalf("%q matches %q: got %v", expr, text, m.Matches(text))
			}
		}
	}
}
