package archive

import (
	"cmp"
	"fmt"
	"math"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/auth/acl"
)

// The types in this file define how a checkpoint stores ACLs and quotas. They are separate from the generated metadata records, so
// that renaming a field of a record cannot change the format of the bucket.

// An ACL is one access control entry in a Checkpoint. ResourceType, PatternType, Operation and Permission hold the names of Kafka's
// enums, such as TOPIC, PREFIXED, READ and ALLOW.
type ACL struct {
	ResourceType string `json:"resource_type"`
	ResourceName string `json:"resource_name"`
	PatternType  string `json:"pattern_type"`
	Principal    string `json:"principal"`
	Host         string `json:"host"`
	Operation    string `json:"operation"`
	Permission   string `json:"permission"`
}

// NewACL returns the form in which a checkpoint stores an ACL.
func NewACL(a acl.ACL) ACL {
	return ACL{
		ResourceType: a.Type.String(), ResourceName: a.Name, PatternType: a.Pattern.String(),
		Principal: a.Principal, Host: a.Host, Operation: a.Operation.String(), Permission: a.Permission.String(),
	}
}

// Parse is the inverse of NewACL. It fails if this version does not know one of the names, such as an operation that a later
// version has added. ReadCheckpoint does not call Parse, so the topics of such a checkpoint can still be restored by name.
func (a ACL) Parse() (acl.ACL, error) {
	parsed := acl.ACL{Name: a.ResourceName, Principal: a.Principal, Host: a.Host}
	err := cmp.Or(
		parseEnum(&parsed.Type, "resource type", a.ResourceType),
		parseEnum(&parsed.Pattern, "pattern type", a.PatternType),
		parseEnum(&parsed.Operation, "operation", a.Operation),
		parseEnum(&parsed.Permission, "permission", a.Permission),
	)
	return parsed, err
}

// An enum is one of Kafka's codes. Its String method returns "" for an unknown code.
type enum interface {
	~int8
	fmt.Stringer
}

// parseEnum sets *code to the code that has the given name. kind describes the enum in the error.
func parseEnum[E enum](code *E, kind, name string) error {
	for candidate := E(0); name != "" && candidate < math.MaxInt8; candidate++ {
		if candidate.String() == name {
			*code = candidate
			return nil
		}
	}
	return fmt.Errorf("this version of Jocko does not know the %s %q; use the version that wrote the checkpoint", kind, name)
}

// A Quota is one limit of one entity in a Checkpoint (KIP-546).
type Quota struct {
	// Entity says which clients the limit applies to. It has two parts for a combination of a user and a client ID.
	Entity []QuotaEntityPart `json:"entity"`
	// Key names the limit, such as producer_byte_rate, and determines the unit of Value.
	Key   string  `json:"key"`
	Value float64 `json:"value"`
}

// A QuotaEntityPart names a user, a client ID or an IP address.
type QuotaEntityPart struct {
	// Type is user, client-id or ip.
	Type string `json:"type"`
	// Name is nil for the default entity of the type.
	Name *string `json:"name"`
}

// NewQuota returns the form in which a checkpoint stores the quota that a metadata record sets.
func NewQuota(r *protocol.ClientQuotaRecord) Quota {
	q := Quota{Key: r.Key, Value: r.Value}
	for _, part := range r.Entity {
		q.Entity = append(q.Entity, QuotaEntityPart{Type: part.EntityType, Name: part.EntityName})
	}
	return q
}

// Record returns the metadata record that sets the quota.
func (q Quota) Record() *protocol.ClientQuotaRecord {
	r := &protocol.ClientQuotaRecord{Key: q.Key, Value: q.Value}
	for _, part := range q.Entity {
		r.Entity = append(r.Entity, protocol.ClientQuotaRecordEntityData{EntityType: part.Type, EntityName: part.Name})
	}
	return r
}
