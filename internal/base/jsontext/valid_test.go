package jsontext

import (
	"encoding/json"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func TestValidAgreesWithTheStandardLibrary(t *testing.T) {
	tokens := []string{
		"{", "}", "[", "]", ",", ":", `"`, `"a"`, `"a":`, `\`, `\u`, "d800", "0", "1", "-", ".", "e", "E", "+", "true", "tru", "null", "false",
		" ", "\t", "\n", "\f", "\x00", "\x1f", "\x7f", "\xff", "é", "/", "'",
	}
	check := func(text string) bool { return Valid([]byte(text)) == json.Valid([]byte(text)) }
	rapid.Check(t, func(t *rapid.T) {
		for _, parts := range rapid.SliceOfN(rapid.SliceOfN(rapid.SampledFrom(tokens), 0, 6), 50, 50).Draw(t, "texts") {
			for _, around := range [][2]string{{"", ""}, {"[", "]"}, {`"`, `"`}, {`{"a":`, "}"}} {
				if text := around[0] + strings.Join(parts, "") + around[1]; !check(text) {
					t.Fatalf("%q", text)
				}
			}
		}
	})
	for _, depth := range []int{maxDepth, maxDepth + 1, 10_000_000} {
		if !check(strings.Repeat("[", depth) + strings.Repeat("]", depth)) {
			t.Errorf("depth %d", depth)
		}
	}
}
