package declared

import (
	"slices"
	"testing"

	"github.com/travisjeffery/jocko/internal/security/auth"
	"github.com/travisjeffery/jocko/internal/security/auth/acl"
)

func TestPruningKeepsWhatTheOperatorMayNeed(t *testing.T) {
	allow := func(principal string, kind auth.ResourceType, op auth.Operation) acl.ACL {
		return acl.ACL{Principal: principal, Type: kind, Operation: op, Permission: acl.Allow}
	}
	denial := allow("User:me", auth.Topic, auth.Write)
	denial.Permission = acl.Deny
	all := []acl.ACL{
		0: allow("User:me", auth.Cluster, auth.Alter), 1: allow("User:me", auth.Topic, auth.All),
		2: allow("User:other", auth.Cluster, auth.All), 3: allow("User:app", auth.Topic, auth.All),
		4: allow("Group:ops", auth.Cluster, auth.Alter), 5: allow("Group:ops", auth.Topic, auth.All), 6: allow("Group:apps", auth.Topic, auth.All),
		7: allow("User:*", auth.Cluster, auth.Alter), 8: allow("User:*", auth.Topic, auth.All),
		9: allow("User:broker", auth.Cluster, auth.ClusterAction), 10: denial,
	}
	for operator, want := range map[string][]int{"User:me": {0, 1, 4, 5, 7}, "": {0, 1, 2, 4, 5, 7, 9}} {
		var kept []int
		for i, a := range all {
			if findNeededACLs(all, operator, false)(a) {
				kept = append(kept, i)
			}
		}
		if !slices.Equal(kept, want) {
			t.Errorf("for the operator %q, the ACLs %v are kept, want %v", operator, kept, want)
		}
	}
}

func TestPruningKeepsAnACLForAllUsersThatTheOperatorNeeds(t *testing.T) {
	administer := acl.ACL{Principal: "User:me", Type: auth.Cluster, Operation: auth.All, Permission: acl.Allow}
	forAll := acl.ACL{Principal: "User:*", Type: auth.Topic, Name: "*", Pattern: acl.Literal, Host: "*", Operation: auth.All, Permission: acl.Allow}
	all := []acl.ACL{administer, forAll}
	if !findNeededACLs(all, "User:me", false)(forAll) {
		t.Error("the operator loses all topics")
	}
	if findNeededACLs(all, "User:me", true)(forAll) {
		t.Error("a super user cannot prune the ACL")
	}
}
