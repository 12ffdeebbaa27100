package acl

import (
	"net/netip"
	"slices"
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"

	"github.com/travisjeffery/jocko/internal/security/auth"
)

// Index is an immutable collection of ACLs. nil is the empty index. With and Without share most of their memory with
// the receiver, and their cost does not depend on its size.
type Index struct {
	types [auth.User + 1]typeIndex
}

// typeIndex holds the ACLs of one resource type.
type typeIndex struct {
	literal, prefixed *tree[byPrincipal[byHost]] // by name
	grants            *byPrincipal[byPattern]    // the ALLOW ACLs again, for AllowsAny
}

type (
	byPattern = tree[byHost]  // the key is the pattern type, then the name
	byHost    = tree[entries] // see hostKey
	entries   []ACL
)

// byPrincipal maps a principal's type and then its name to a V.
type byPrincipal[V any] = tree[tree[V]]

// NewIndex returns an index of the ACLs.
func NewIndex(acls ...ACL) *Index {
	var x *Index
	for _, a := range acls {
		x = x.With(a)
	}
	return x
}

// With returns an index that also has a. An ACL that is added twice must be removed twice. An ACL with an unknown
// resource type or pattern type matches nothing and is not stored.
func (x *Index) With(a ACL) *Index {
	return x.update(a, func(list entries) entries { return append(slices.Clip(list), a) })
}

// Without returns an index with one occurrence of a removed, if there is one.
func (x *Index) Without(a ACL) *Index {
	return x.update(a, func(list entries) entries {
		if i := slices.Index(list, a); i >= 0 {
			return slices.Concat(list[:i], list[i+1:])
		}
		return list
	})
}

// Contains reports whether the index has an ACL that equals a.
func (x *Index) Contains(a ACL) bool {
	patterns := x.of(a.Type).literal
	if a.Pattern == Prefixed {
		patterns = x.of(a.Type).prefixed
	}
	p := auth.ParsePrincipal(a.Principal)
	list := patterns.get(a.Name).get(p.Type).get(p.Name).get(hostKey(a.Host))
	return list != nil && slices.Contains(*list, a)
}

var noACLs typeIndex

func (x *Index) of(t auth.ResourceType) *typeIndex {
	if x == nil || t < 0 || int(t) >= len(x.types) {
		return &noACLs
	}
	return &x.types[t]
}

// update returns an index in which the entries that share a's pattern, principal and host are changed.
func (x *Index) update(a ACL, change func(entries) entries) *Index {
	if a.Type.String() == "" || a.Pattern != Literal && a.Pattern != Prefixed {
		return x
	}
	next := new(Index)
	if x != nil {
		*next = *x
	}
	changeHosts := func(hosts *byHost) *byHost {
		return hosts.update(hostKey(a.Host), func(old *entries) *entries {
			var list entries
			if old != nil {
				list = *old
			}
			if list = change(list); len(list) == 0 {
				return nil
			}
			return &list
		})
	}
	t, principal := &next.types[a.Type], auth.ParsePrincipal(a.Principal)
	patterns := &t.literal
	if a.Pattern == Prefixed {
		patterns = &t.prefixed
	}
	*patterns = (*patterns).update(a.Name, func(principals *byPrincipal[byHost]) *byPrincipal[byHost] {
		if a.Permission == Deny && principal.Type == auth.Anonymous.Type {
			principals = updatePrincipal(principals, auth.Principal{Type: foldedUserType, Name: foldName(principal.Name)}, changeHosts)
		}
		return updatePrincipal(principals, principal, changeHosts)
	})
	if a.Permission == Allow {
		t.grants = updatePrincipal(t.grants, principal, func(granted *byPattern) *byPattern {
			return granted.update(string(rune(a.Pattern))+a.Name, changeHosts)
		})
	}
	return next
}

// foldedUserType is the type under which the index has the DENY ACLs of users again, by the result of foldName. No principal has this type,
// because a type ends at the first colon.
const foldedUserType = ":folded"

// foldName returns the same text for names that a directory takes for one account: they differ only in letter case, accents, spaces or
// invisible characters (RFC 4518).
func foldName(name string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsSpace(r) || unicode.In(r, unicode.Mn, unicode.Cf) {
			return -1
		}
		return unicode.ToLower(unicode.ToUpper(r))
	}, norm.NFKD.String(name))
}

func updatePrincipal[V any](t *byPrincipal[V], p auth.Principal, change func(*V) *V) *byPrincipal[V] {
	return t.update(p.Type, func(names *tree[V]) *tree[V] { return names.update(p.Name, change) })
}

// hostKey returns the key of an ACL's host. The hosts that match a client are those whose key is a prefix of the key
// of its address: Wildcard has the empty key, and a block has its IP version followed by one byte per bit.
func hostKey(host string) string {
	if host == Wildcard {
		return ""
	}
	block := parseHost(host)
	if !block.IsValid() {
		return "?" + host
	}
	return string(appendAddressKey(nil, block.Addr(), block.Bits()))
}

func appendAddressKey(key []byte, addr netip.Addr, bits int) []byte {
	raw, first, version := addr.As16(), 0, byte('6')
	if addr.Is4() {
		first, version = 96, '4'
	}
	key = append(key, version)
	for i := first; i < first+bits; i++ {
		key = append(key, '0'+raw[i/8]>>(7-i%8)&1)
	}
	return key
}

// Subject is a client in the form in which decisions need it. Create it once per connection.
type Subject struct {
	principal  auth.Principal
	groups     []string // names of principals of type auth.GroupType
	address    string   // the hostKey of the client's address
	foldedName string   // the foldName of the principal's name if a DENY ignores its letter case, and otherwise ""
}

// NewSubject returns the subject for a principal that connects from addr. If addr is the zero value, only ACLs for
// every host apply. The ACLs of its groups apply like its own. groups must not be modified afterwards.
func NewSubject(principal auth.Principal, addr netip.Addr, groups ...string) Subject {
	s := Subject{principal: principal, groups: groups}
	if addr = addr.Unmap(); addr.IsValid() {
		s.address = string(appendAddressKey(nil, addr, addr.BitLen()))
	}
	return s
}

// WithDenyIgnoringCase returns s, and if isIgnored is set, makes a DENY match its user name in any letter case, and with any spaces or
// accents. That is for users who can choose the spelling of their name, as those of Active Directory can. An ALLOW must still match exactly.
func (s Subject) WithDenyIgnoringCase(isIgnored bool) Subject {
	if isIgnored && s.principal.Type == auth.Anonymous.Type {
		s.foldedName = foldName(s.principal.Name)
	}
	return s
}

// Principal returns the subject's principal.
func (s Subject) Principal() auth.Principal { return s.principal }

// Is reports whether p is the subject's principal or one of its groups.
func (s Subject) Is(p auth.Principal) bool {
	return p == s.principal || p.Type == auth.GroupType && slices.Contains(s.groups, p.Name)
}
