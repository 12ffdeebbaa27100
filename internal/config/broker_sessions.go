package config

import "time"

// Keys for broker heartbeats and fencing.
var (
	BrokerHeartbeatIntervalMs = Millis{declare(Brokers, Key{
		Name: "broker.heartbeat.interval.ms", Type: TypeInt, Default: "500", Importance: Medium,
		DefaultNote: "500; Kafka's is 2000.",
		Doc:         "Interval between a broker's heartbeats to the controller. Capped at a third of broker.session.timeout.ms.",
	})}
	BrokerSessionTimeoutMs = Millis{declare(Brokers, Key{
		Name: "broker.session.timeout.ms", Type: TypeInt, Default: "3000", Importance: Medium,
		DefaultNote: "3000; Kafka's is 9000.",
		Doc:         "Time without a heartbeat after which a broker loses its lease and the controller fences it. Values below 1000 are raised to 1000. The active controller's value decides the fencing, and limits the lease. A broker whose process has exited is fenced immediately.",
	})}
)

// minBrokerSession is the minimum session timeout. Below it, a GC pause or a busy host would cause brokers to be
// fenced.
const minBrokerSession = time.Second

// BrokerSession returns the effective heartbeat interval and session timeout. Kafka accepts any values; this clamps
// them to a consistent pair.
func BrokerSession(l Lookup) (interval, timeout time.Duration) {
	timeout = max(BrokerSessionTimeoutMs.In(l), minBrokerSession)
	interval = BrokerHeartbeatIntervalMs.In(l)
	if interval <= 0 || interval > timeout/3 {
		interval = timeout / 3
	}
	return interval, timeout
}
