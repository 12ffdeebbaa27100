package metadata

import (
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/auth"
	"github.com/travisjeffery/jocko/internal/security/auth/acl"
)

// ACLIndex returns the ACLs in the form that authorization needs.
func (i *Image) ACLIndex() *acl.Index { return i.aclIndex }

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
	s.aclIndex = s.aclIndex.With(ACLOf(r))
}

func (s *security) removeACL(id protocol.UUID) {
	if r, ok := s.acls.Get(id); ok {
		s.acls = s.acls.Delete(id)
		s.aclIndex = s.aclIndex.Without(ACLOf(r))
	}
}
