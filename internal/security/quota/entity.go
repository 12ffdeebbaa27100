package quota

import (
	"cmp"
	"math"
	"net/netip"
	"slices"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// A Kind is a resource that a quota limits.
type Kind int8

// The kinds of quota. The comments give the unit of Bucket.Charge.
const (
	Produce    Kind = iota // bytes of Produce requests
	Fetch                  // bytes of fetched records
	Request                // nanoseconds spent handling requests (KIP-124)
	Mutation               // partitions created or deleted (KIP-599)
	Connection             // new connections from one address (KIP-612)
	numKinds
)

// Keys holds Kafka's config key for each Kind.
var Keys = [numKinds]string{
	"producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate",
	"connection_creation_rate",
}

// The entity types (KIP-546).
const (
	UserType     = "user"
	ClientIDType = "client-id"
	IPType       = "ip"
)

// An Entity is the subject of a quota: a user, a client ID, both, or an IP address. A nil name denotes the default
// for its type.
type Entity = []protocol.ClientQuotaRecordEntityData

// FormatComponent returns one component of an entity as type=name, or as type=<default> if name is nil. If escape is
// not nil, it is applied to the name.
func FormatComponent(entityType string, name *string, escape func(string) string) string {
	switch {
	case name == nil:
		return entityType + "=<default>"
	case escape == nil:
		return entityType + "=" + *name
	}
	return entityType + "=" + escape(*name)
}

func invalid(text string) error { return protocol.Reject(protocol.ErrInvalidRequest, text) }

// Normalize validates an entity and returns it with its components sorted by type and its address in canonical form.
// The error is INVALID_REQUEST.
func Normalize(e Entity) (Entity, error) {
	if len(e) == 0 {
		return nil, invalid("Invalid empty client quota entity")
	}
	e = slices.Clone(e)
	slices.SortStableFunc(e, func(a, b protocol.ClientQuotaRecordEntityData) int {
		return cmp.Compare(a.EntityType, b.EntityType)
	})
	for i, c := range e {
		switch {
		case c.EntityType != UserType && c.EntityType != ClientIDType && c.EntityType != IPType:
			return nil, invalid("Unhandled client quota entity type: " + c.EntityType)
		case i > 0 && e[i-1].EntityType == c.EntityType:
			return nil, invalid("Invalid client quota entity, duplicate entity entry " + c.EntityType)
		case c.EntityName != nil && *c.EntityName == "":
			return nil, invalid("Empty " + c.EntityType + " not supported")
		case c.EntityType == IPType && len(e) > 1:
			return nil, invalid("Invalid quota entity combination, IP entity should not be combined with User or ClientId")
		case c.EntityType == IPType && c.EntityName != nil:
			ip, err := netip.ParseAddr(*c.EntityName)
			if err != nil {
				return nil, invalid(*c.EntityName + " is not a valid IP address.")
			}
			e[i].EntityName = new(ip.Unmap().WithZone("").String())
		}
	}
	return e, nil
}

// CheckValue validates a quota for a normalized entity. The error is INVALID_REQUEST.
func CheckValue(e Entity, key string, value float64) error {
	kind := Kind(slices.Index(Keys[:], key))
	integer := kind == Produce || kind == Fetch || kind == Connection
	switch {
	case kind < 0 || (kind == Connection) != (e[0].EntityType == IPType):
		return invalid("Invalid configuration key " + key)
	case !(value > 0): // also NaN
		return invalid("Quota " + key + " must be greater than 0")
	case kind == Connection && value > math.MaxInt32:
		return invalid("Proposed value for " + key + " is too large for an INT.")
	case integer && value > math.MaxInt64:
		return invalid("Proposed value for " + key + " is too large for a LONG.")
	case integer && (value < 1 || math.Mod(value, 1) > 1e-6):
		return invalid(key + " cannot be a fractional value.")
	}
	return nil
}
