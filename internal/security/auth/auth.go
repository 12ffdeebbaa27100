// Package auth defines principals, operations and resources with Kafka's names and codes. It knows nothing about
// requests: the API table of package broker declares the permissions that each one needs.
package auth

import "strings"

// Principal is the identity of a connection.
type Principal struct{ Type, Name string }

// Anonymous is the principal of an unauthenticated connection.
var Anonymous = Principal{Type: "User", Name: "ANONYMOUS"}

// GroupType is the type of a principal that stands for the members of a group of the identity provider. It is unrelated
// to the resource type Group.
const GroupType = "Group"

// ParsePrincipal parses ACL notation, TYPE:NAME. As in Kafka, the type ends at the first colon, so the name may contain
// colons. It does not validate: a string without a colon becomes a type with an empty name.
func ParsePrincipal(s string) Principal {
	kind, name, _ := strings.Cut(s, ":")
	return Principal{Type: kind, Name: name}
}

// String returns the principal in ACL notation.
func (p Principal) String() string { return p.Type + ":" + p.Name }

// Operation is an operation on a resource, as in Kafka's ACLs.
type Operation int8

// The operations.
const (
	All             Operation = 2 // only in ACLs
	Read            Operation = 3
	Write           Operation = 4
	Create          Operation = 5
	Delete          Operation = 6
	Alter           Operation = 7
	Describe        Operation = 8
	ClusterAction   Operation = 9
	DescribeConfigs Operation = 10
	AlterConfigs    Operation = 11
	IdempotentWrite Operation = 12
	CreateTokens    Operation = 13
	DescribeTokens  Operation = 14
	TwoPhaseCommit  Operation = 15
)

var operations = map[Operation]string{
	All: "ALL", Read: "READ", Write: "WRITE", Create: "CREATE", Delete: "DELETE", Alter: "ALTER",
	Describe: "DESCRIBE", ClusterAction: "CLUSTER_ACTION", DescribeConfigs: "DESCRIBE_CONFIGS",
	AlterConfigs: "ALTER_CONFIGS", IdempotentWrite: "IDEMPOTENT_WRITE", CreateTokens: "CREATE_TOKENS",
	DescribeTokens: "DESCRIBE_TOKENS", TwoPhaseCommit: "TWO_PHASE_COMMIT",
}

// String returns Kafka's name for the operation.
func (o Operation) String() string { return operations[o] }

// ResourceType is a kind of resource, as in Kafka's ACLs.
type ResourceType int8

// The resource types.
const (
	Topic           ResourceType = 2
	Group           ResourceType = 3
	Cluster         ResourceType = 4
	TransactionalID ResourceType = 5
	DelegationToken ResourceType = 6
	User            ResourceType = 7
)

var resourceTypes = map[ResourceType]string{
	Topic: "TOPIC", Group: "GROUP", Cluster: "CLUSTER", TransactionalID: "TRANSACTIONAL_ID",
	DelegationToken: "DELEGATION_TOKEN", User: "USER",
}

// String returns Kafka's name for the resource type.
func (t ResourceType) String() string { return resourceTypes[t] }

// ClusterName is the name of the one resource of type Cluster.
const ClusterName = "kafka-cluster"

// Resource is the target of an operation.
type Resource struct {
	Type ResourceType
	Name string
}
