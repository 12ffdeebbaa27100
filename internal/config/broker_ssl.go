package config

import (
	"maps"
	"slices"
	"strings"
)

// Kafka's broker keys for TLS. Each may have a listener prefix; see ForListener.
var (
	SSLAllowDNChanges = Bool{declare(Brokers, Key{
		Name: "ssl.allow.dn.changes", Type: TypeBoolean, Default: "false",
		Doc: "Whether a dynamic config change may select a certificate with a different distinguished name. Replacing the contents of a file is not restricted.",
	})}
	SSLAllowSANChanges = Bool{declare(Brokers, Key{
		Name: "ssl.allow.san.changes", Type: TypeBoolean, Default: "false",
		Doc: "Whether a dynamic config change may select a certificate that lacks some of the current subject alternative names. Replacing the contents of a file is not restricted.",
	})}
	SSLCipherSuites = List{declare(Brokers, Key{
		Name: "ssl.cipher.suites", Type: TypeList, Importance: Medium, Mode: PerBroker,
		Doc: "Enabled cipher suites, by their Java names. If empty, Go's secure defaults apply. The TLS 1.3 suites can only be enabled together.",
	})}
	SSLClientAuth = Text{declare(Brokers, Key{
		Name: "ssl.client.auth", Type: TypeString, Default: "none", Rule: oneOf("required",
			"requested", "none"), Importance: Medium, Mode: PerBroker,
		Doc: "Whether clients must present a certificate that the truststore trusts. On a SASL_SSL listener it applies only with the listener's prefix.",
	})}
	SSLEnabledProtocols = List{declare(Brokers, Key{
		Name: "ssl.enabled.protocols", Type: TypeList, Default: "TLSv1.2,TLSv1.3",
		Importance: Medium, Mode: PerBroker,
		Doc: "Enabled TLS versions. Versions before TLSv1.2 are never enabled.",
	})}
	SSLKeyPassword = Text{declare(Brokers, Key{
		Name: "ssl.key.password", Type: TypePassword, Null: true, Importance: Medium,
		Mode: PerBroker,
		Doc:  "Password of an encrypted PEM key, or of the key in a keystore if it differs from ssl.keystore.password.",
	})}
	SSLKeystoreCertificateChain = Text{declare(Brokers, Key{
		Name: "ssl.keystore.certificate.chain", Type: TypePassword, Null: true, Importance: Medium,
		Mode: PerBroker,
		Doc:  "Certificate chain as PEM, instead of ssl.keystore.location.",
	})}
	SSLKeystoreKey = Text{declare(Brokers, Key{
		Name: "ssl.keystore.key", Type: TypePassword, Null: true, Importance: Medium,
		Mode: PerBroker,
		Doc:  "Private key as PEM, for ssl.keystore.certificate.chain.",
	})}
	SSLKeystoreLocation = Text{declare(Brokers, Key{
		Name: "ssl.keystore.location", Type: TypeString, Null: true, Importance: Medium,
		Mode: PerBroker,
		Doc:  "PEM, PKCS12, JKS or JCEKS file with the private key and its certificate chain. It is reloaded when it changes.",
	})}
	SSLKeystorePassword = Text{declare(Brokers, Key{
		Name: "ssl.keystore.password", Type: TypePassword, Null: true, Importance: Medium,
		Mode: PerBroker,
		Doc:  "Password of a PKCS12, JKS or JCEKS keystore.",
	})}
	SSLPrincipalMappingRules = Text{declare(Brokers, Key{
		Name: "ssl.principal.mapping.rules", Type: TypeString, Default: "DEFAULT",
		Doc: "Rules that map a client certificate's distinguished name to a principal: DEFAULT or RULE:pattern/replacement/[LU], separated by commas. Patterns use Java's syntax.",
	})}
	SSLTruststoreCertificates = Text{declare(Brokers, Key{
		Name: "ssl.truststore.certificates", Type: TypePassword, Null: true, Importance: Medium,
		Mode: PerBroker,
		Doc:  "Trusted certificates as PEM, instead of ssl.truststore.location.",
	})}
	SSLTruststoreLocation = Text{declare(Brokers, Key{
		Name: "ssl.truststore.location", Type: TypeString, Null: true, Importance: Medium,
		Mode: PerBroker,
		Doc:  "PEM, PKCS12, JKS or JCEKS file with the certificates that client certificates are verified against. It is reloaded when it changes.",
	})}
	SSLTruststorePassword = Text{declare(Brokers, Key{
		Name: "ssl.truststore.password", Type: TypePassword, Null: true, Importance: Medium,
		Mode: PerBroker,
		Doc:  "Password of a PKCS12, JKS or JCEKS truststore.",
	})}
)

// Jocko's own keys for TLS and for connections that have not authenticated yet.
var (
	SSLKeyLocation = Text{declare(Brokers, Key{
		Name: "ssl.key.location", Type: TypeString, Null: true, Importance: Medium, Mode: PerBroker, JockoOnly: true,
		Doc: "PEM file with the private key, if ssl.keystore.location holds only the certificate chain. It is reloaded when it changes.",
	})}
	ConnectionAuthenticationTimeoutMs = Millis{declare(Brokers, Key{
		Name: "connection.authentication.timeout.ms", Type: TypeInt, Default: "10000", Rule: atLeast(1), JockoOnly: true,
		Doc: "Time that a new connection has to complete the TLS handshake and SASL authentication.",
	})}
	MaxUnauthenticatedConnections = Int{declare(Brokers, Key{
		Name: "max.unauthenticated.connections", Type: TypeInt, Default: "2048", Rule: atLeast(1), JockoOnly: true,
		Doc: "Maximum number of connections that are in the TLS handshake or SASL authentication. At the limit, each new connection closes the oldest one of the address that has the most. A stalled TLS handshake takes about 45 KiB. If not set, the default is capped at one per 512 KiB of the host's or container's memory.",
	})}
)

// Kafka's TLS keys that have no effect.
var _ = []*Key{
	declare(Brokers, Key{
		Name: "principal.builder.class", Type: TypeClass,
		Default:    "org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder",
		Importance: Medium, Mode: PerBroker,
		Status: Rejected, Reason: "Java classes cannot be loaded, and ignoring it would change the principals that ACLs refer to. Use ssl.principal.mapping.rules.",
		Doc: "Java class that derives a principal from a connection.",
	}),
	declare(Brokers, Key{
		Name: "security.inter.broker.protocol", Type: TypeString, Default: "PLAINTEXT",
		Rule: oneOf("PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"), Importance: Medium,
		Status: NotNeeded, Reason: "Nodes connect to each other on cluster.listener, which always uses TLS.",
		Doc: "Security protocol between brokers, if inter.broker.listener.name is not set.",
	}),
	declare(Brokers, Key{
		Name: "security.providers", Type: TypeString, Null: true,
		Status: Rejected, Reason: "Java security providers cannot be loaded, and ignoring them could change which clients are trusted.",
		Doc: "Java security providers.",
	}),
	declare(Brokers, Key{
		Name: "ssl.endpoint.identification.algorithm", Type: TypeString, Default: "https",
		Mode:   PerBroker,
		Status: NotNeeded, Reason: "It applies to the connections that Kafka's brokers open. Nodes connect to each other on cluster.listener, which always uses TLS.",
		Doc: "How a server's name is checked against its certificate.",
	}),
	declare(Brokers, Key{
		Name: "ssl.engine.factory.class", Type: TypeClass, Null: true, Mode: PerBroker,
		Status: Rejected, Reason: "Java classes cannot be loaded, and ignoring it could change which clients are trusted.",
		Doc: "Java class that creates TLS engines.",
	}),
	declare(Brokers, Key{
		Name: "ssl.keymanager.algorithm", Type: TypeString, Default: "SunX509", Importance: Medium,
		Mode:   PerBroker,
		Status: NotNeeded, Reason: "TLS is implemented by Go's standard library.",
		Doc: "Algorithm of Java's key manager.",
	}),
	declare(Brokers, Key{
		Name: "ssl.keystore.type", Type: TypeString, Default: "JKS", Importance: Medium,
		Mode:   PerBroker,
		Status: NotNeeded, Reason: "The format is detected from the content.",
		Doc: "Format of the keystore file.",
	}),
	declare(Brokers, Key{
		Name: "ssl.protocol", Type: TypeString, Default: "TLSv1.3", Importance: Medium,
		Mode:   PerBroker,
		Status: NotNeeded, Reason: "ssl.enabled.protocols selects the TLS versions.",
		Doc: "TLS version used to create SSL contexts.",
	}),
	declare(Brokers, Key{
		Name: "ssl.provider", Type: TypeString, Null: true, Importance: Medium, Mode: PerBroker,
		Status: NotNeeded, Reason: "TLS is implemented by Go's standard library. A provider other than Java's own stops startup.",
		Doc: "Java security provider for TLS.",
	}),
	declare(Brokers, Key{
		Name: "ssl.secure.random.implementation", Type: TypeString, Null: true, Mode: PerBroker,
		Status: NotNeeded, Reason: "TLS is implemented by Go's standard library.",
		Doc: "Java's random number generator for TLS.",
	}),
	declare(Brokers, Key{
		Name: "ssl.trustmanager.algorithm", Type: TypeString, Default: "PKIX", Importance: Medium,
		Mode:   PerBroker,
		Status: NotNeeded, Reason: "TLS is implemented by Go's standard library. An algorithm other than Java's own stops startup.",
		Doc: "Algorithm of Java's trust manager.",
	}),
	declare(Brokers, Key{
		Name: "ssl.truststore.type", Type: TypeString, Default: "JKS", Importance: Medium,
		Mode:   PerBroker,
		Status: NotNeeded, Reason: "The format is detected from the content.",
		Doc: "Format of the truststore file.",
	}),
}

// unusedTLSKeys returns a notice for each ssl.* key that applies to no TLS listener. Kafka ignores such keys, but their
// author expects encryption.
func unusedTLSKeys(values Map, from map[string]string, e *Endpoints) (notices []Notice) {
	var prefixes []string
	for _, l := range e.Listen {
		if l.Protocol.UsesTLS() {
			prefixes = append(prefixes, ForListener(values, l.Name).prefixes...)
		}
	}
	if AdminSSLEnable.In(values) {
		prefixes = append(prefixes, ForListener(values, "admin").prefixes...)
	}
	for _, l := range e.Listen {
		if cfg := ForListener(values, l.Name); l.Protocol == ProtocolSASLSSL && SSLClientAuth.In(cfg) != "none" &&
			cfg.NameOf(SSLClientAuth.Key) == SSLClientAuth.Name {
			notices = append(notices, Notice{
				SSLClientAuth.Name, from[SSLClientAuth.Name],
				"It applies to the SASL_SSL listener " + l.Name + " only with the prefix " + cfg.prefixes[0] + " (KIP-684).",
			})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		k := BrokerKey(name)
		isTLS := strings.HasPrefix(name, "ssl.") || strings.HasPrefix(name, listenerPrefix) && strings.Contains(name, ".ssl.")
		if k == nil || k.Status != Supported || !isTLS || strings.TrimSpace(values[name]) == k.Default {
			continue
		}
		if !slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(name, p+"ssl.") }) {
			notices = append(notices, Notice{name, from[name], "It applies to no client listener that uses SSL or SASL_SSL."})
		}
	}
	return notices
}
