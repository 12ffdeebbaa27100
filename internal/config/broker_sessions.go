package config

import "time"

// How the active controller knows that a broker is alive.
var (
	BrokerHeartbeatIntervalMs = Millis{declare(Brokers, Key{
		Name: "broker.heartbeat.interval.ms", Type: TypeInt, Default: "500", Importance: Medium,
		Differs: "500; Kafka's is 2000.",
		Doc:     "How often a broker tells the controller that it is alive. At most a third of broker.session.timeout.ms is in force.",
	})}
	BrokerSessionTimeoutMs = Millis{declare(Brokers, Key{
		Name: "broker.session.timeout.ms", Type: TypeInt, Default: "3000", Importance: Medium,
		Differs: "3000; Kafka's is 9000.",
		Doc:     "Time without a heartbeat after which a broker loses its lease and the controller fences it. At least 1000 is in force. All brokers need the same value. A broker whose process is gone is fenced at once.",
	})}
)

// minBrokerSession is the shortest session: below it a pause of the garbage collector or a busy
// machine would fence brokers.
const minBrokerSession = time.Second

// BrokerSession is how often a broker sends heartbeats, and the silence after which it is fenced.
// Kafka takes any numbers; these hold together.
func BrokerSession(l Lookup) (interval, timeout time.Duration) {
	timeout = max(BrokerSessionTimeoutMs.In(l), minBrokerSession)
	interval = BrokerHeartbeatIntervalMs.In(l)
	if interval <= 0 || interval > timeout/3 {
		interval = timeout / 3
	}
	return interval, timeout
}
