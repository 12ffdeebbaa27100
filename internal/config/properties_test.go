package config

import (
	"bufio"
	"encoding/json"
	"maps"
	"os"
	"testing"
)

// TestPropertiesMatchJava compares with the recorded results of java.util.Properties (JDK 17) for Latin-1 files:
// handwritten cases, then random strings of the special characters.
func TestPropertiesMatchJava(t *testing.T) {
	f, err := os.Open("testdata/properties.jsonl")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	cases := 0
	for lines := bufio.NewScanner(f); lines.Scan(); cases++ {
		var c struct {
			File       string
			Rejected   bool
			Properties Map
		}
		if err := json.Unmarshal(lines.Bytes(), &c); err != nil {
			t.Fatal(err)
		}
		got, err := ParseProperties(latin1(c.File))
		if (err != nil) != c.Rejected {
			t.Errorf("%q: error %v, rejected by Java: %v", c.File, err, c.Rejected)
		} else if !maps.Equal(got, c.Properties) {
			t.Errorf("parsing %q: got %q, want %q as in Java", c.File, got, c.Properties)
		}
	}
	if cases < 600 {
		t.Errorf("read %d cases, want at least 600", cases)
	}
}

func latin1(s string) []byte {
	var b []byte
	for _, r := range s {
		b = append(b, byte(r))
	}
	return b
}

func FuzzParseProperties(f *testing.F) {
	f.Add([]byte("a=b\\\n c\nd:\\u0041"))
	f.Fuzz(func(t *testing.T, file []byte) {
		m, err := ParseProperties(file)
		if err == nil && len(m) > len(file) {
			t.Fatalf("parsed %d properties from only %d bytes", len(m), len(file))
		}
	})
}
