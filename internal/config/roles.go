package config

import "slices"

// ProcessRoles selects a node's Role.
var ProcessRoles = List{declare(Brokers, Key{
	Name: "process.roles", Type: TypeList, Null: true, Rule: listOf("broker", "controller"), Importance: High,
	Doc: "Roles of this node; by default it has both. A node that is only a controller holds no partitions and serves no clients. A node that is only a broker does not vote in the metadata quorum.",
})}

// Role is what a node does in its cluster (decision 0073). The values are part of the metadata log's format.
type Role int8

// The roles.
const (
	Combined       Role = iota // holds partitions, and may vote
	BrokerOnly                 // never votes while another node can
	ControllerOnly             // holds no partitions, and has no client listeners
)

// String returns the role as a value of process.roles.
func (r Role) String() string {
	switch r {
	case BrokerOnly:
		return "broker"
	case ControllerOnly:
		return "controller"
	}
	return "broker,controller"
}

// RoleOf returns the role that process.roles selects.
func RoleOf(l Lookup) Role {
	roles := ProcessRoles.In(l)
	isBroker := slices.Contains(roles, "broker")
	switch {
	case isBroker == slices.Contains(roles, "controller"):
		return Combined
	case isBroker:
		return BrokerOnly
	}
	return ControllerOnly
}

// unusedControllerKeys returns a notice for each key of a BrokerOnly node that only the active controller reads.
func unusedControllerKeys(values Map, from map[string]string) (notices []Notice) {
	if RoleOf(values) != BrokerOnly {
		return nil
	}
	for _, k := range []*Key{
		AutoBalanceEnable.Key, AutoBalanceDelayMs.Key, AutoBalanceDeadBrokerTimeoutMs.Key, AutoLeaderRebalanceEnable.Key,
		LeaderImbalanceCheckIntervalSeconds.Key, DiskBudgetCheck.Key, MetadataConfigsMaxBytes.Key, TopicPolicy.Key,
		ClusterBootstrapExpect.Key,
	} {
		if k.IsSet(values) {
			notices = append(notices, Notice{k.Name, from[k.Name], "This node is only a broker, so the controllers' value applies."})
		}
	}
	return notices
}
