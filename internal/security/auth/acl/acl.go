// Package acl implements Kafka's access control lists with the semantics of its StandardAuthorizer (KIP-801).
//
// An Index is an immutable set of ACLs, and an Authorizer makes decisions against one. A decision does not allocate,
// and its cost depends on the lengths of the names involved and on the subject's groups, not on the number of ACLs.
package acl

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"strings"

	"github.com/travisjeffery/jocko/internal/security/auth"
)

// PatternType is how an ACL's name is matched against resource names (KIP-290). The values are Kafka's codes.
type PatternType int8

// The pattern types.
const (
	Match    PatternType = 2 // only in a Filter: every pattern that applies to the name
	Literal  PatternType = 3 // the same name, or every name if it is Wildcard
	Prefixed PatternType = 4
)

var patternTypes = map[PatternType]string{Any: "ANY", Match: "MATCH", Literal: "LITERAL", Prefixed: "PREFIXED"}

// String returns Kafka's name for the pattern type, or "" if the code is unknown.
func (t PatternType) String() string { return patternTypes[t] }

// Permission is the effect of an ACL. The values are Kafka's codes.
type Permission int8

// The permissions.
const (
	Deny  Permission = 2
	Allow Permission = 3
)

var permissions = map[Permission]string{Any: "ANY", Deny: "DENY", Allow: "ALLOW"}

// String returns Kafka's name for the permission, or "" if the code is unknown.
func (p Permission) String() string { return permissions[p] }

const (
	// Any is the code that matches every resource type, pattern type, operation or permission in a Filter.
	Any = 1
	// Wildcard is the literal name that matches every resource of a type, and the host that matches every address.
	Wildcard = "*"
	// AnyUser is the principal that matches every client.
	AnyUser = "User:*"
)

// ACL allows or denies a principal an operation on the resources that match a pattern.
type ACL struct {
	Type       auth.ResourceType
	Name       string
	Pattern    PatternType
	Principal  string // type:name, or AnyUser
	Host       string // an IP address, a CIDR block or Wildcard; anything else matches no client
	Operation  auth.Operation
	Permission Permission
}

// String describes the ACL, for example "DENY User:bob READ on TOPIC:PREFIXED:pay from *".
func (a ACL) String() string {
	return fmt.Sprintf("%v %s %v on %v:%v:%s from %s", a.Permission, a.Principal, a.Operation, a.Type, a.Pattern,
		a.Name, a.Host)
}

// Validate returns an error, with Kafka's message, if the ACL cannot be created.
func (a ACL) Validate() error {
	var message string
	switch {
	case a.Type == auth.Cluster && a.Name != auth.ClusterName:
		message = "The only valid name for the CLUSTER resource is " + auth.ClusterName
	case a.Name == "":
		message = "Invalid empty resource name"
	case a.Type.String() == "":
		message = "Invalid resourceType " + nameOfInvalid(a.Type)
	case a.Pattern != Literal && a.Pattern != Prefixed:
		message = "Invalid patternType " + nameOfInvalid(a.Pattern)
	case a.Operation.String() == "":
		message = "Invalid operation " + nameOfInvalid(a.Operation)
	case a.Permission != Allow && a.Permission != Deny:
		message = "Invalid permissionType " + nameOfInvalid(a.Permission)
	case !strings.Contains(a.Principal, ":"):
		message = "Could not parse principal from `" + a.Principal +
			"` (no colon is present separating the principal type from the principal name)"
	case a.Host == "":
		message = "Host pattern cannot be null or empty"
	case a.HasCIDR() && !parseHost(a.Host).IsValid():
		message = "Invalid CIDR notation '" + a.Host + "': expected an IPv4 or IPv6 address and a prefix length"
	default:
		return nil
	}
	return errors.New(message)
}

// code is one of the enumerations of an ACL.
type code interface {
	~int8
	fmt.Stringer
}

func nameOfInvalid[C code](c C) string {
	switch {
	case c == Any:
		return "ANY"
	case c.String() == "":
		return "UNKNOWN"
	}
	return c.String()
}

// HasCIDR reports whether the host is in CIDR notation (KIP-1276).
func (a ACL) HasCIDR() bool { return strings.Contains(a.Host, "/") }

// parseHost returns the addresses that an IP address or CIDR block matches. The result is invalid for other hosts.
func parseHost(host string) netip.Prefix {
	if addr, err := netip.ParseAddr(host); err == nil && !strings.Contains(host, "/") {
		addr = addr.Unmap()
		return netip.PrefixFrom(addr, addr.BitLen())
	}
	block, err := netip.ParsePrefix(host)
	if err != nil || block.Addr().Is4In6() { // clients never have mapped addresses
		return netip.Prefix{}
	}
	return block
}

// covers reports whether the ACL applies to an operation. Allowing some operations implies allowing others, but
// denying implies nothing.
func (a *ACL) covers(op auth.Operation) bool {
	switch {
	case a.Operation == op || a.Operation == auth.All:
		return true
	case a.Permission != Allow:
		return false
	case op == auth.Describe:
		return a.Operation == auth.Read || a.Operation == auth.Write || a.Operation == auth.Delete ||
			a.Operation == auth.Alter
	}
	return op == auth.DescribeConfigs && a.Operation == auth.AlterConfigs
}

// Filter selects ACLs in DescribeAcls and DeleteAcls. A code of Any and a nil string match everything. Principals,
// hosts and operations are compared literally: a filter for User:bob does not select the ACLs of AnyUser.
type Filter struct {
	Type       auth.ResourceType
	Name       *string
	Pattern    PatternType
	Principal  *string
	Host       *string
	Operation  auth.Operation
	Permission Permission
}

// Validate returns an error, with Kafka's message, if the filter has an unknown code.
func (f Filter) Validate() error {
	var message string
	switch {
	case !isKnown(f.Type) || !isKnown(f.Pattern):
		message = "Unknown patternFilter."
	case !isKnown(f.Operation) || !isKnown(f.Permission):
		message = "Unknown entryFilter."
	default:
		return nil
	}
	return errors.New(message)
}

func isKnown[C code](c C) bool { return c == Any || c.String() != "" }

// Matches reports whether the filter selects an ACL.
func (f Filter) Matches(a ACL) bool {
	return (f.Type == Any || f.Type == a.Type) && f.matchesPattern(a) &&
		(f.Principal == nil || *f.Principal == a.Principal) && (f.Host == nil || *f.Host == a.Host) &&
		(f.Operation == Any || f.Operation == a.Operation) && (f.Permission == Any || f.Permission == a.Permission)
}

func (f Filter) matchesPattern(a ACL) bool {
	switch {
	case f.Pattern != Match:
		return (f.Pattern == Any || f.Pattern == a.Pattern) && (f.Name == nil || *f.Name == a.Name)
	case f.Name == nil:
		return true
	case a.Pattern == Prefixed:
		return strings.HasPrefix(*f.Name, a.Name)
	}
	return a.Name == *f.Name || a.Name == Wildcard
}

// Compare orders ACLs by resource pattern, then by principal, host, operation and permission.
func Compare(a, b ACL) int {
	return cmp.Or(ComparePatterns(a, b), cmp.Compare(a.Principal, b.Principal), cmp.Compare(a.Host, b.Host),
		cmp.Compare(a.Operation, b.Operation), cmp.Compare(a.Permission, b.Permission))
}

// ComparePatterns orders ACLs by resource type, name and pattern type.
func ComparePatterns(a, b ACL) int {
	return cmp.Or(cmp.Compare(a.Type, b.Type), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Pattern, b.Pattern))
}
