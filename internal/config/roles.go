package config

import (
	"maps"
	"slices"
	"strings"
)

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

// The prefixes of the keys that take effect only on controllers, and on both roles. All others are the brokers'.
var (
	controllerKeyPrefixes = []string{
		"auto.balance.", "auto.leader.rebalance.enable", "backup.", "cluster.bootstrap.expect", "delegation.token.expiry.check.interval.ms",
		"disk.budget.check", "leader.imbalance.", "log.backup.enable", "metadata.configs.max.bytes", "topic.policy", "unclean.leader.election.enable",
	}
	sharedKeyPrefixes = []string{
		"admin.", "advertised.listeners", "broker.", "cluster.", "config.providers", "controller.listener.", "controller.quorum.",
		"default.replication.factor", "delete.topic.enable", "disk.", "listener", "log.dir", "log.scrub.", "log.write.caching", "logger.", "metadata.",
		"min.insync.replicas", "node.id", "num.partitions", "offsets.topic.replication.factor", "process.roles", "reassignment.",
		"remote.storage.restore.urls", "remote.storage.url",
		"sasl.bootstrap.", "serf.", "share.coordinator.state.topic.replication.factor", "ssl.", "transaction.state.log.replication.factor",
	}
)

// takesEffectOn reports whether a broker key takes effect on a node with a role.
func takesEffectOn(role Role, name string) bool {
	matches := func(prefix string) bool { return strings.HasPrefix(name, prefix) }
	isForControllers := slices.ContainsFunc(controllerKeyPrefixes, matches)
	switch role {
	case BrokerOnly:
		return !isForControllers
	case ControllerOnly:
		return isForControllers || slices.ContainsFunc(sharedKeyPrefixes, matches)
	}
	return true
}

// keysOfOtherRole returns a notice for each key that would take effect only on a node with the role that this one lacks.
func keysOfOtherRole(values Map, from map[string]string) (notices []Notice) {
	role := RoleOf(values)
	for _, name := range slices.Sorted(maps.Keys(values)) {
		// A broker uses its own defaults only for the topics that it auto-creates.
		isUnusedDefault := (name == NumPartitions.Name || name == DefaultReplicationFactor.Name) && !AutoCreateTopicsEnable.In(values)
		switch {
		case NoEffectReason(name) != "":
		case role == BrokerOnly && (!takesEffectOn(role, name) || isUnusedDefault):
			notices = append(notices, Notice{name, from[name], "This node is only a broker, so the controllers' value applies."})
		case role == ControllerOnly && !takesEffectOn(role, name):
			notices = append(notices, Notice{name, from[name], "This node is only a controller, so the brokers' value applies."})
		}
	}
	return notices
}
