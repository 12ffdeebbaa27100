package config

// Kafka's broker keys for authorization.
var _ = []*Key{
	declare(Brokers, Key{
		Name: "authorizer.class.name", Type: TypeString,
		Status: Rejected, Reason: "There is no authorizer in this version, so every client would have full access.",
		Doc: "Java class that authorizes requests.",
	}),
}
