package main

import (
	"encoding/json"
	"strings"
	"testing"
)

// TestTextWriter checks that the result does not depend on how the text is split into writes.
func TestTextWriter(t *testing.T) {
	for in, want := range map[string]string{
		"a\tb\n": "a\tb\n",
		"München 👩\u200d💻 \u00a0 שלום": "München 👩\u200d💻 \u00a0 שלום",
		"\x1b]0;title\a\r\x00":         `\x1b]0;title\x07\r\x00`,
		"\x7f\u009b\u202e\u2028":       `\u007f\u009b\u202e\u2028`,
		"\xff\x9b\xe2\x80":             `\xff\x9b\xe2\x80`,
		"cut \x1b":                     `cut \x1b`,
		eraseLine + "\x1b[K":           "\r\x1b[K" + `\x1b[K`,
	} {
		for size := 1; size <= len(in); size++ {
			var out strings.Builder
			w := newTextWriter(&out)
			for rest := in; rest != ""; rest = rest[min(size, len(rest)):] {
				if _, err := w.Write([]byte(rest[:min(size, len(rest))])); err != nil {
					t.Fatal(err)
				}
			}
			w.flush()
			if out.String() != want {
				t.Errorf("%q in writes of %d bytes became %q; want %q", in, size, out.String(), want)
			}
		}
	}
}

func TestTextWriterKeepsMeaningOfJSON(t *testing.T) {
	const name = "\\\x7f\x1b\r\u009b\u202e\\"
	var out strings.Builder
	var got string
	if err := writeJSON(newTextWriter(&out), name); err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal([]byte(out.String()), &got); err != nil || got != name || strings.ContainsAny(out.String(), "\x7f\u009b\u202e") {
		t.Errorf("%q reads as %q (%v); want %q, escaped", out.String(), got, err, name)
	}
}
