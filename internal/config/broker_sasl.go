package config

import (
	"fmt"
	"strings"

	"github.com/travisjeffery/jocko/internal/base/preview"
)

// Kafka's broker keys for SASL and delegation tokens.
var (
	FailedAuthenticationDelayMs = Millis{declare(Brokers, Key{
		Name: "connection.failed.authentication.delay.ms", Type: TypeInt, Default: "100",
		Rule: atLeast(0),
		Doc:  "Delay before the response to a failed SASL authentication, after which the connection is closed.",
	})}
	ConnectionsMaxReauthMs = Millis{declare(Brokers, Key{
		Name: "connections.max.reauth.ms", Type: TypeLong, Default: "0", Importance: Medium,
		Doc: "Time after which a SASL client must authenticate again (KIP-368). With 0, a session lasts until it is revoked or its token expires.",
	})}
	TokenExpiryCheckIntervalMs = Millis{declare(Brokers, Key{
		Name: "delegation.token.expiry.check.interval.ms", Type: TypeLong, Default: "3600000",
		Rule: atLeast(1),
		Doc:  "How often expired delegation tokens are removed from the metadata.",
	})}
	TokenExpiryTimeMs = Long{declare(Brokers, Key{
		Name: "delegation.token.expiry.time.ms", Type: TypeLong, Default: "86400000",
		Rule: atLeast(1), Importance: Medium,
		Doc: "How long a delegation token is valid before it must be renewed.",
	})}
	TokenMaxLifetimeMs = Long{declare(Brokers, Key{
		Name: "delegation.token.max.lifetime.ms", Type: TypeLong, Default: "604800000",
		Rule: atLeast(1), Importance: Medium,
		Doc: "Maximum lifetime of a delegation token, including renewals.",
	})}
	TokenSecretKey = Text{declare(Brokers, Key{
		Name: "delegation.token.secret.key", Type: TypePassword, Null: true, Importance: Medium,
		Doc: "Key from which the secrets of delegation tokens are derived. It must be the same on all brokers. If not set, delegation tokens are disabled.",
	})}
	SASLEnabledMechanisms = List{declare(Brokers, Key{
		Name: "sasl.enabled.mechanisms", Type: TypeList, Default: "GSSAPI", Importance: Medium,
		Mode: PerBroker,
		Doc:  "Enabled SASL mechanisms: PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER or GSSAPI (Kerberos). It cannot be changed dynamically.",
	})}
	SASLJAASConfig = Text{declare(Brokers, Key{
		Name: "sasl.jaas.config", Type: TypePassword, Null: true, Importance: Medium,
		Mode: PerBroker,
		Doc:  "JAAS login configuration of a SASL mechanism. PLAIN reads its users from the user_NAME options, and GSSAPI reads the options keyTab and principal. Other mechanisms do not need it. It cannot be changed dynamically.",
	})}
	SASLJAASFile = Text{declare(Brokers, Key{
		Name: "sasl.jaas.file", Type: TypeString, Null: true, Importance: Medium, JockoOnly: true,
		Doc: "JAAS file whose KafkaServer and LISTENER.KafkaServer entries configure the SASL mechanisms that have no sasl.jaas.config of their own. The default is the file that -Djava.security.auth.login.config names in KAFKA_OPTS.",
	})}
	OAuthAllowUnverifiedAudience = Bool{declare(Brokers, Key{
		Name: "sasl.oauthbearer.allow.unverified.audience", Type: TypeBoolean, Default: "false",
		Importance: Medium,
		Doc:        "Whether OAUTHBEARER may be enabled without sasl.oauthbearer.expected.audience.",
	})}
	OAuthAllowUnverifiedIssuer = Bool{declare(Brokers, Key{
		Name: "sasl.oauthbearer.allow.unverified.issuer", Type: TypeBoolean, Default: "false",
		Importance: Medium,
		Doc:        "Whether OAUTHBEARER may be enabled without sasl.oauthbearer.expected.issuer.",
	})}
	OAuthClockSkewSeconds = Int{declare(Brokers, Key{
		Name: "sasl.oauthbearer.clock.skew.seconds", Type: TypeInt, Default: "30",
		Doc: "Clock skew allowed when validating a token, in seconds.",
	})}
	OAuthExpectedAudience = List{declare(Brokers, Key{
		Name: "sasl.oauthbearer.expected.audience", Type: TypeList, Importance: High,
		Doc: "Expected audiences. A token must match at least one.",
	})}
	OAuthExpectedIssuer = Text{declare(Brokers, Key{
		Name: "sasl.oauthbearer.expected.issuer", Type: TypeString, Null: true, Importance: High,
		Doc: "The issuer that a token must name.",
	})}
	OAuthGroupsClaimDelimiter = Text{declare(Brokers, Key{
		Name: "sasl.oauthbearer.groups.claim.delimiter", Type: TypeString, Default: ",", JockoOnly: true,
		Doc: "Separator of the groups in a claim that is a string instead of an array. If empty, such a claim is one group.",
	})}
	OAuthGroupsClaimName = Text{declare(Brokers, Key{
		Name: "sasl.oauthbearer.groups.claim.name", Type: TypeString, Null: true, Importance: Medium, JockoOnly: true,
		Doc: "Name of the claim that lists a user's groups, or a path such as realm_access.roles. ACLs and super.users name a group as Group:NAME. If not set, users have no groups.",
	})}
	OAuthJWKSRefreshMs = Millis{declare(Brokers, Key{
		Name: "sasl.oauthbearer.jwks.endpoint.refresh.ms", Type: TypeLong, Default: "3600000",
		Doc: "How often the JWKS is refreshed.",
	})}
	OAuthJWKSRetryBackoffMaxMs = Millis{declare(Brokers, Key{
		Name: "sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms", Type: TypeLong,
		Default: "10000",
		Doc:     "Total backoff between attempts to fetch the JWKS at startup, after which startup fails.",
	})}
	OAuthJWKSRetryBackoffMs = Millis{declare(Brokers, Key{
		Name: "sasl.oauthbearer.jwks.endpoint.retry.backoff.ms", Type: TypeLong, Default: "100",
		Doc: "Initial backoff between attempts to fetch the JWKS at startup.",
	})}
	OAuthJWKSEndpointURL = Text{declare(Brokers, Key{
		Name: "sasl.oauthbearer.jwks.endpoint.url", Type: TypeString, Null: true,
		Importance: Medium,
		Doc:        "The https, http or file URL of the issuer's JWKS. Required for OAUTHBEARER.",
	})}
	OAuthJWTValidatorClass = Text{declare(Brokers, Key{
		Name: "sasl.oauthbearer.jwt.validator.class", Type: TypeClass,
		Default:    "org.apache.kafka.common.security.oauthbearer.DefaultJwtValidator",
		Importance: Medium,
		Doc:        "Java class that validates tokens. Only Kafka's DefaultJwtValidator and BrokerJwtValidator are accepted; both verify signatures.",
	})}
	OAuthSubClaimName = Text{declare(Brokers, Key{
		Name: "sasl.oauthbearer.sub.claim.name", Type: TypeString, Default: "sub",
		Doc: "Name of the claim that holds the principal's name.",
	})}
	PlainSCRAMUsersEnable = Text{declare(Brokers, Key{
		Name: "sasl.plain.scram.users.enable", Type: TypeString, Default: "auto", Rule: oneOf("auto", "true", "false"),
		Importance: Medium, JockoOnly: true,
		Doc: "Whether SCRAM users can log in with PLAIN. With auto, they can if the listener also enables SCRAM and its PLAIN login module defines no users.",
	})}
	SASLServerCallbackHandlerClass = Text{declare(Brokers, Key{
		Name: "sasl.server.callback.handler.class", Type: TypeClass, Null: true, Importance: Medium,
		Doc: "Java class of the SASL server callback handler. Only the names of Kafka's PLAIN, SCRAM and GSSAPI handlers and of OAuthBearerValidatorCallbackHandler are accepted. Their behavior is built in.",
	})}
	SASLServerMaxReceiveSize = Bytes{declare(Brokers, Key{
		Name: "sasl.server.max.receive.size", Type: TypeInt, Default: "524288", Importance: Medium,
		Doc: "Maximum size of a SASL message before a connection is authenticated.",
	})}
)

// The keys for GSSAPI (Kerberos).
var (
	KerberosConfigFile = Text{declare(Brokers, Key{
		Name: "sasl.kerberos.config.file", Type: TypeString, Null: true, Importance: Medium, JockoOnly: true,
		Preview: preview.Kerberos,
		Doc:     "Path of krb5.conf, from which the broker reads the default realm, the allowed clock skew and the permitted encryption types. The default is the file that -Djava.security.krb5.conf names in KAFKA_OPTS, or else the files in KRB5_CONFIG, or else /etc/krb5.conf if it exists.",
	})}
	KerberosPrincipalRules = List{declare(Brokers, Key{
		Name: "sasl.kerberos.principal.to.local.rules", Type: TypeList, Default: "DEFAULT",
		Importance: Medium, Mode: PerBroker,
		Preview: preview.Kerberos,
		Doc:     "Rules that derive a user name from a Kerberos principal. The first matching rule applies, and a principal that matches no rule cannot log in. DEFAULT returns the first component of a principal of the default realm. It cannot be changed dynamically.",
	})}
	KerberosServiceName = Text{declare(Brokers, Key{
		Name: "sasl.kerberos.service.name", Type: TypeString, Null: true, Importance: Medium,
		Mode:    PerBroker,
		Preview: preview.Kerberos,
		Doc:     "The first component of the broker's Kerberos principal, which clients set under the same name. The broker accepts tickets for the principal of its Krb5LoginModule, and logs a warning if this name differs. It cannot be changed dynamically.",
	})}
)

// The first SCRAM user. Kafka creates it when the storage is formatted.
var (
	SASLBootstrapUser = Text{declare(Brokers, Key{
		Name: "sasl.bootstrap.user", Type: TypeString, Default: "admin", Importance: Medium, JockoOnly: true,
		Doc: "Name of the SCRAM user that sasl.bootstrap.password.file creates.",
	})}
	SASLBootstrapPasswordFile = Text{declare(Brokers, Key{
		Name: "sasl.bootstrap.password.file", Type: TypeString, Null: true, Importance: Medium, JockoOnly: true,
		Doc: "File with the password of the first SCRAM user. The broker creates the user at startup, for both SCRAM mechanisms, only if the cluster has no SCRAM user. A final line break is ignored.",
	})}
)

const (
	noScopes      = "Scopes play no part in authorization: ACLs apply to the token's subject and groups."
	noBrokerLogin = "Nodes authenticate each other with the cluster secret, so a broker never logs in with SASL."
)

// Kafka's keys for a broker's own logins.
var _ = []*Key{
	declare(Brokers, Key{
		Name: "sasl.client.callback.handler.class", Type: TypeClass, Null: true, Importance: Medium,
		Status: NotNeeded, Reason: noBrokerLogin,
		Doc: "Java class of the SASL client callback handler.",
	}),
	declare(Brokers, Key{
		Name: "sasl.kerberos.kinit.cmd", Type: TypeString, Default: "/usr/bin/kinit",
		Importance: Medium, Mode: PerBroker,
		Status: NotNeeded, Reason: noBrokerLogin,
		Doc: "The kinit command.",
	}),
	declare(Brokers, Key{
		Name: "sasl.kerberos.min.time.before.relogin", Type: TypeLong, Default: "60000",
		Importance: Medium, Mode: PerBroker,
		Status: NotNeeded, Reason: noBrokerLogin,
		Doc: "Minimum time between Kerberos login attempts.",
	}),
	declare(Brokers, Key{
		Name: "sasl.kerberos.ticket.renew.jitter", Type: TypeDouble, Default: "0.05",
		Importance: Medium, Mode: PerBroker,
		Status: NotNeeded, Reason: noBrokerLogin,
		Doc: "Random jitter added to the Kerberos ticket renewal time.",
	}),
	declare(Brokers, Key{
		Name: "sasl.kerberos.ticket.renew.window.factor", Type: TypeDouble, Default: "0.8",
		Importance: Medium, Mode: PerBroker,
		Status: NotNeeded, Reason: noBrokerLogin,
		Doc: "Fraction of a Kerberos ticket's lifetime after which it is renewed.",
	}),
	declare(Brokers, Key{
		Name: "sasl.login.callback.handler.class", Type: TypeClass, Null: true, Importance: Medium,
		Status: NotNeeded, Reason: noBrokerLogin,
		Doc: "Java class of the SASL login callback handler.",
	}),
	declare(Brokers, Key{
		Name: "sasl.login.class", Type: TypeClass, Null: true, Importance: Medium,
		Status: NotNeeded, Reason: noBrokerLogin,
		Doc: "Java class that implements the SASL login.",
	}),
	declare(Brokers, Key{
		Name: "sasl.login.connect.timeout.ms", Type: TypeInt, Null: true,
		Status: NotNeeded, Reason: noBrokerLogin,
		Doc: "Connection timeout for the external authentication provider.",
	}),
	declare(Brokers, Key{
		Name: "sasl.login.read.timeout.ms", Type: TypeInt, Null: true,
		Status: NotNeeded, Reason: noBrokerLogin,
		Doc: "Read timeout for the external authentication provider.",
	}),
	declare(Brokers, Key{
		Name: "sasl.login.refresh.buffer.seconds", Type: TypeShort, Default: "300",
		Importance: Medium, Mode: PerBroker,
		Status: NotNeeded, Reason: noBrokerLogin,
		Doc: "Minimum time between a credential's refresh and its expiry.",
	}),
	declare(Brokers, Key{
		Name: "sasl.login.refresh.min.period.seconds", Type: TypeShort, Default: "60",
		Importance: Medium, Mode: PerBroker,
		Status: NotNeeded, Reason: noBrokerLogin,
		Doc: "Minimum time between credential refreshes.",
	}),
	declare(Brokers, Key{
		Name: "sasl.login.refresh.window.factor", Type: TypeDouble, Default: "0.8",
		Importance: Medium, Mode: PerBroker,
		Status: NotNeeded, Reason: noBrokerLogin,
		Doc: "Fraction of a credential's lifetime after which it is refreshed.",
	}),
	declare(Brokers, Key{
		Name: "sasl.login.refresh.window.jitter", Type: TypeDouble, Default: "0.05",
		Importance: Medium, Mode: PerBroker,
		Status: NotNeeded, Reason: noBrokerLogin,
		Doc: "Random jitter added to the credential refresh time.",
	}),
	declare(Brokers, Key{
		Name: "sasl.login.retry.backoff.max.ms", Type: TypeLong, Default: "10000",
		Status: NotNeeded, Reason: noBrokerLogin,
		Doc: "Maximum backoff after a failed login.",
	}),
	declare(Brokers, Key{
		Name: "sasl.login.retry.backoff.ms", Type: TypeLong, Default: "100",
		Status: NotNeeded, Reason: noBrokerLogin,
		Doc: "Initial backoff after a failed login.",
	}),
	declare(Brokers, Key{
		Name: "sasl.mechanism.controller.protocol", Type: TypeString, Default: "GSSAPI",
		Importance: High,
		Status:     NotNeeded, Reason: noBrokerLogin,
		Doc: "SASL mechanism for connections to controllers.",
	}),
	declare(Brokers, Key{
		Name: "sasl.mechanism.inter.broker.protocol", Type: TypeString, Default: "GSSAPI",
		Importance: Medium, Mode: PerBroker,
		Status: NotNeeded, Reason: noBrokerLogin,
		Doc: "SASL mechanism between brokers.",
	}),
	declare(Brokers, Key{
		Name: "sasl.oauthbearer.assertion.algorithm", Type: TypeString, Default: "RS256",
		Rule: oneOfAnyCase("ES256", "RS256"), Importance: Medium,
		Status: NotNeeded, Reason: noBrokerLogin,
		Doc: "Algorithm that an assertion is signed with.",
	}),
	declare(Brokers, Key{
		Name: "sasl.oauthbearer.assertion.claim.aud", Type: TypeString, Null: true,
		Importance: Medium,
		Status:     NotNeeded, Reason: noBrokerLogin,
		Doc: "Audience of an assertion.",
	}),
	declare(Brokers, Key{
		Name: "sasl.oauthbearer.assertion.claim.exp.seconds", Type: TypeInt, Default: "300",
		Rule:   between(0, 86400),
		Status: NotNeeded, Reason: noBrokerLogin,
		Doc: "Lifetime of an assertion in seconds.",
	}),
	declare(Brokers, Key{
		Name: "sasl.oauthbearer.assertion.claim.iss", Type: TypeString, Null: true,
		Importance: Medium,
		Status:     NotNeeded, Reason: noBrokerLogin,
		Doc: "Issuer of an assertion.",
	}),
	declare(Brokers, Key{
		Name: "sasl.oauthbearer.assertion.claim.jti.include", Type: TypeBoolean, Default: "false",
		Importance: Medium,
		Status:     NotNeeded, Reason: noBrokerLogin,
		Doc: "Whether an assertion includes a unique ID (the jti claim).",
	}),
	declare(Brokers, Key{
		Name: "sasl.oauthbearer.assertion.claim.nbf.seconds", Type: TypeInt, Default: "60",
		Rule:   between(0, 3600),
		Status: NotNeeded, Reason: noBrokerLogin,
		Doc: "Seconds before the current time at which an assertion becomes valid.",
	}),
	declare(Brokers, Key{
		Name: "sasl.oauthbearer.assertion.claim.sub", Type: TypeString, Null: true,
		Importance: Medium,
		Status:     NotNeeded, Reason: noBrokerLogin,
		Doc: "Subject of an assertion.",
	}),
	declare(Brokers, Key{
		Name: "sasl.oauthbearer.assertion.file", Type: TypeString, Null: true, Importance: Medium,
		Status: NotNeeded, Reason: noBrokerLogin,
		Doc: "File with a pre-generated assertion.",
	}),
	declare(Brokers, Key{
		Name: "sasl.oauthbearer.assertion.private.key.file", Type: TypeString, Null: true,
		Importance: Medium,
		Status:     NotNeeded, Reason: noBrokerLogin,
		Doc: "File with the key that assertions are signed with.",
	}),
	declare(Brokers, Key{
		Name: "sasl.oauthbearer.assertion.private.key.passphrase", Type: TypePassword, Null: true,
		Importance: Medium,
		Status:     NotNeeded, Reason: noBrokerLogin,
		Doc: "Passphrase of the assertion's private key.",
	}),
	declare(Brokers, Key{
		Name: "sasl.oauthbearer.assertion.template.file", Type: TypeString, Null: true,
		Importance: Medium,
		Status:     NotNeeded, Reason: noBrokerLogin,
		Doc: "File with a template of assertions.",
	}),
	declare(Brokers, Key{
		Name: "sasl.oauthbearer.client.credentials.client.id", Type: TypeString, Null: true,
		Importance: Medium,
		Status:     NotNeeded, Reason: noBrokerLogin,
		Doc: "Client ID for the token endpoint.",
	}),
	declare(Brokers, Key{
		Name: "sasl.oauthbearer.client.credentials.client.secret", Type: TypePassword, Null: true,
		Importance: Medium,
		Status:     NotNeeded, Reason: noBrokerLogin,
		Doc: "Client secret for the token endpoint.",
	}),
	declare(Brokers, Key{
		Name: "sasl.oauthbearer.jwt.retriever.class", Type: TypeClass,
		Default:    "org.apache.kafka.common.security.oauthbearer.DefaultJwtRetriever",
		Importance: Medium,
		Status:     NotNeeded, Reason: noBrokerLogin,
		Doc: "Java class that fetches tokens.",
	}),
	declare(Brokers, Key{
		Name: "sasl.oauthbearer.scope", Type: TypeString, Null: true, Importance: Medium,
		Status: NotNeeded, Reason: noBrokerLogin,
		Doc: "Scope requested from the token endpoint.",
	}),
	declare(Brokers, Key{
		Name: "sasl.oauthbearer.scope.claim.name", Type: TypeString, Default: "scope",
		Status: NotNeeded, Reason: noScopes,
		Doc: "Name of the scope's claim.",
	}),
	declare(Brokers, Key{
		Name: "sasl.oauthbearer.token.endpoint.url", Type: TypeString, Null: true,
		Importance: Medium,
		Status:     NotNeeded, Reason: noBrokerLogin,
		Doc: "URL of the token endpoint.",
	}),
}

// checkDynamicSASL rejects a dynamic value for a SASL key that a broker reads only at startup. It also keeps a client
// from making the broker read a file or URL.
func checkDynamicSASL(name string) error {
	k := BrokerKey(name)
	if k != nil && k.Status == Supported &&
		(strings.Contains("."+name, ".sasl.") || strings.HasSuffix(name, ConnectionsMaxReauthMs.Name)) {
		return fmt.Errorf("%s cannot be changed dynamically: set it in the broker's config file and restart", name)
	}
	return nil
}
