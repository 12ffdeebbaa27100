package sasl

import (
	"maps"
	"strings"
	"testing"
)

func TestParseJAAS(t *testing.T) {
	for text, want := range map[string]map[string]string{
		`a.B required;`: {},
		` a.B  OPTIONAL x="1" y = 'it"s' z=w-1.$ ; `: {"x": "1", "y": `it"s`, "z": "w-1.$"},
		"a.B required /* x=1 */ y=b // z=c\n;":       {"y": "b"},
		`a.B required "user_a@b"="; // =" x="";`:     {"user_a@b": "; // =", "x": ""},
		`a.B required x="\"\\\t\101\400\351\qé";`:    {"x": "\"\\\tA 0éqé"},
	} {
		got, err := ParseJAAS(text)
		if err != nil || got.Module != "a.B" || !maps.Equal(got.Options, want) {
			t.Errorf("ParseJAAS(%q) = %q, %v; want %q", text, got, err, want)
		}
	}
}

func TestJAASErrorsQuoteNoSecret(t *testing.T) {
	for text, want := range map[string]string{
		``:                                       "a login module",
		`a.B secret;`:                            "offset 4: expected a control flag",
		`a.B required x="secret"`:                "final semicolon",
		`a.B required x="secret;`:                "offset 15: expected a word or a quoted value",
		`a.B required x=a secret;`:               "= after the option name",
		`a.B required x=a!secret;`:               "an option",
		`a.B required x=;`:                       "a word",
		`a.B required; c.D required x="secret";`: "only one login module",
	} {
		_, err := ParseJAAS(text)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("ParseJAAS(%q): got %v, want %q", text, err, want)
		}
	}
}

func FuzzJAAS(f *testing.F) {
	f.Add(`a.B required x="\1" /* */ y='z';`)
	f.Add("\\\"\n\r\x00\xff")
	f.Fuzz(func(t *testing.T, s string) {
		_, _ = ParseJAAS(s)
		j, err := ParseJAAS("m required " + QuoteJAAS(s) + "=" + QuoteJAAS(s) + ";")
		if err != nil || !maps.Equal(j.Options, map[string]string{s: s}) {
			t.Errorf("quoted %q was parsed as %q, %v", s, j.Options, err)
		}
	})
}
