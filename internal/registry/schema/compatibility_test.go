package schema

import (
	"encoding/json"
	"os"
	"strings"
	"testing"
)

func mustParse(t testing.TB, typ Type, text string, refs ...Source) *Schema {
	t.Helper()
	s, err := Parse(t.Context(), typ, text, refs)
	if err != nil {
		t.Fatalf("%.2000s: %v", text, err)
	}
	return s
}

func mustCompare(t testing.TB, reader, writer *Schema) []string {
	t.Helper()
	reasons, err := CheckCompatibility(t.Context(), reader, writer)
	if err != nil {
		t.Fatal(err)
	}
	return reasons
}

// The file has the BACKWARD verdicts of Confluent Schema Registry 8.2.3 for generated pairs of schemas.
func TestConfluentVerdicts(t *testing.T) {
	text, err := os.ReadFile("testdata/verdicts.jsonl")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		var v struct {
			Type           Type
			Name, Old, New string
			Backward       bool
		}
		if err := json.Unmarshal([]byte(line), &v); err != nil {
			t.Fatal(err)
		}
		reasons := mustCompare(t, mustParse(t, v.Type, v.New), mustParse(t, v.Type, v.Old))
		if v.Backward != (len(reasons) == 0) {
			t.Errorf("%s %s: want compatible = %v, got %q", v.Type, v.Name, v.Backward, reasons)
		}
	}
}
