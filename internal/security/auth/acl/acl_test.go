package acl

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/travisjeffery/jocko/internal/security/auth"
)

// model is a list of ACLs with the rules of Kafka's documentation applied to each in turn.
type model struct {
	Authorizer
	acls []ACL
}

func (model) appliesTo(a ACL, p auth.Principal, addr string) bool {
	_, block, _ := net.ParseCIDR(a.Host)
	ip := net.ParseIP(addr)
	isDeniedInAnyCase := p == kerberosUser && a.Permission == Deny && strings.HasPrefix(a.Principal, "User:") && strings.EqualFold(a.Principal, p.String())
	return (a.Principal == "User:*" || slices.Contains(namesOf(p), a.Principal) || isDeniedInAnyCase) &&
		(a.Host == "*" || ip.Equal(net.ParseIP(a.Host)) || block != nil && block.Contains(ip))
}

// namesOf returns a principal and its groups in ACL notation.
func namesOf(p auth.Principal) []string {
	names := []string{p.String()}
	for _, group := range testGroups[p] {
		names = append(names, "Group:"+group)
	}
	return names
}

var implied = map[auth.Operation]auth.Operation{
	auth.Read: auth.Describe, auth.Write: auth.Describe, auth.Delete: auth.Describe, auth.Alter: auth.Describe,
	auth.AlterConfigs: auth.DescribeConfigs,
}

// explain returns the decision and the ACLs that justify it.
func (m model) explain(p auth.Principal, addr string, op auth.Operation, r auth.Resource) (bool, Reason, []ACL) {
	var allows, denies []ACL
	found := false
	for _, a := range m.acls {
		if a.Type != r.Type || !(a.Pattern == Literal && (a.Name == "*" || a.Name == r.Name) ||
			a.Pattern == Prefixed && strings.HasPrefix(r.Name, a.Name)) {
			continue
		}
		found = true
		switch named := a.Operation == op || a.Operation == auth.All; {
		case !m.appliesTo(a, p, addr):
		case a.Permission == Deny && named:
			denies = append(denies, a)
		case a.Permission == Allow && (named || implied[a.Operation] == op):
			allows = append(allows, a)
		}
	}
	switch {
	case slices.ContainsFunc(m.SuperUsers, func(s auth.Principal) bool { return slices.Contains(namesOf(p), s.String()) }):
		return true, SuperUser, nil
	case denies != nil:
		return false, DeniedByACL, denies
	case allows != nil:
		return true, AllowedByACL, allows
	case found:
		return false, NoMatchingACL, nil
	}
	return m.AllowIfNoACL, NoResourceACL, nil
}

// allowsAny searches for an allowed name. No generated ACL contains "!", so a name that ends in it avoids every DENY
// that can be avoided.
func (m model) allowsAny(p auth.Principal, addr string, op auth.Operation, t auth.ResourceType) bool {
	candidates := []string{"hardcode"}
	for _, a := range m.acls {
		if a.Type != t || a.Permission != Allow || !m.appliesTo(a, p, addr) || a.Operation != op && a.Operation != auth.All {
			continue
		}
		switch {
		case a.Pattern == Prefixed:
			candidates = append(candidates, a.Name+"!")
		case a.Name == "*":
			candidates = append(candidates, "!")
		default:
			candidates = append(candidates, a.Name)
		}
	}
	return slices.ContainsFunc(candidates, func(name string) bool {
		allowed, _, _ := m.explain(p, addr, op, auth.Resource{Type: t, Name: name})
		return allowed
	})
}

var (
	testTypes      = []auth.ResourceType{auth.Topic, auth.Group}
	testNames      = []string{"a", "ab", "abc", "abd", "b", "*", "*a", "hard"}
	testOperations = []auth.Operation{auth.Read, auth.Write, auth.Describe, auth.AlterConfigs, auth.DescribeConfigs}
	testAddresses  = []string{"10.1.2.3", "10.1.3.3", "2001:db8::1"}
	testPrincipals = []auth.Principal{{Type: "User", Name: "al"}, {Type: "User", Name: "al:x"}, {Type: "Team", Name: "al"}, kerberosUser}
	kerberosUser   = auth.Principal{Type: "User", Name: "Al"}
	testGroups     = map[auth.Principal][]string{testPrincipals[0]: {"a", "ops"}, testPrincipals[1]: {"al"}}
)

func drawACL(t *rapid.T) ACL {
	return ACL{
		Type:    rapid.SampledFrom(testTypes).Draw(t, "type"),
		Name:    rapid.SampledFrom(testNames).Draw(t, "name"),
		Pattern: rapid.SampledFrom([]PatternType{Literal, Prefixed}).Draw(t, "pattern"),
		Principal: rapid.SampledFrom([]string{
			"User:al", "User:*", "User:al:x", "User:a", "Team:al", "Team:*", "Group:a", "Group:al", "Group:ops", "Group:*",
			"User:Al", "User:AL", "user:al",
		}).Draw(t, "principal"),
		Host: rapid.SampledFrom([]string{
			"*", "*", "*", "10.1.2.3", "10.1.2.77/24", "10.1.2.0/23", "0.0.0.0/0", "2001:db8:0:0:0:0:0:1", "2001:db8::/33",
			"2001:db9::/32", "example.com",
		}).Draw(t, "host"),
		Operation:  rapid.SampledFrom(append([]auth.Operation{auth.All, auth.Delete, auth.Alter}, testOperations...)).Draw(t, "operation"),
		Permission: rapid.SampledFrom([]Permission{Allow, Deny}).Draw(t, "permission"),
	}
}

func (m model) check(t *rapid.T, x *Index) {
	for _, p := range testPrincipals {
		addr := rapid.SampledFrom(testAddresses).Draw(t, "address")
		s := NewSubject(p, netip.MustParseAddr(addr), testGroups[p]...).WithDenyIgnoringCase(p == kerberosUser)
		for _, op := range testOperations {
			for _, kind := range testTypes {
				if got, want := m.AllowsAny(x, s, op, kind), m.allowsAny(p, addr, op, kind); got != want {
					t.Fatalf("AllowsAny(%v at %s, %v, %v) = %v with %v", p, addr, op, kind, got, m.acls)
				}
				for _, name := range append([]string{"", "abcd"}, testNames...) {
					r := auth.Resource{Type: kind, Name: name}
					got := m.Explain(x, s, op, r)
					allowed, reason, acls := m.explain(p, addr, op, r)
					if got.Allowed != allowed || got.Reason != reason || (got.ACL == nil) != (acls == nil) ||
						acls != nil && !slices.Contains(acls, *got.ACL) {
						t.Fatalf("Explain(%v at %s, %v, %v) = %+v, want %v by one of %v", p, addr, op, r, got, reason, acls)
					}
				}
			}
		}
	}
}

// After any sequence of additions and removals, decisions match the model, and earlier indexes are unchanged.
// In CVE-2024-27309, removing one ACL of a resource hid its others.
func TestIndexMatchesModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := model{Authorizer: Authorizer{AllowIfNoACL: rapid.Bool().Draw(t, "open")}}
		if rapid.Bool().Draw(t, "super user") {
			names := rapid.SampledFrom([]string{"User:al:x", "Group:al", "User:ops"})
			m.SuperUsers = []auth.Principal{auth.ParsePrincipal(names.Draw(t, "name"))}
		}
		var x *Index
		for range rapid.IntRange(1, 40).Draw(t, "steps") {
			before, old := model{m.Authorizer, slices.Clone(m.acls)}, x
			a, action := drawACL(t), rapid.IntRange(0, 5).Draw(t, "action")
			if action >= 4 && len(m.acls) > 0 {
				a = rapid.SampledFrom(m.acls).Draw(t, "existing")
			}
			if action == 3 || action == 4 {
				x = x.Without(a)
				if i := slices.Index(m.acls, a); i >= 0 {
					m.acls = slices.Delete(m.acls, i, i+1)
				}
			} else {
				x, m.acls = x.With(a), append(m.acls, a)
			}
			if x.Contains(a) != slices.Contains(m.acls, a) {
				t.Fatalf("Contains(%v) = %v", a, x.Contains(a))
			}
			m.check(t, x)
			before.check(t, old)
		}
		for _, a := range m.acls {
			x = x.Without(a)
		}
		if x != nil && *x != (Index{}) {
			t.Fatalf("nodes remain after all ACLs were removed: %+v", *x)
		}
	})
}

func TestDenyMatchesEverySpellingOfAnAccount(t *testing.T) {
	onTopic := func(principal string, permission Permission) ACL {
		return ACL{Type: auth.Topic, Name: "t", Pattern: Literal, Principal: principal, Host: "*", Operation: auth.All, Permission: permission}
	}
	x := NewIndex(onTopic("User:*", Allow), onTopic("User:jürgen k", Deny))
	for name, isAllowed := range map[string]bool{
		"JÜRGEN K": false, " jürgen  k ": false, "jurgen k": false, "ju\u0308rgen\u00a0k\u200b": false, "ｊürgen k": false,
		"jürgen": true, "juergen k": true, "jürgen-k": true,
	} {
		s := NewSubject(auth.Principal{Type: "User", Name: name}, netip.Addr{}).WithDenyIgnoringCase(true)
		if got := new(Authorizer).Allows(x, s, auth.Read, auth.Resource{Type: auth.Topic, Name: "t"}); got != isAllowed {
			t.Errorf("%q is allowed: %v", name, got)
		}
	}
}

func TestMappedAddressMatchesIPv4Hosts(t *testing.T) {
	x := NewIndex(ACL{auth.Topic, "t", Literal, AnyUser, "10.0.0.0/8", auth.Read, Allow})
	for addr, want := range map[string]bool{"::ffff:10.0.0.1": true, "::a00:1": false, "11.0.0.0": false} {
		s := NewSubject(auth.Anonymous, netip.MustParseAddr(addr))
		if got := new(Authorizer).Allows(x, s, auth.Read, auth.Resource{Type: auth.Topic, Name: "t"}); got != want {
			t.Errorf("%s: allowed = %v", addr, got)
		}
	}
}

func TestFilterPatterns(t *testing.T) {
	acls := []ACL{
		{Name: "pay", Pattern: Literal},
		{Name: "pay", Pattern: Prefixed},
		{Name: "pa", Pattern: Prefixed},
		{Name: "*", Pattern: Literal},
		{Name: "pa", Pattern: Literal},
		{Name: "*", Pattern: Prefixed},
	}
	for pattern, want := range map[PatternType][]ACL{Any: acls[:2], Match: acls[:4], Literal: acls[:1], Prefixed: acls[1:2]} {
		f := Filter{Type: Any, Name: new("pay"), Pattern: pattern, Operation: Any, Permission: Any}
		got := slices.DeleteFunc(slices.Clone(acls), func(a ACL) bool { return !f.Matches(a) })
		if !slices.Equal(got, want) {
			t.Errorf("%v selects %v, want %v", pattern, got, want)
		}
	}
}

// workloads generate n ACLs that differ in one field, so that they crowd one level of the index.
var workloads = map[string]func(a *ACL, i int){
	"topics":     func(a *ACL, i int) { a.Name = fmt.Sprint("orders-", i) },
	"prefixes":   func(a *ACL, i int) { a.Name, a.Pattern = fmt.Sprint("orders-", i), Prefixed },
	"principals": func(a *ACL, i int) { a.Principal = fmt.Sprint("User:app-", i) },
	"hosts":      func(a *ACL, i int) { a.Host = fmt.Sprintf("10.0.%d.%d/32", i>>8, i&255) },
}

var (
	benchSubject  = NewSubject(auth.Principal{Type: "User", Name: "app-7"}, netip.MustParseAddr("10.0.0.7"))
	benchResource = auth.Resource{Type: auth.Topic, Name: "orders-7"}
)

func generate(vary func(*ACL, int), n int) []ACL {
	acls := make([]ACL, n)
	for i := range acls {
		acls[i] = ACL{auth.Topic, "orders-7", Literal, "User:app-7", Wildcard, auth.Write, Allow}
		vary(&acls[i], i)
	}
	return acls
}

func TestCostIsBounded(t *testing.T) {
	for name, vary := range workloads {
		acls := generate(vary, 10_001)
		x, a := NewIndex(acls[:10_000]...), new(Authorizer)
		if n := testing.AllocsPerRun(10, func() {
			if !a.Allows(x, benchSubject, auth.Write, benchResource) || a.Allows(x, benchSubject, auth.Read, benchResource) ||
				!a.AllowsAny(x, benchSubject, auth.Write, auth.Topic) {
				t.Fatal("wrong decision")
			}
		}); n != 0 {
			t.Errorf("%s: decisions allocate %v times", name, n)
		}
		if n := testing.AllocsPerRun(10, func() { x.With(acls[10_000]) }); n > 150 {
			t.Errorf("%s: adding an ACL allocates %v times", name, n)
		}
	}
}

func BenchmarkAllows(b *testing.B) {
	for name, vary := range workloads {
		for _, n := range []int{10, 10_000} {
			b.Run(fmt.Sprint(name, "/", n), func(b *testing.B) {
				x, a := NewIndex(generate(vary, n)...), new(Authorizer)
				b.ReportAllocs()
				for b.Loop() {
					if !a.Allows(x, benchSubject, auth.Write, benchResource) {
						b.Fatal("denied")
					}
				}
			})
		}
	}
}

func BenchmarkWith(b *testing.B) {
	for _, n := range []int{10, 10_000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			acls := generate(workloads["topics"], n+1)
			x := NewIndex(acls[:n]...)
			b.ReportAllocs()
			for b.Loop() {
				x.With(acls[n])
			}
		})
	}
}
