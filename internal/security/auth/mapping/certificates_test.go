package mapping

import (
	"os"
	"strings"
	"testing"
)

// vectors returns the rows of a file that testdata/Vectors.java wrote.
func vectors(t testing.TB, name string) (rows [][]string) {
	t.Helper()
	data, err := os.ReadFile("testdata/" + name)
	if err != nil || len(data) == 0 {
		t.Fatalf("%s is missing or empty: %v", name, err)
	}
	for line := range strings.Lines(string(data)) {
		rows = append(rows, strings.Split(strings.TrimSuffix(line, "\n"), "\t"))
	}
	return rows
}

func TestCertificateRulesMatchKafka(t *testing.T) {
	for _, row := range vectors(t, "certificates.tsv") {
		rules, err := ParseCertificateRules(row[0])
		if err != nil {
			t.Fatal(err)
		}
		got, err := rules.Apply(row[1])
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
		rules, err := ParseCertificateRules(c.rule)
		if err != nil {
			t.Fatal(err)
		}
		if got, _ := rules.Apply(c.name); got == "admin" {
			t.Errorf("%s maps %+q to admin", c.rule, c.name)
		}
	}
}

func TestBacktrackingIsBounded(t *testing.T) {
	rules, err := ParseCertificateRules(`RULE:^(?!x)(a|aa)+\1$/b/,DEFAULT`)
	if err != nil {
		t.Fatal(err)
	}
	if name, err := rules.Apply(strings.Repeat("a", 200) + "!"); err == nil {
		t.Errorf("a later rule mapped the name to %s", name)
	}
}

func TestInvalidCertificateRules(t *testing.T) {
	for _, text := range []string{
		"", "default", "DEFAULTS", "RULE:a/b", "RULE:a/b/L/", "RULE:(/b/", "RULE:a/$/", "RULE:a/${b}/", "DEFAULT,RUL:a/b/",
		"RULE:[a-z&&[^b]]/b/", "RULE:[a[b]]/b/", `RULE:\h/b/`, "RULE:^CN=([[:alpha:]]+)$/$1/", "RULE:[^[:^digit:]]/b/",
	} {
		if _, err := ParseCertificateRules(text); err == nil {
			t.Errorf("%q was accepted", text)
		}
	}
}

// Clients choose parts of their distinguished names, so no name may cause a panic.
func FuzzCertificateRules(f *testing.F) {
	for _, row := range vectors(f, "certificates.tsv") {
		f.Add(row[0], row[1])
	}
	f.Fuzz(func(_ *testing.T, text, name string) {
		if rules, err := ParseCertificateRules(text); err == nil {
			_, _ = rules.Apply(name)
		}
	})
}
