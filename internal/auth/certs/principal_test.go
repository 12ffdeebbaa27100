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

func TestMappingRulesMatchKafka(t *testing.T) {
	for _, row := range vectors(t, "rules.tsv") {
		rules, err := parseMappingRules(row[0])
		if err != nil {
			t.Fatal(err)
		}
		got, err := rules.apply(row[1])
		if err != nil {
			got = "(no match)"
		}
		if got != row[2] {
			t.Errorf("%s maps %s to %q, want %q", row[0], row[1], got, row[2])
		}
	}
}

func TestMappingDoesNotFoldNamesIntoASCII(t *testing.T) {
	for _, c := range []struct{ rule, name string }{
		{"RULE:^CN=(.*)$/$1/L", "CN=adm\u0130n"},
		{"RULE:(?i)^cn=kafka$/admin/", "CN=\u212aafka"},
		{"RULE:(?i)^(?!x)cn=kafka$/admin/", "CN=\u212aafka"},
		{"RULE:(?i)^(?!x)cn=admin$/admin/", "CN=adm\u0130n"},
		{"RULE:(?i)^(?!x)cn=admin$/admin/", "CN=adm\u0131n"},
	} {
		rules, err := parseMappingRules(c.rule)
		if err != nil {
			t.Fatal(err)
		}
		if got, _ := rules.apply(c.name); got == "admin" {
			t.Errorf("%s maps %+q to admin", c.rule, c.name)
		}
	}
}

func TestBacktrackingIsBounded(t *testing.T) {
	rules := must(parseMappingRules(`RULE:^(?!x)(a|aa)+\1$/b/,DEFAULT`))
	if name, err := rules.apply(strings.Repeat("a", 200) + "!"); err == nil {
		t.Errorf("a later rule mapped the name to %s", name)
	}
}

func TestInvalidMappingRules(t *testing.T) {
	for _, text := range []string{
		"", "default", "DEFAULTS", "RULE:a/b", "RULE:a/b/L/", "RULE:(/b/", "RULE:a/$/", "RULE:a/${b}/", "DEFAULT,RUL:a/b/",
		"RULE:[a-z&&[^b]]/b/", "RULE:[a[b]]/b/", `RULE:\h/b/`,
	} {
		if _, err := parseMappingRules(text); err == nil {
			t.Errorf("%q was accepted", text)
		}
	}
}

// Clients control their distinguished names, so no name may cause a panic.
func FuzzPrincipal(f *testing.F) {
	names := vectors(f, "names.tsv")
	for i, row := range vectors(f, "rules.tsv") {
		der, _ := hex.DecodeString(names[i%len(names)][0])
		f.Add(row[0], der)
	}
	f.Fuzz(func(_ *testing.T, text string, der []byte) {
		name, _ := DistinguishedName(der)
		if rules, err := parseMappingRules(text); err == nil {
			_, _ = rules.apply(name)
		}
	})
}
