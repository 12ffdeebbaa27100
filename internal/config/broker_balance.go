package config

// Jocko-specific keys for moving replicas between brokers. See package balance.
var (
	AutoBalanceEnable = Bool{declare(Brokers, Key{
		Name: "auto.balance.enable", Type: TypeBoolean, Null: true, Importance: High, Mode: ClusterWide, JockoOnly: true,
		Doc: "Whether the controller moves replicas on its own: to new brokers, across racks, off full disks, and to follow a raised default.replication.factor. Explicit assignments are not changed. If default.replication.factor is not set, topics with the default grow to three replicas regardless. Defaults to true, or to false if process.roles is set, as it is in Kafka's configuration files.",
	})}
	AutoBalanceDelayMs = Millis{declare(Brokers, Key{
		Name: "auto.balance.delay.ms", Type: TypeLong, Default: "30000", Rule: atLeast(0), Mode: ClusterWide, JockoOnly: true,
		Doc: "How long after a broker outage no new reassignment starts, so that a rolling restart is not mistaken for a healthy cluster. Automatic reassignments also wait this long after a broker joins or the controller changes.",
	})}
	AutoBalanceDeadBrokerTimeoutMs = Millis{declare(Brokers, Key{
		Name: "auto.balance.dead.broker.timeout.ms", Type: TypeLong, Default: "-1", Rule: atLeast(-1), Mode: ClusterWide, JockoOnly: true,
		Doc: "How long a broker may be down before its replicas are copied to other brokers, unless it is in maintenance. The time restarts when the controller changes. -1 disables this. It requires auto.balance.enable.",
	})}
	ReassignmentThrottledRate = Bytes{declare(Brokers, Key{
		Name: "reassignment.throttled.rate", Type: TypeLong, Default: "50000000", Rule: atLeast(1), Importance: Medium,
		Mode: ClusterWide, JockoOnly: true,
		Doc: "Maximum rate, in bytes per second, at which a broker sends to replicas that a reassignment is adding, and at which it fetches for them. For a replica in leader.replication.throttled.replicas or follower.replication.throttled.replicas, the corresponding rate applies instead.",
	})}
)

// AutoBalance returns the effective auto.balance.enable. It is off by default in a configuration written for Apache Kafka,
// which never moves replicas on its own.
func AutoBalance(l Lookup) bool {
	if AutoBalanceEnable.IsSet(l) {
		return AutoBalanceEnable.In(l)
	}
	return !ProcessRoles.IsSet(l)
}
