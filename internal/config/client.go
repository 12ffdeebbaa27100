package config

// The configs of a client metrics subscription (KIP-714).
var (
	ClientIntervalMs = Millis{declare(Clients, Key{
		Name: "interval.ms", Type: TypeInt, Default: "300000", Importance: Medium,
		Doc: "How often the matching clients push their metrics.",
	})}
	ClientMatch = List{declare(Clients, Key{
		Name: "match", Type: TypeList, Importance: Medium,
		Doc: "Selects the clients that push metrics, as name=pattern pairs on client_id, client_instance_id, client_software_name, client_software_version, client_source_address and client_source_port. An empty list matches all clients.",
	})}
	ClientMetrics = List{declare(Clients, Key{
		Name: "metrics", Type: TypeList, Importance: Medium,
		Doc: "Name prefixes of the metrics that clients push. * selects all metrics, and an empty list none.",
	})}
)
