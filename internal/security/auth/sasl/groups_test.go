package sasl

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/travisjeffery/jocko/internal/config"
)

func TestSubjectKeepsUnicodeSpaces(t *testing.T) {
	p := newProvider(t)
	send := p.start(t, config.Map{})
	for subject, want := range map[string]string{" admin\t": "admin", "admin\u00a0": "admin\u00a0", "\u3000admin": "\u3000admin"} {
		all := validClaims()
		all["sub"] = subject
		if id := send(bearer(p.sign(t, all))).Identity; id == nil || id.Principal.Name != want {
			t.Errorf("%+q: got %+v, want %+q", subject, id, want)
		}
	}
}

func TestGroupsClaim(t *testing.T) {
	var many strings.Builder
	for i := range maxGroups + 1 {
		fmt.Fprintf(&many, "%d,", i)
	}
	p := newProvider(t)
	for _, c := range []struct{ name, delimiter, claims, want string }{
		{"", ",", `{"groups": ["a"], "": ["b"]}`, "[]"},
		{"groups", ",", `{}`, "[]"},
		{"groups", ",", `{"groups": null}`, "[]"},
		{"groups", ",", `{"groups": ["b", "CN=a,O=x", "", "b"]}`, `["CN=a,O=x" "b"]`},
		{"groups", ",", `{"groups": "b, a"}`, `["a" "b"]`},
		{"groups", ",", `{"groups": ["a\u00a0", "\u2003b", "c\u0001"]}`, `["a\u00a0" "c\x01" "\u2003b"]`},
		{"groups", "", `{"groups": "CN=a,O=x"}`, `["CN=a,O=x"]`},
		{"scope", " ", `{"scope": "b a"}`, `["a" "b"]`},
		{"$.realm_access.roles", ",", `{"realm_access": {"roles": ["a"]}, "roles": ["b"]}`, `["a"]`},
		{"https://example.com/groups", ",", `{"https://example.com/groups": ["a"]}`, `["a"]`},
		{"access.kafka.prod.roles", ",", `{"access": {"kafka.prod": {"roles": ["a"]}}}`, `["a"]`},
		{"groups", ",", `{"groups": ["a", 1]}`, "not a string"},
		{"groups", ",", `{"groups": {"a": true}}`, "neither a string nor an array"},
		{"groups", ",", `{"_claim_names": {"groups": "src1"}}`, "too many groups"},
		{"groups", ",", `{"hasgroups": true}`, "too many groups"},
		{"groups", ",", `{"groups": "` + many.String() + `"}`, "more than 1000 groups"},
	} {
		send := p.start(t, config.Map{
			"sasl.oauthbearer.groups.claim.name": c.name, "sasl.oauthbearer.groups.claim.delimiter": c.delimiter,
		})
		all := validClaims()
		if err := json.Unmarshal([]byte(c.claims), &all); err != nil {
			t.Fatal(err)
		}
		var got string
		if step := send(bearer(p.sign(t, all))); step.Identity != nil {
			got = fmt.Sprintf("%q", step.Identity.Groups)
		} else {
			got = step.Err.Reason
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s in %.100s: got %.100s, want %s", c.name, c.claims, got, c.want)
		}
	}
}
