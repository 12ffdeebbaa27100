package config

import "time"

// Kafka's broker keys for quotas.
var (
	QuotaWindowNum = Int{declare(Brokers, Key{
		Name: "quota.window.num", Type: TypeInt, Default: "11", Rule: atLeast(1),
		Doc: "Number of windows over which client quotas are measured. An idle client may use its quota for all but one of them at once.",
	})}
	QuotaWindowSizeSeconds = Int{declare(Brokers, Key{
		Name: "quota.window.size.seconds", Type: TypeInt, Default: "1", Rule: atLeast(1),
		Doc: "Length of a window of client quotas.",
	})}
	ControllerQuotaWindowNum = Int{declare(Brokers, Key{
		Name: "controller.quota.window.num", Type: TypeInt, Default: "11", Rule: atLeast(1),
		Doc: "Number of windows of controller_mutation_rate that an idle client may use at once.",
	})}
	ControllerQuotaWindowSizeSeconds = Int{declare(Brokers, Key{
		Name: "controller.quota.window.size.seconds", Type: TypeInt, Default: "1", Rule: atLeast(1),
		Doc: "Length of a window of controller_mutation_rate.",
	})}
	MaxConnectionCreationRate = Int{declare(Brokers, Key{
		Name: "max.connection.creation.rate", Type: TypeInt, Default: "2147483647",
		Rule: atLeast(0), Importance: Medium, Mode: ClusterWide,
		Doc: "Maximum number of connections that the broker accepts per second or, with the prefix listener.name.NAME., that one listener accepts. Further connections wait. If there are several listeners, the inter-broker listener is limited separately.",
	})}
)

// QuotaBursts returns how much of its quota an idle client may use at once, for controller mutations and for all other
// quotas. Each is between one window and one day.
func QuotaBursts(l Lookup) (burst, mutationBurst time.Duration) {
	seconds := func(windows, size int) time.Duration {
		return time.Duration(min(int64(max(windows, 1))*int64(size), 86400)) * time.Second
	}
	return seconds(QuotaWindowNum.In(l)-1, QuotaWindowSizeSeconds.In(l)),
		seconds(ControllerQuotaWindowNum.In(l), ControllerQuotaWindowSizeSeconds.In(l))
}
