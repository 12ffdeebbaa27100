package records

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// TestEditsOfDecodedData checks which changes of a decoded value count as edits.
func TestEditsOfDecodedData(t *testing.T) {
	const restored, edited, rounded = "", "the value was edited", "only the last digits"
	for _, c := range []struct{ printed, given, want string }{
		{`{"a":1,"b":[true,null]}`, ` { "b" : [ true, null ], "a" : 1 }`, restored},
		{`"é/"`, `"\u00e9\/"`, restored},
		{`[1.0,100000000000000000000,0.05,-0,1.50]`, `[1,1e+20,5e-2,0,1.5]`, restored},
		{`9223372036854775807`, `9223372036854775807`, restored},
		{`null`, `null`, restored},
		{`{"id":9223372036854775807}`, `{"id":9223372036854776000}`, rounded},
		{`9007199254740993`, `9007199254740992`, rounded},
		{`{"a":1,"b":2}`, `{"a":2,"b":1}`, edited},
		{`{"a":1}`, `{"b":1}`, edited},
		{`{"a":1}`, `{"a":1,"b":null}`, edited},
		{`[1,2]`, `[2,1]`, edited},
		{`[[1],2]`, `[[1,2]]`, edited},
		{`1`, `"1"`, edited},
		{`1`, `10`, edited},
		{`1`, `-1`, edited},
		{`true`, `false`, edited},
		{`[]`, `{}`, edited},
	} {
		original := appendOriginal(nil, "value", &Original{Bytes: []byte("\xff")}, []byte(c.printed))
		line := `{"value":` + c.given + `,"value_format":"cbor"` + string(original) + "}"
		var r kgo.Record
		err := (&LineParser{Syntax: SyntaxRecords}).parse([]byte(line), &r)
		switch {
		case c.want == restored && (err != nil || string(r.Value) != "\xff"):
			t.Errorf("%s as %s: got %q, %v, want the original bytes", c.printed, c.given, r.Value, err)
		case c.want != restored && (err == nil || !strings.Contains(err.Error(), c.want)):
			t.Errorf("%s as %s: got %q, %v, want %q", c.printed, c.given, r.Value, err, c.want)
		}
	}
}
