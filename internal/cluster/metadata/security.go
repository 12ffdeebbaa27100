package metadata

import (
	"bytes"
	"iter"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/benbjohnson/immutable"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/auth/acl"
	"github.com/travisjeffery/jocko/internal/security/quota"
)

// security holds the ACLs, SCRAM credentials, delegation tokens and client quotas of an image, each as the record
// that last set it.
type security struct {
	acls        *immutable.SortedMap[protocol.UUID, *protocol.AccessControlEntryRecord]
	aclIndex    *acl.Index                                                        // the same ACLs
	aclsByName  *immutable.SortedMap[namedID, *protocol.AccessControlEntryRecord] // the same ACLs
	credentials *immutable.SortedMap[string, *protocol.UserScramCredentialRecord] // by credentialKey
	tokens      *immutable.SortedMap[string, *protocol.DelegationTokenRecord]     // by token ID
	quotas      *immutable.SortedMap[string, *protocol.ClientQuotaRecord]         // by quotaKey
}

func emptySecurity() security {
	return security{
		acls:        immutable.NewSortedMap[protocol.UUID, *protocol.AccessControlEntryRecord](idComparer{}),
		aclsByName:  immutable.NewSortedMap[namedID, *protocol.AccessControlEntryRecord](namedIDComparer{}),
		credentials: immutable.NewSortedMap[string, *protocol.UserScramCredentialRecord](nil),
		tokens:      immutable.NewSortedMap[string, *protocol.DelegationTokenRecord](nil),
		quotas:      immutable.NewSortedMap[string, *protocol.ClientQuotaRecord](nil),
	}
}

// ACLs yields the ACLs in ID order.
func (i *Image) ACLs() iter.Seq[*protocol.AccessControlEntryRecord] { return values(i.acls) }

// ACLCount returns the number of ACLs.
func (i *Image) ACLCount() int { return i.acls.Len() }

// SCRAMCredentials yields the SCRAM credentials, ordered by mechanism and then by user.
func (i *Image) SCRAMCredentials() iter.Seq[*protocol.UserScramCredentialRecord] {
	return values(i.credentials)
}

// SCRAMCredentialCount returns the number of SCRAM credentials. A user has one per mechanism.
func (i *Image) SCRAMCredentialCount() int { return i.credentials.Len() }

// SCRAMCredential returns a user's credential, or nil. mechanism is 1 for SCRAM-SHA-256 and 2 for SCRAM-SHA-512
// (KIP-554).
func (i *Image) SCRAMCredential(user string, mechanism int8) *protocol.UserScramCredentialRecord {
	r, _ := i.credentials.Get(credentialKey(user, mechanism))
	return r
}

// DelegationTokens yields the delegation tokens in ID order, including expired ones that have not been removed yet.
func (i *Image) DelegationTokens() iter.Seq[*protocol.DelegationTokenRecord] { return values(i.tokens) }

// DelegationTokenCount returns the number of delegation tokens.
func (i *Image) DelegationTokenCount() int { return i.tokens.Len() }

// DelegationToken returns the token with the given ID, or nil.
func (i *Image) DelegationToken(id string) *protocol.DelegationTokenRecord {
	r, _ := i.tokens.Get(id)
	return r
}

// Quotas yields one record per entity and quota key. The records of an entity are adjacent, and its components are
// sorted by type.
func (i *Image) Quotas() iter.Seq[*protocol.ClientQuotaRecord] { return values(i.quotas) }

// Quota returns the value of one quota of an entity, whose components must be sorted by type. ok reports whether it
// is set.
func (i *Image) Quota(entity []protocol.ClientQuotaRecordEntityData, key string) (value float64, ok bool) {
	r, ok := i.quotas.Get(quotaKey(entity, key))
	if !ok {
		return 0, false
	}
	return r.Value, true
}

func credentialKey(user string, mechanism int8) string { return string([]byte{byte(mechanism)}) + user }

func quotaKey(entity []protocol.ClientQuotaRecordEntityData, key string) string {
	return QuotaEntityName(entity) + "\x00" + key
}

// QuotaEntityName returns a string that identifies an entity, such as `client-id=<default>,user="alice"`.
func QuotaEntityName(entity []protocol.ClientQuotaRecordEntityData) string {
	parts := make([]string, len(entity))
	for i, e := range entity {
		// Quoting distinguishes the default from a user named "<default>".
		parts[i] = quota.FormatComponent(e.EntityType, e.EntityName, strconv.Quote)
	}
	return strings.Join(parts, ",")
}

// applySecurity applies a security record. It stores a copy, because the record may alias a pooled buffer.
func (b *builder) applySecurity(r Record) error {
	s := &b.image.security
	changed := &b.touched.security
	switch r := r.(type) {
	case *protocol.AccessControlEntryRecord:
		s.addACL(new(*r))
		changed.ACLs = true
	case *protocol.RemoveAccessControlEntryRecord:
		s.removeACL(r.Id)
		changed.ACLs = true
	case *protocol.UserScramCredentialRecord:
		c := *r
		c.Salt, c.StoredKey, c.ServerKey = bytes.Clone(r.Salt), bytes.Clone(r.StoredKey), bytes.Clone(r.ServerKey)
		s.credentials = s.credentials.Set(credentialKey(r.Name, r.Mechanism), &c)
		changed.Credentials = true
	case *protocol.RemoveUserScramCredentialRecord:
		s.credentials = s.credentials.Delete(credentialKey(r.Name, r.Mechanism))
		b.touched.removeCredential(r.Name, r.Mechanism)
		changed.Credentials = true
	case *protocol.DelegationTokenRecord:
		c := *r
		c.Renewers = append([]string{}, r.Renewers...)
		c.Groups = slices.Clone(r.Groups)
		s.tokens = s.tokens.Set(r.TokenId, &c)
		changed.Tokens = true
	case *protocol.RemoveDelegationTokenRecord:
		s.tokens = s.tokens.Delete(r.TokenId)
		changed.Tokens = true
	case *protocol.ClientQuotaRecord:
		c := *r
		c.Entity = slices.Clone(r.Entity)
		key := quotaKey(c.Entity, c.Key)
		if c.Remove {
			s.quotas = s.quotas.Delete(key)
		} else {
			s.quotas = s.quotas.Set(key, &c)
		}
		changed.Quotas = true
	default:
		return ErrUnknownRecord
	}
	return nil
}

// SecurityDelta reports which kinds of security metadata changed.
type SecurityDelta struct{ ACLs, Credentials, Tokens, Quotas bool }

func diffSecurity(a, b *Image) SecurityDelta {
	return SecurityDelta{
		ACLs: !sameValues(a.acls, b.acls), Credentials: !sameValues(a.credentials, b.credentials),
		Tokens: !sameValues(a.tokens, b.tokens), Quotas: !sameValues(a.quotas, b.quotas),
	}
}

func sameValues[K, V any](a, b *immutable.SortedMap[K, V]) bool {
	return a == b || reflect.DeepEqual(slices.Collect(values(a)), slices.Collect(values(b)))
}

func (i *Image) yieldSecurity(yield func(Record) bool) bool {
	return yieldValues(i.acls, yield) && yieldValues(i.credentials, yield) && yieldValues(i.tokens, yield) &&
		yieldValues(i.quotas, yield)
}

func yieldValues[K any, R Record](m *immutable.SortedMap[K, R], yield func(Record) bool) bool {
	for r := range values(m) {
		if !yield(r) {
			return false
		}
	}
	return true
}

// values yields the values of m in key order.
func values[K, V any](m *immutable.SortedMap[K, V]) iter.Seq[V] {
	return func(yield func(V) bool) {
		for it := m.Iterator(); !it.Done(); {
			if _, v, _ := it.Next(); !yield(v) {
				return
			}
		}
	}
}
