package config

// Kafka's broker keys that prevent startup, because ignoring them would make the broker less secure than its
// operator expects.
var _ = []*Key{
	declare(Brokers, Key{
		Name: "alter.config.policy.class.name", Type: TypeClass, Null: true,
		Status: Rejected, Reason: "Java classes cannot be loaded, and ignoring the policy would allow every config change. Express its limits in topic.policy.",
		Doc: "Java class that validates config changes.",
	}),
	declare(Brokers, Key{
		Name: "client.quota.callback.class", Type: TypeClass, Null: true,
		Status: Rejected, Reason: "Java classes cannot be loaded, and ignoring the callback would lift its quotas. Set quotas with AlterClientQuotas.",
		Doc: "Java class that computes quotas.",
	}),
	declare(Brokers, Key{
		Name: "create.topic.policy.class.name", Type: TypeClass, Null: true,
		Status: Rejected, Reason: "Java classes cannot be loaded, and ignoring the policy would allow any topic to be created. Express its limits in topic.policy.",
		Doc: "Java class that validates topic creation requests.",
	}),
}
