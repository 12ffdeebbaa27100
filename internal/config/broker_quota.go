package config

// Kafka's broker keys for client quotas.
var _ = []*Key{
	declare(Brokers, Key{
		Name: "client.quota.callback.class", Type: TypeClass, Null: true,
		Status: Unsupported, Reason: noQuotas,
		Doc: "Java class that computes quotas.",
	}),
}
