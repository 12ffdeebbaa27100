package schema

import "testing"

// mustParseNew also validates the schema, and checks that its canonical texts are fixed points.
func mustParseNew(t testing.TB, typ Type, text string, refs ...Source) *Schema {
	t.Helper()
	s := mustParse(t, typ, text, refs...)
	if err := s.Validate(); err != nil {
		t.Fatalf("%.2000s: %v", text, err)
	}
	stored := mustParse(t, typ, s.Text(), refs...)
	normalized := mustParse(t, typ, s.Normalized(), refs...)
	for _, c := range [][2]string{
		{stored.Text(), s.Text()},
		{stored.Normalized(), s.Normalized()},
		{normalized.Text(), s.Normalized()},
		{normalized.Normalized(), s.Normalized()},
	} {
		if c[0] != c[1] {
			t.Fatalf("parsing changes\n%.4000s\nto\n%.4000s", c[1], c[0])
		}
	}
	return s
}
