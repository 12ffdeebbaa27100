package acl

import (
	"slices"

	"github.com/travisjeffery/jocko/internal/security/auth"
)

// Authorizer holds the settings that apply in addition to the ACLs. The zero value denies everything that no ACL
// allows.
type Authorizer struct {
	SuperUsers []auth.Principal // super.users: allowed everything, even if a DENY matches
	// AllowIfNoACL is allow.everyone.if.no.acl.found. It allows access to the resources that no ACL of any principal matches.
	AllowIfNoACL bool
}

// NewAuthorizer returns an Authorizer whose super users are given as type:name.
func NewAuthorizer(superUsers []string, allowIfNoACL bool) *Authorizer {
	a := &Authorizer{AllowIfNoACL: allowIfNoACL}
	for _, principal := range superUsers {
		a.SuperUsers = append(a.SuperUsers, auth.ParsePrincipal(principal))
	}
	return a
}

// Reason is the rule that made a decision.
type Reason int8

// The reasons, in order of precedence.
const (
	SuperUser     Reason = iota + 1
	DeniedByACL          // a DENY matched
	AllowedByACL         // an ALLOW matched, and no DENY
	NoMatchingACL        // the resource has ACLs, but none for this principal, host and operation
	NoResourceACL        // the resource has no ACLs, so AllowIfNoACL decided
)

var reasons = map[Reason]string{
	SuperUser: "super user", DeniedByACL: "denied by an ACL", AllowedByACL: "allowed by an ACL",
	NoMatchingACL: "no matching ACL", NoResourceACL: "resource has no ACLs",
}

// String describes the reason in a few words.
func (r Reason) String() string { return reasons[r] }

// Decision is the outcome of an authorization.
type Decision struct {
	Allowed bool
	Reason  Reason
	ACL     *ACL // a matching ACL for DeniedByACL and AllowedByACL, and otherwise nil; must not be modified
}

// Allows reports whether s may perform op on r under the ACLs in x.
func (a *Authorizer) Allows(x *Index, s Subject, op auth.Operation, r auth.Resource) bool {
	return a.Explain(x, s, op, r).Allowed
}

// Explain is like Allows, but also returns the reason.
func (a *Authorizer) Explain(x *Index, s Subject, op auth.Operation, r auth.Resource) Decision {
	if slices.ContainsFunc(a.SuperUsers, s.Is) {
		return Decision{Allowed: true, Reason: SuperUser}
	}
	t, m := x.of(r.Type), matcher{subject: s, op: op}
	m.scan(t.literal.get(r.Name))
	m.scanPatterns(t, r.Name)
	switch {
	case m.deny != nil:
		return Decision{Reason: DeniedByACL, ACL: m.deny}
	case m.allow != nil:
		return Decision{Allowed: true, Reason: AllowedByACL, ACL: m.allow}
	case m.resourceHasACLs:
		return Decision{Reason: NoMatchingACL}
	}
	return Decision{Allowed: a.AllowIfNoACL, Reason: NoResourceACL}
}

// probeName is the resource that Kafka authorizes to find out whether a client is allowed by default.
const probeName = "hardcode"

// AllowsAny reports whether s may perform op on at least one resource of type t, which need not exist (KIP-679).
// As in Kafka, the search ignores implied operations. It stops at the first of the subject's ALLOW ACLs that no
// DENY overrides, and never visits those of other principals.
func (a *Authorizer) AllowsAny(x *Index, s Subject, op auth.Operation, t auth.ResourceType) bool {
	if a.Allows(x, s, op, auth.Resource{Type: t, Name: probeName}) {
		return true
	}
	index := x.of(t)
	isEffective := func(hosts *byHost) bool {
		grant := matcher{subject: s, op: op, exact: true}
		grant.scanHosts(hosts)
		if grant.allow == nil {
			return false
		}
		m := matcher{subject: s, op: op}
		name := grant.allow.Name
		switch {
		case grant.allow.Pattern == Prefixed:
			m.scanPatterns(index, name)
		case name == Wildcard:
			m.scan(index.literal.get(Wildcard))
		default:
			m.scan(index.literal.get(name))
			m.scanPatterns(index, name)
		}
		return m.deny == nil
	}
	groups := index.grants.get(auth.GroupType)
	for _, group := range s.groups {
		if groups.get(group).contains(isEffective) {
			return true
		}
	}
	return index.grants.get(s.principal.Type).get(s.principal.Name).contains(isEffective) ||
		index.grants.get("User").get(Wildcard).contains(isEffective)
}

// matcher collects the ACLs that apply to a subject and an operation.
type matcher struct {
	subject Subject
	op      auth.Operation
	exact   bool // ignore implied operations

	allow, deny     *ACL // the first of each that matched
	resourceHasACLs bool
}

// scanPatterns scans the wildcard and every prefix of name.
func (m *matcher) scanPatterns(t *typeIndex, name string) {
	t.prefixed.prefixes(name, func(principals *byPrincipal[byHost]) bool {
		m.scan(principals)
		return m.deny == nil
	})
	m.scan(t.literal.get(Wildcard))
}

// scan scans the ACLs of one pattern, which may be nil.
func (m *matcher) scan(principals *byPrincipal[byHost]) {
	if principals == nil {
		return
	}
	m.resourceHasACLs = true
	m.scanHosts(principals.get(m.subject.principal.Type).get(m.subject.principal.Name))
	m.scanHosts(principals.get("User").get(Wildcard))
	if m.subject.foldedName != "" {
		m.scanHosts(principals.get(foldedUserType).get(m.subject.foldedName))
	}
	if groups := principals.get(auth.GroupType); groups != nil {
		for _, group := range m.subject.groups {
			m.scanHosts(groups.get(group))
		}
	}
}

func (m *matcher) scanHosts(hosts *byHost) {
	hosts.prefixes(m.subject.address, func(list *entries) bool {
		for i := range *list {
			switch a := &(*list)[i]; {
			case !a.covers(m.op), m.exact && a.Operation != m.op && a.Operation != auth.All:
			case a.Permission == Deny && m.deny == nil:
				m.deny = a
			case a.Permission == Allow && m.allow == nil:
				m.allow = a
			}
		}
		return m.deny == nil
	})
}
