package config

const noTLS = "TLS is not supported in this version."

// Kafka's broker keys for TLS.
var _ = []*Key{
	declare(Brokers, Key{
		Name: "principal.builder.class", Type: TypeClass,
		Default:    "org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder",
		Importance: Medium, Mode: PerBroker,
		Status: Rejected, Reason: noTLS,
		Doc: "Java class that derives a principal from a connection.",
	}),
	declare(Brokers, Key{
		Name: "security.inter.broker.protocol", Type: TypeString, Default: "PLAINTEXT",
		Rule: oneOf("PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"), Importance: Medium,
		Status: Rejected, Reason: noTLS,
		Doc: "Security protocol between brokers, if inter.broker.listener.name is not set.",
	}),
	declare(Brokers, Key{
		Name: "security.providers", Type: TypeString, Null: true,
		Status: Rejected, Reason: noTLS,
		Doc: "Java security providers.",
	}),
	declare(Brokers, Key{
		Name: "ssl.allow.dn.changes", Type: TypeBoolean, Default: "false",
		Status: Rejected, Reason: noTLS,
		Doc: "Whether a replacement certificate may have a different distinguished name.",
	}),
	declare(Brokers, Key{
		Name: "ssl.allow.san.changes", Type: TypeBoolean, Default: "false",
		Status: Rejected, Reason: noTLS,
		Doc: "Whether a replacement certificate may have different subject alternative names.",
	}),
	declare(Brokers, Key{
		Name: "ssl.cipher.suites", Type: TypeList, Importance: Medium, Mode: PerBroker,
		Status: Rejected, Reason: noTLS,
		Doc: "Enabled cipher suites.",
	}),
	declare(Brokers, Key{
		Name: "ssl.client.auth", Type: TypeString, Default: "none", Rule: oneOf("required",
			"requested", "none"), Importance: Medium, Mode: PerBroker,
		Status: Rejected, Reason: noTLS,
		Doc: "Whether clients must present a certificate.",
	}),
	declare(Brokers, Key{
		Name: "ssl.enabled.protocols", Type: TypeList, Default: "TLSv1.2,TLSv1.3",
		Importance: Medium, Mode: PerBroker,
		Status: Rejected, Reason: noTLS,
		Doc: "Enabled TLS versions.",
	}),
	declare(Brokers, Key{
		Name: "ssl.endpoint.identification.algorithm", Type: TypeString, Default: "https",
		Mode:   PerBroker,
		Status: Rejected, Reason: noTLS,
		Doc: "How a server's name is checked against its certificate.",
	}),
	declare(Brokers, Key{
		Name: "ssl.engine.factory.class", Type: TypeClass, Null: true, Mode: PerBroker,
		Status: Rejected, Reason: noTLS,
		Doc: "Java class that creates TLS engines.",
	}),
	declare(Brokers, Key{
		Name: "ssl.key.password", Type: TypePassword, Null: true, Importance: Medium,
		Mode:   PerBroker,
		Status: Rejected, Reason: noTLS,
		Doc: "Password of the private key.",
	}),
	declare(Brokers, Key{
		Name: "ssl.keymanager.algorithm", Type: TypeString, Default: "SunX509", Importance: Medium,
		Mode:   PerBroker,
		Status: Rejected, Reason: noTLS,
		Doc: "Algorithm of Java's key manager.",
	}),
	declare(Brokers, Key{
		Name: "ssl.keystore.certificate.chain", Type: TypePassword, Null: true, Importance: Medium,
		Mode:   PerBroker,
		Status: Rejected, Reason: noTLS,
		Doc: "Certificate chain, as PEM.",
	}),
	declare(Brokers, Key{
		Name: "ssl.keystore.key", Type: TypePassword, Null: true, Importance: Medium,
		Mode:   PerBroker,
		Status: Rejected, Reason: noTLS,
		Doc: "Private key, as PEM.",
	}),
	declare(Brokers, Key{
		Name: "ssl.keystore.location", Type: TypeString, Null: true, Importance: Medium,
		Mode:   PerBroker,
		Status: Rejected, Reason: noTLS,
		Doc: "File with the private key and its certificate.",
	}),
	declare(Brokers, Key{
		Name: "ssl.keystore.password", Type: TypePassword, Null: true, Importance: Medium,
		Mode:   PerBroker,
		Status: Rejected, Reason: noTLS,
		Doc: "Password of the keystore file.",
	}),
	declare(Brokers, Key{
		Name: "ssl.keystore.type", Type: TypeString, Default: "JKS", Importance: Medium,
		Mode:   PerBroker,
		Status: Rejected, Reason: noTLS,
		Doc: "Format of the keystore file.",
	}),
	declare(Brokers, Key{
		Name: "ssl.principal.mapping.rules", Type: TypeString, Default: "DEFAULT",
		Status: Rejected, Reason: noTLS,
		Doc: "Rules that map a certificate's distinguished name to a principal.",
	}),
	declare(Brokers, Key{
		Name: "ssl.protocol", Type: TypeString, Default: "TLSv1.3", Importance: Medium,
		Mode:   PerBroker,
		Status: Rejected, Reason: noTLS,
		Doc: "TLS version used to create SSL contexts.",
	}),
	declare(Brokers, Key{
		Name: "ssl.provider", Type: TypeString, Null: true, Importance: Medium, Mode: PerBroker,
		Status: Rejected, Reason: noTLS,
		Doc: "Java security provider of TLS.",
	}),
	declare(Brokers, Key{
		Name: "ssl.secure.random.implementation", Type: TypeString, Null: true, Mode: PerBroker,
		Status: Rejected, Reason: noTLS,
		Doc: "Java's random number generator of TLS.",
	}),
	declare(Brokers, Key{
		Name: "ssl.trustmanager.algorithm", Type: TypeString, Default: "PKIX", Importance: Medium,
		Mode:   PerBroker,
		Status: Rejected, Reason: noTLS,
		Doc: "Algorithm of Java's trust manager.",
	}),
	declare(Brokers, Key{
		Name: "ssl.truststore.certificates", Type: TypePassword, Null: true, Importance: Medium,
		Mode:   PerBroker,
		Status: Rejected, Reason: noTLS,
		Doc: "Trusted certificates, as PEM.",
	}),
	declare(Brokers, Key{
		Name: "ssl.truststore.location", Type: TypeString, Null: true, Importance: Medium,
		Mode:   PerBroker,
		Status: Rejected, Reason: noTLS,
		Doc: "File with the trusted certificates.",
	}),
	declare(Brokers, Key{
		Name: "ssl.truststore.password", Type: TypePassword, Null: true, Importance: Medium,
		Mode:   PerBroker,
		Status: Rejected, Reason: noTLS,
		Doc: "Password of the truststore file.",
	}),
	declare(Brokers, Key{
		Name: "ssl.truststore.type", Type: TypeString, Default: "JKS", Importance: Medium,
		Mode:   PerBroker,
		Status: Rejected, Reason: noTLS,
		Doc: "Format of the truststore file.",
	}),
}
