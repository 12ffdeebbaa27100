package schema

import (
	"fmt"
	"strings"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"pgregory.net/rapid"
)

// keywordTemplates has keywords that are valid from one draft to another. S stands for a subschema, V for a value and N for
// a small number.
var keywordTemplates = []struct {
	first, last int
	templates   string
}{
	{4, 2020, `"type":"integer" "type":["number","null"] "type":["string","boolean"] "type":"array" "type":"object"
		"enum":[V,"b"] "allOf":[S,S] "anyOf":[S,S] "oneOf":[S,S] "not":S "allOf":[{"$ref":"#/definitions/d"}]
		"minimum":N "maximum":N "multipleOf":1.5 "minLength":N "maxLength":N "pattern":"^a" "format":"date"
		"items":S "minItems":N "maxItems":N "uniqueItems":true "minProperties":N "maxProperties":N "required":["a"]
		"properties":{"a":S,"b":S} "patternProperties":{"a":S} "additionalProperties":S "additionalProperties":false`},
	{4, 4, `"minimum":N,"exclusiveMinimum":true "maximum":N,"exclusiveMaximum":true`},
	{4, 7, `"dependencies":{"a":["b"],"b":S}`},
	{4, 2019, `"items":[S] "items":[S],"additionalItems":S`},
	{6, 2020, `"exclusiveMinimum":N "exclusiveMaximum":N`},
	// Earlier drafts ignore the siblings of $ref, but the library applies some.
	{2019, 2020, `"$ref":"#/definitions/d"`},
	// The drafts that do not define these ignore them.
	{4, 2020, `"const":V "contains":S "propertyNames":S "if":S,"then":S "if":S,"then":S,"else":S "prefixItems":[S]
		"contains":S,"minContains":N "contains":S,"maxContains":N "dependentRequired":{"a":["b"]} "dependentSchemas":{"a":S}
		"unevaluatedItems":S "unevaluatedItems":false "unevaluatedProperties":S "unevaluatedProperties":false`},
}

func drawJSONValue(t *rapid.T, depth int) string {
	values := strings.Fields(`null true 0 1 1.0 1.5 3 "" "a" "aé" "2024-02-29" [] {}`)
	if depth > 0 {
		values = append(values, strings.Fields(`[V] [V,V] [V,V,V] {"a":V} {"b":V} {"a":V,"b":V} {"b":V,"ab":V,"c":V}`)...)
	}
	return expand(rapid.SampledFrom(values).Draw(t, "value"), "V", func() string { return drawJSONValue(t, depth-1) })
}

func expand(template, placeholder string, draw func() string) string {
	parts := strings.Split(template, placeholder)
	for i := 1; i < len(parts); i++ {
		parts[i] = draw() + parts[i]
	}
	return strings.Join(parts, "")
}

func drawJSONSchema(t *rapid.T, templates []string, depth int) string {
	if depth == 0 {
		return "{}"
	}
	keywords := rapid.SliceOfN(rapid.SampledFrom(templates), 1, 4).Draw(t, "keywords")
	text := strings.Join(keywords, ",")
	text = strings.NewReplacer(":S", ":<S>", "[S", "[<S>", ",S", ",<S>", ":N", ":<N>").Replace(text)
	text = expand(text, "V", func() string { return drawJSONValue(t, 1) })
	text = expand(text, "<N>", func() string { return fmt.Sprint(rapid.IntRange(0, 2).Draw(t, "number")) })
	return "{" + expand(text, "<S>", func() string { return drawJSONSchema(t, templates, depth-1) }) + "}"
}

// TestValidateJSONMatchesLibrary compares verdicts with an independent validator.
func TestValidateJSONMatchesLibrary(t *testing.T) {
	for name, draft := range jsonDrafts {
		var templates []string
		for _, k := range keywordTemplates {
			if k.first <= draft && draft <= k.last {
				templates = append(templates, strings.Fields(k.templates)...)
			}
		}
		rapid.Check(t, func(rt *rapid.T) {
			for range 10 {
				text := fmt.Sprintf(`{"$schema":"http://json-schema.org/%s","definitions":{"d":{"properties":{"a":{"minimum":1}}}},"allOf":[%s]}`,
					name, drawJSONSchema(rt, templates, 3))
				compareWithLibrary(rt, mustParse(t, JSON, text))
			}
		})
	}
}

func compareWithLibrary(t *rapid.T, s *Schema) {
	decode := func(text string) any {
		v, err := jsonschema.UnmarshalJSON(strings.NewReader(text))
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
	compiler := jsonschema.NewCompiler()
	if err := compiler.AddResource(rootURL, decode(s.Text())); err != nil {
		t.Fatal(err)
	}
	oracle, err := compiler.Compile(rootURL)
	if err != nil {
		t.Fatal(err)
	}
	for range 10 {
		value := drawJSONValue(t, 2)
		got := s.ValidateJSON([]byte(value))
		if want := oracle.Validate(decode(value)); (got == nil) != (want == nil) {
			t.Fatalf("%s with %s: got %v, want %v", s.Text(), value, got, want)
		}
	}
}
