package mapping

import (
	"strings"
	"testing"
)

// applyKerberosRules parses a comma-separated list of rules, and applies it to a principal in the usual notation.
func applyKerberosRules(list, principal string) (string, error) {
	rules, err := ParseKerberosRules(strings.Split(list, ","), "EXAMPLE.COM")
	if err != nil {
		return "", err
	}
	at := strings.LastIndex(principal, "@")
	return rules.Apply(strings.Split(principal[:max(at, 0)], "/"), principal[at+1:])
}

func TestKerberosRulesMatchKafka(t *testing.T) {
	for _, row := range vectors(t, "kerberos.tsv") {
		got, err := applyKerberosRules(row[0], row[1])
		if err != nil && strings.HasPrefix(err.Error(), "invalid rule") {
			t.Fatal(err)
		}
		if err != nil {
			got = "(no match)"
		}
		if got != row[2] {
			t.Errorf("%s maps %s to %q, want %q", row[0], row[1], got, row[2])
		}
	}
}

func TestKerberosRulesReject(t *testing.T) {
	for _, c := range []struct{ rules, principal, want string }{
		{"default", "a@B", "want DEFAULT or RULE:"},
		{"RULE:[:$1]", "a@B", "want DEFAULT or RULE:"},
		{"RULE:[1:$1]((a|b)c)", "a@B", "cannot contain parentheses"},
		{"RULE:[1:$1](a{1,2})", "a@B", "a comma always ends a rule"},
		{"RULE:[1:$1]s/a/b", "a@B", "want DEFAULT or RULE:"},
		{"RULE:[1:$2]", "a@B", "the format has $2"},
		{"RULE:[1:a$]", "a@B", "the format has $"},
		{"RULE:[1:$1]([a)", "a@B", "invalid rule"},
		{"RULE:[1:$1]([[:alpha:]]+)", "bob@B", "a POSIX class"},
		{"RULE:[1:$1]s/.*/$1/", "a@B", "no such group"},
		{`RULE:[1:$1]s/a/\/`, "a@B", "ends with a backslash"},
		{"RULE:[1:$1]s/.*//", "a@B", "cannot be empty"},
		{"RULE:[1:$1]s/(?i)kafka/admin/", "\u212aafka@B", "case-insensitive"},
		{"DEFAULT", "a@B", "the realm B is not the default realm EXAMPLE.COM"},
	} {
		if name, err := applyKerberosRules(c.rules, c.principal); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s maps %s to %q, %v; want an error with %q", c.rules, c.principal, name, err, c.want)
		}
	}
	if _, err := ParseKerberosRules(nil, "EXAMPLE.COM"); err == nil {
		t.Error("an empty list was accepted")
	}
}
