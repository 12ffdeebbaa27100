package certs

import (
	"encoding/hex"
	"os"
	"strings"
	"testing"
)

// vectors returns the rows of a file that testdata/Vectors.java wrote.
func vectors(t testing.TB, name string) (rows [][]string) {
	t.Helper()
	for line := range strings.Lines(string(readTestdata(t, name))) {
		rows = append(rows, strings.Split(strings.TrimSuffix(line, "\n"), "\t"))
	}
	if len(rows) == 0 {
		t.Fatalf("%s is empty", name)
	}
	return rows
}

func readTestdata(t testing.TB, name string) []byte {
	t.Helper()
	data, err := os.ReadFile("testdata/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func TestDistinguishedNameMatchesJava(t *testing.T) {
	for _, row := range vectors(t, "names.tsv") {
		der, _ := hex.DecodeString(row[0])
		want, _ := hex.DecodeString(row[1])
		if got, err := DistinguishedName(der); err != nil || got != string(want) {
			t.Errorf("%x: got %q, %v; want %q", der, got, err, want)
		}
	}
}

// Clients control their distinguished names, so no name may cause a panic.
func FuzzDistinguishedName(f *testing.F) {
	for _, row := range vectors(f, "names.tsv") {
		der, _ := hex.DecodeString(row[0])
		f.Add(der)
	}
	f.Fuzz(func(_ *testing.T, der []byte) { _, _ = DistinguishedName(der) })
}
