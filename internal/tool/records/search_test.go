package records

import "testing"

func TestContainsText(t *testing.T) {
	for _, c := range []struct {
		data, text string
		want       bool
	}{
		{`{"city":"M\u00fcnchen"}`, "münchen", true},
		{`{"city":"M\u00DCNCHEN"}`, "münchen", true},
		{`{"city":"M\u00fcnchen"}`, `m\u00fcnchen`, true},
		{`{"url":"http:\/\/x"}`, "http://x", true},
		{`"a \"b\" c"`, `"b"`, true},
		{`"\ud83d\ude00\u00e9"`, "😀é", true},
		{`"\ud83d\u00e9"`, "é", true},
		{`C:\x\u12 \u00e9\`, `\x\u12 é\`, true},
		{`"M\\u00fcnchen"`, "münchen", false},
		{`"M\u00f6nchen"`, "münchen", false},
	} {
		if got := ContainsText([]byte(c.data), []byte(c.text)); got != c.want {
			t.Errorf("%s in %s: got %v, want %v", c.text, c.data, got, c.want)
		}
	}
}
