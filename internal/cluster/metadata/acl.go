package metadata

import (
	"bytes"
	"cmp"
	"iter"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/auth"
	"github.com/travisjeffery/jocko/internal/security/auth/acl"
)

// ACLIndex returns the ACLs in the form that authorization needs.
func (i *Image) ACLIndex() *acl.Index { return i.aclIndex }

// CandidateACLs yields each ACL once that may match one of the filters. If all of those have an exact name, it yields only the
// ACLs with those names, and so takes no longer among many ACLs.
func (i *Image) CandidateACLs(filters ...acl.Filter) iter.Seq[*protocol.AccessControlEntryRecord] {
	names := make([]string, len(filters))
	for at, f := range filters {
		if f.Name == nil || f.Pattern == acl.Match {
			return i.ACLs()
		}
		names[at] = *f.Name
	}
	slices.Sort(names)
	names = slices.Compact(names)
	return func(yield func(*protocol.AccessControlEntryRecord) bool) {
		for _, name := range names {
			acls := i.aclsByName.Iterator()
			acls.Seek(namedID{name: name})
			for key, r, ok := acls.Next(); ok && key.name == name; key, r, ok = acls.Next() {
				if !yield(r) {
					return
				}
			}
		}
	}
}

// A namedID orders ACLs by the names of their resources.
type namedID struct {
	name string
	id   protocol.UUID
}

type namedIDComparer struct{}

func (namedIDComparer) Compare(a, b namedID) int {
	return cmp.Or(strings.Compare(a.name, b.name), bytes.Compare(a.id[:], b.id[:]))
}

// ACLOf returns the ACL that a record stores.
func ACLOf(r *protocol.AccessControlEntryRecord) acl.ACL {
	return acl.ACL{
		Type: auth.ResourceType(r.ResourceType), Name: r.ResourceName, Pattern: acl.PatternType(r.PatternType),
		Principal: r.Principal, Host: r.Host, Operation: auth.Operation(r.Operation),
		Permission: acl.Permission(r.PermissionType),
	}
}

// NewACLRecord returns the record that creates an ACL with the given ID.
func NewACLRecord(id protocol.UUID, a acl.ACL) *protocol.AccessControlEntryRecord {
	return &protocol.AccessControlEntryRecord{
		Id: id, ResourceType: int8(a.Type), ResourceName: a.Name, PatternType: int8(a.Pattern),
		Principal: a.Principal, Host: a.Host, Operation: int8(a.Operation), PermissionType: int8(a.Permission),
	}
}

func (s *security) addACL(r *protocol.AccessControlEntryRecord) {
	s.removeACL(r.Id)
	s.acls = s.acls.Set(r.Id, r)
	s.aclsByName = s.aclsByName.Set(namedID{r.ResourceName, r.Id}, r)
	s.aclIndex = s.aclIndex.With(ACLOf(r))
}

func (s *security) removeACL(id protocol.UUID) {
	if r, ok := s.acls.Get(id); ok {
		s.acls = s.acls.Delete(id)
		s.aclsByName = s.aclsByName.Delete(namedID{r.ResourceName, id})
		s.aclIndex = s.aclIndex.Without(ACLOf(r))
	}
}
