package client

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/travisjeffery/jocko/internal/security/auth"
	"github.com/travisjeffery/jocko/internal/security/auth/acl"
)

func TestNewNamesCannotLookLikeOthers(t *testing.T) {
	changeQuota := func(name string, remove bool) error {
		return CheckQuotaChange(kadm.AlterClientQuotaEntry{
			Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: &name}},
			Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Remove: remove}},
		})
	}
	for name, isValid := range map[string]bool{
		"bob": true, "CN=Bob Smith,O=Example": true, "zoë": true,
		"bob ": false, " bob": false, " ": false, "bob\t": false, "bob\u00a0": false, "bob\u200b": false, "\ufeffbob": false,
	} {
		for kind, err := range map[string]error{
			"user":      CheckNewUserName(name),
			"principal": CheckCanMatch(acl.ACL{Type: auth.Group, Name: "g", Principal: "Group:" + name, Host: "*"}),
			"resource":  CheckCanMatch(acl.ACL{Type: auth.Group, Name: name, Principal: "User:bob", Host: "*"}),
			"quota":     changeQuota(name, false),
		} {
			if (err == nil) != isValid {
				t.Errorf("%s %q: got %v", kind, name, err)
			}
		}
		if err := changeQuota(name, true); err != nil {
			t.Errorf("removing the quota of %q: %v", name, err)
		}
	}
	for _, name := range []string{"*", "User:carol", "user:carol"} {
		if CheckNewUserName(name) == nil {
			t.Errorf("the user %q is accepted", name)
		}
	}
}

func TestPrincipalNeedsName(t *testing.T) {
	for principal, isValid := range map[string]bool{"User:": false, "Group:": false, "User:*": true, "User:urn:example:": true} {
		err := CheckCanMatch(acl.ACL{Type: auth.Group, Name: "g", Principal: principal, Host: "*"})
		if (err == nil) != isValid {
			t.Errorf("%s: got %v", principal, err)
		}
	}
}
