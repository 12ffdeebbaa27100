package schema

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
)

const (
	draft4    = `"$schema":"http://json-schema.org/draft-04/schema#",`
	draft2019 = `"$schema":"https://json-schema.org/draft/2019-09/schema",`
	draft2020 = `"$schema":"https://json-schema.org/draft/2020-12/schema",`
)

func TestValidateJSONBoundsItsValue(t *testing.T) {
	s := mustParseNew(t, JSON, `{}`)
	for value, want := range map[string]string{
		`{"a":[1e999999]}`: "too large an exponent", "\"\xff\"": "not UTF-8", `1 2`: "invalid JSON", `{"a":`: "invalid JSON",
		strings.Repeat("[", maxJSONDepth+2) + strings.Repeat("]", maxJSONDepth+2): "levels deep",
	} {
		if err := s.ValidateJSON([]byte(value)); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%.20s: got %v, want %s", value, err, want)
		}
	}
}

func TestValidateJSON(t *testing.T) {
	refs := []Source{
		{"unit.json", `{"enum":["kg"]}`},
		{"common.json", `{"definitions":{"a/b":{"type":"integer"},"unit":{"$ref":"unit.json"}}}`},
		{"tree.json", `{"$recursiveAnchor":true,"items":{"$recursiveRef":"#"}}`},
		{"list.json", `{"items":{"$dynamicRef":"#e"},"$defs":{"e":{"$dynamicAnchor":"e"}}}`},
		{"money", `{"$id":"https://acme.test/money","type":"number"}`},
	}
	for _, c := range []struct{ schema, valid, invalid, reason string }{
		{`{"properties":{"a":{"type":"string"}}}`, `{"a":""}`, `{"a":1}`, "'/a': got number, want string"},
		{`{"$schema":"https://acme.test/meta","type":"null"}`, `null`, `1`, "want null"},
		{`{` + draft4 + `"maximum":1,"exclusiveMaximum":true}`, `0`, `1`, "exclusiveMaximum"},
		{`{` + draft2020 + `"prefixItems":[{"$ref":"#n"}],"items":false,"$defs":{"n":{"$anchor":"n","const":1}}}`, `[1]`, `[1,1]`, "false"},
		{`{` + draft2019 + `"properties":{"a":true},"unevaluatedProperties":false}`, `{"a":1}`, `{"b":1}`, "/b"},
		{`{"$ref":"common.json#/definitions/a~1b"}`, `1`, `1.5`, "want integer"},
		{`{"$id":"https://acme.test/a/b.json","items":{"$ref":"./common.json#/definitions/unit"}}`, `["kg"]`, `["g"]`, "kg"},
		{`{"$ref":"https://acme.test/money"}`, `1`, `"1"`, "want number"},
		{`{"pattern":"^\\p{Alpha}+$"}`, `"ab"`, `"a1"`, "does not match"},
		{`{"pattern":"(?<!x)a(?=b)"}`, `"cab"`, `"xab"`, "does not match"},
		{`{"pattern":"b"}`, `"a\nbc"`, `"a"`, "does not match"},
		{`{"$ref":"money","const":1}`, `2`, `"1"`, "want number"},
		{`{"required":["a"]}`, `{"a":null}`, `{}`, "missing property 'a'"},
		{`{"items":{"multipleOf":0.01}}`, `[19.99]`, `[1,0.001]`, "'/1': multipleOf: got 0.001, want 0.01"},
		{`{"$ref":"http://json-schema.org/draft-07/schema#"}`, `{}`, `1`, "want boolean or object"},
		{`{"$ref":"tree.json","$recursiveAnchor":true,"maxItems":1,` + draft2019 + `"title":"t"}`, `[[1]]`, `[[1,2]]`, "'/0': maxItems: got 2, want 1"},
		{`{"$ref":"list.json",` + draft2020 + `"$defs":{"e":{"$dynamicAnchor":"e","const":1}}}`, `[1]`, `[2]`, "'/0': value must be 1"},
		{`{"format":"date-time"}`, `"2016-12-31t23:59:60.5z"`, `"2016-12-31 23:59:59"`, "not valid date-time"},
		{`{"format":"date"}`, `"2024-02-29"`, `"2023-02-29"`, "not valid date"},
		{`{"format":"time"}`, `"08:30:00+01:00"`, `"08:30"`, "not valid time"},
		{`{"format":"email"}`, `"a@acme.test"`, `"A <a@acme.test>"`, "not valid email"},
		{`{"format":"ipv4"}`, `"127.0.0.1"`, `"::1"`, "not valid ipv4"},
		{`{"format":"ipv6"}`, `"::1"`, `"127.0.0.1"`, "not valid ipv6"},
		{`{"format":"uri"}`, `"urn:a"`, `"https://acme.test/a b"`, "not valid uri"},
		{`{"format":"uuid"}`, `"2eb8aa08-aa98-11ea-b4aa-73b441d16380"`, `"2eb8aa08"`, "not valid uuid"},
		{`true`, `1`, `1 2`, "invalid JSON"},
	} {
		s := mustParseNew(t, JSON, c.schema, refs...)
		if err := s.ValidateJSON([]byte(c.valid)); err != nil {
			t.Errorf("%s rejects %s: %v", c.schema, c.valid, err)
		}
		if err := s.ValidateJSON([]byte(c.invalid)); !strings.Contains(fmt.Sprint(err), c.reason) {
			t.Errorf("%s with %s: got %v, want %s", c.schema, c.invalid, err, c.reason)
		}
	}
}

// doublingJSON returns a schema that applies its last definition 2^levels times.
func doublingJSON(draft, keyword string, levels int, last string) string {
	definitions := join(levels, func(i int) string {
		return fmt.Sprintf(`"d%d":{%q:[{"$ref":"#/definitions/d%[3]d"},{"title":"t","$ref":"#/definitions/d%[3]d"}]}`, i, keyword, i+1)
	})
	return fmt.Sprintf(`{%s"$ref":"#/definitions/d0","definitions":{%s,"d%d":%s}}`, draft, definitions, levels, last)
}

func join(n int, element func(int) string) string {
	elements := make([]string, n)
	for i := range elements {
		elements[i] = element(i)
	}
	return strings.Join(elements, ",")
}

func TestValidateJSONIsBounded(t *testing.T) {
	for _, c := range [][2]string{
		{doublingJSON("", "oneOf", 60, `{"type":"string"}`), `1`},
		{doublingJSON(draft2020, "allOf", 60, `{"type":"integer"}`), `1`},
		{`{"pattern":"^(?=a)(a|aa|a+)*\\1$"}`, `"` + strings.Repeat("a", 100) + `!"`},
	} {
		if err := mustParseNew(t, JSON, c[0]).ValidateJSON([]byte(c[1])); !errors.Is(err, ErrTooComplex) {
			t.Errorf("%.100s: got %v", c[0], err)
		}
	}
}

func TestValidateJSONStopsAtCycle(t *testing.T) {
	err := mustParseNew(t, JSON, `{"allOf":[{"$ref":"#"}]}`).ValidateJSON([]byte(`1`))
	if err == nil || !strings.Contains(err.Error(), "reference cycle") {
		t.Errorf("got %v, want a reference cycle", err)
	}
}

func TestValidateJSONAcceptsLargeValue(t *testing.T) {
	alternatives := join(10, func(i int) string {
		return fmt.Sprintf(`{"type":"object","required":["kind"],"properties":{"kind":{"const":%d},"price":{"minimum":0}}}`, i)
	})
	items := join(10_000, func(i int) string { return fmt.Sprintf(`{"kind":%d,"price":%d.25}`, i%10, i) })
	s := mustParseNew(t, JSON, `{"uniqueItems":true,"items":{"oneOf":[`+alternatives+`]}}`)
	synctest.Test(t, func(t *testing.T) { // so that only the steps are limited
		if err := s.ValidateJSON([]byte("[" + items + "]")); err != nil {
			t.Error(err)
		}
	})
}

func TestFilesAreNeverRead(t *testing.T) {
	file := filepath.Join(t.TempDir(), "local.json")
	if err := os.WriteFile(file, []byte(`{}`), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Chdir(filepath.Dir(file))
	for _, ref := range []string{"local.json", "file://" + filepath.ToSlash(file)} {
		s := mustParse(t, JSON, fmt.Sprintf(`{"$ref":%q}`, ref))
		for _, err := range []error{s.Validate(), s.ValidateJSON([]byte("1"))} {
			if !strings.Contains(fmt.Sprint(err), "not among the schema's references") {
				t.Errorf("%s: got %v", ref, err)
			}
		}
	}
}
