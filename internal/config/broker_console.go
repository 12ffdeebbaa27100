package config

// Keys of the web console, which the admin endpoint serves.
var (
	ConsoleEnable = Text{declare(Brokers, Key{
		Name: "console.enable", Type: TypeString, Default: "auto", Rule: oneOf("auto", "true", "false"), Importance: Medium,
		JockoOnly: true,
		Doc:       "Whether the admin endpoint serves the web console. With auto, it does if admin.listener is on loopback or if users must log in.",
	})}
	ConsoleBehindProxy = Bool{declare(Brokers, Key{
		Name: "console.behind.proxy", Type: TypeBoolean, Default: "false", JockoOnly: true,
		Doc: "Whether browsers reach the console only through a proxy that terminates TLS and appends their address to X-Forwarded-For. If a client listener uses TLS, the console otherwise accepts plain HTTP only directly from loopback.",
	})}
	ConsoleReadOnly = Bool{declare(Brokers, Key{
		Name: "console.read.only", Type: TypeBoolean, Default: "false", JockoOnly: true,
		Doc: "Whether the console rejects every change, regardless of the user's ACLs.",
	})}
	ConsoleListenerName = Text{declare(Brokers, Key{
		Name: "console.listener.name", Type: TypeString, Null: true, JockoOnly: true,
		Doc: "Listener through which the console connects to the cluster. Users must log in if it uses SASL. The default is the first SASL listener that enables a mechanism other than GSSAPI or, if there is none, the inter-broker listener.",
	})}
	ConsoleClientConfig = Text{declare(Brokers, Key{
		Name: "console.client.config", Type: TypeString, Null: true, JockoOnly: true,
		Doc: "File with the ssl.* and schema.registry.* client properties of the console. Without a truststore, it trusts the system's CAs and the listener's truststore and certificate chain.",
	})}
	ConsoleAllowedHosts = List{declare(Brokers, Key{
		Name: "console.allowed.hosts", Type: TypeList, JockoOnly: true,
		Doc: "Host names that browsers may use for the console, besides localhost, IP addresses and the hosts in admin.listener and advertised.listeners. The list also applies to every request to the admin endpoint or the schema registry, if that is on loopback and has neither TLS nor a login. * allows any, which permits DNS rebinding attacks.",
	})}
	ConsoleOIDCClientID = Text{declare(Brokers, Key{
		Name: "console.oidc.client.id", Type: TypeString, Null: true, JockoOnly: true,
		Doc: "Client ID of the console at an OpenID Connect provider. It enables single sign-on, and requires OAUTHBEARER on the console's listener.",
	})}
	ConsoleOIDCClientSecret = Text{declare(Brokers, Key{
		Name: "console.oidc.client.secret", Type: TypePassword, Null: true, JockoOnly: true,
		Doc: "Client secret of the console, unless it is a public client.",
	})}
	ConsoleOIDCIssuerURL = Text{declare(Brokers, Key{
		Name: "console.oidc.issuer.url", Type: TypeString, Null: true, Rule: httpURL, JockoOnly: true,
		Doc: "URL of the OpenID Connect provider. The default is the listener's sasl.oauthbearer.expected.issuer.",
	})}
	ConsoleOIDCParameters = List{declare(Brokers, Key{
		Name: "console.oidc.parameters", Type: TypeList, JockoOnly: true,
		Doc: "Additional name=value parameters of requests to the provider, such as audience=kafka or resource=urn:kafka.",
	})}
	ConsoleOIDCScopes = List{declare(Brokers, Key{
		Name: "console.oidc.scopes", Type: TypeList, Default: "openid", JockoOnly: true,
		Doc: "Scopes that the console requests. Some providers issue a refresh token only for offline_access.",
	})}
	ConsoleOIDCTruststoreLocation = Text{declare(Brokers, Key{
		Name: "console.oidc.truststore.location", Type: TypeString, Null: true, JockoOnly: true,
		Doc: "PEM file with the CAs of the provider's certificate. The default is the system's.",
	})}
	ConsoleSchemaRegistryURL = Text{declare(Brokers, Key{
		Name: "console.schema.registry.url", Type: TypeString, Null: true, Rule: httpURL, JockoOnly: true,
		Doc: "URL of an external schema registry, which the console uses instead of the cluster's own.",
	})}
)
