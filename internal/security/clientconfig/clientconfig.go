// Package clientconfig reads Kafka's client properties, and turns them into the TLS and SASL options of a client.
package clientconfig

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	kgosasl "github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"github.com/travisjeffery/jocko/internal/base/textfile"
	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/config/provider"
	"github.com/travisjeffery/jocko/internal/security/auth/certs"
	"github.com/travisjeffery/jocko/internal/security/auth/sasl"
)

// Names of Kafka's client properties.
const (
	BootstrapServers   = "bootstrap.servers"
	SecurityProtocol   = "security.protocol"
	SASLMechanism      = "sasl.mechanism"
	SASLJAASConfig     = "sasl.jaas.config"
	OAuthTokenEndpoint = "sasl.oauthbearer.token.endpoint.url"
	oauthClientID      = "sasl.oauthbearer.client.credentials.client.id"
	oauthClientSecret  = "sasl.oauthbearer.client.credentials.client.secret"
	oauthScope         = "sasl.oauthbearer.scope"
	clientID           = "client.id"
)

// SchemaRegistryPrefix starts the names of the properties that configure a schema registry client.
const SchemaRegistryPrefix = "schema.registry."

// DefaultMechanism is the SASL mechanism if the properties name none, and have no settings for Kerberos.
const DefaultMechanism = sasl.SCRAMSHA256

// librdkafkaNames maps librdkafka's property names to the Java client's.
var librdkafkaNames = map[string]string{
	"metadata.broker.list":           BootstrapServers,
	"sasl.mechanisms":                SASLMechanism,
	"ssl.ca.location":                "ssl.truststore.location",
	"ssl.certificate.location":       "ssl.keystore.location",
	"sasl.oauthbearer.client.id":     oauthClientID,
	"sasl.oauthbearer.client.secret": oauthClientSecret,
	"basic.auth.user.info":           SchemaRegistryPrefix + "basic.auth.user.info",
}

// ReadProperties reads a file of client properties, as Kafka's tools do for --command-config. It fails like
// ReadRawProperties and ResolveProperties.
func ReadProperties(path string) (config.Map, error) {
	raw, err := ReadRawProperties(path)
	if err != nil {
		return nil, err
	}
	return ResolveProperties(raw)
}

// ReadRawProperties reads a file of client properties without resolving its references to config providers. It
// translates librdkafka's names to the Java client's, except for the credentials, which must be resolved before they
// are quoted. It fails if the file cannot be read or parsed.
func ReadRawProperties(path string) (config.Map, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return nil, err
	}
	p, err := config.ParseProperties(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	renameProperties(p, librdkafkaNames)
	return p, nil
}

// renameProperties replaces each key of names in p with its value. If p has both, the value under the new name is kept.
func renameProperties(p config.Map, names map[string]string) {
	for from, to := range names {
		if value, ok := p[from]; ok {
			p[to] = cmp.Or(p[to], value)
			delete(p, from)
		}
	}
}

// librdkafka's credentials.
const (
	saslUsername = "sasl.username"
	saslPassword = "sasl.password"
)

// ResolveProperties returns a copy of raw with its references to config providers replaced, and with librdkafka's
// credentials as sasl.jaas.config. It fails like provider.Resolve.
func ResolveProperties(raw config.Map) (config.Map, error) {
	p, err := provider.Resolve(raw, os.Environ())
	if err != nil {
		return nil, err
	}
	if user, ok := p[saslUsername]; ok {
		SetPassword(p, user, p[saslPassword], false)
		delete(p, saslUsername)
		delete(p, saslPassword)
	}
	return p, nil
}

// RestoreReferences returns a copy of p that has the references of raw instead of the values that they stand for. It
// fails like ResolveProperties.
func RestoreReferences(p, raw config.Map) (config.Map, error) {
	resolved, err := ResolveProperties(raw)
	if err != nil {
		return nil, err
	}
	jaas := resolved[SASLJAASConfig]
	user, hasUser := raw[saslUsername]
	if hasUser {
		delete(resolved, SASLJAASConfig) // it is not from raw
	}
	p = provider.RestoreReferences(p, raw, resolved)
	if hasUser && p[SASLJAASConfig] == jaas && config.Reference.MatchString(user+raw[saslPassword]) {
		delete(p, SASLJAASConfig)
		p[saslUsername] = user
		p[saslPassword] = raw[saslPassword]
	}
	return p, nil
}

// SetPassword sets sasl.jaas.config for the mechanism in p. If token is set, user and password are the ID and HMAC of
// a delegation token.
func SetPassword(p config.Map, user, password string, token bool) {
	module := sasl.SCRAMLoginModule
	if strings.EqualFold(p[SASLMechanism], sasl.Plain) {
		module = sasl.PlainLoginModule
	}
	jaas := module + " required username=" + sasl.QuoteJAAS(user) + " password=" + sasl.QuoteJAAS(password)
	if token {
		jaas += ` tokenauth="true"`
	}
	p[SASLJAASConfig] = jaas + ";"
}

// IgnoredProperties returns the sorted names of the properties that have no effect on a connection, such as acks.
func IgnoredProperties(p config.Map) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(p)), func(name string) bool {
		if name, ok := strings.CutPrefix(name, SchemaRegistryPrefix); ok {
			return name == "url" || strings.HasPrefix(name, "basic.auth.") || strings.HasPrefix(name, "ssl.")
		}
		return config.IsProviderKey(name) || strings.HasPrefix(name, "ssl.") && config.Brokers.Get(name) != nil || slices.Contains([]string{
			BootstrapServers, SecurityProtocol, SASLMechanism, SASLJAASConfig, OAuthTokenEndpoint, oauthClientID,
			oauthClientSecret, oauthScope, clientID, "sasl.login.callback.handler.class", "basic.auth.credentials.source",
			KerberosKeytab, KerberosPrincipal, KerberosConfigFile, kerberosServiceName, IsolationLevel,
		}, name)
	})
}

// ParseProtocol returns the security.protocol of client properties. The default is PLAINTEXT. It fails for an unknown
// protocol.
func ParseProtocol(p config.Map) (config.SecurityProtocol, error) {
	protocol, ok := config.ParseSecurityProtocol(cmp.Or(strings.TrimSpace(p[SecurityProtocol]), "PLAINTEXT"))
	if !ok {
		return 0, fmt.Errorf("%s=%s: want PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL", SecurityProtocol, p[SecurityProtocol])
	}
	return protocol, nil
}

// ConnectionOptions returns the client options for Kafka's client properties: TLS, SASL and client.id. Errors name the
// property and contain no secret. It fails for an invalid or incomplete setting, and for a file that it cannot read.
func ConnectionOptions(p config.Map, dialTimeout time.Duration, warn certs.Warn) (opts []kgo.Opt, err error) {
	protocol, err := ParseProtocol(p)
	if err != nil {
		return nil, err
	}
	if id := p[clientID]; id != "" {
		opts = append(opts, kgo.ClientID(id))
	}
	if protocol.UsesTLS() {
		secure, err := certs.NewClient(p, warn)
		if err != nil {
			return nil, err
		}
		opts = append(opts, WithDialer(func(ctx context.Context, network, addr string) (net.Conn, error) {
			ctx, cancel := context.WithTimeout(ctx, dialTimeout) // kgo.DialTimeout applies only to kgo's own dialer
			defer cancel()
			host, _, _ := net.SplitHostPort(addr) // Dial rejects an invalid address
			return secure.Dial(ctx, network, addr, host)
		}))
	}
	if protocol.UsesSASL() {
		mechanism, err := newMechanism(p, warn)
		if err != nil {
			return nil, err
		}
		opts = append(opts, kgo.SASL(mechanism))
	}
	return opts, nil
}

// WithDialer is like kgo.Dialer, but the client's request timeout then limits only the time without progress, so that
// large requests and responses succeed on a slow link. Each connection is a *timing.ProgressConn.
func WithDialer(dial func(ctx context.Context, network, addr string) (net.Conn, error)) kgo.Opt {
	return kgo.Dialer(func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return &timing.ProgressConn{Conn: conn, WriteStep: 128 << 10}, nil
	})
}

// MechanismName returns the SASL mechanism that client properties select, in upper case. It does not validate it.
func MechanismName(p config.Map) string {
	name := strings.ToUpper(strings.TrimSpace(p[SASLMechanism]))
	if name == "" && impliesKerberos(p) {
		return sasl.GSSAPI
	}
	return cmp.Or(name, DefaultMechanism)
}

func newMechanism(p config.Map, warn certs.Warn) (kgosasl.Mechanism, error) {
	var jaas sasl.JAAS
	if text := p[SASLJAASConfig]; text != "" {
		var err error
		if jaas, err = sasl.ParseJAAS(text); err != nil {
			return nil, fmt.Errorf("%s: %w", SASLJAASConfig, err)
		}
	}
	name := MechanismName(p)
	switch name {
	case sasl.OAuthBearer:
		return newOAuthMechanism(p, jaas.Options, warn)
	case sasl.GSSAPI:
		return newKerberosMechanism(p, jaas)
	}
	token := strings.EqualFold(jaas.Options["tokenauth"], "true")
	return NewPasswordMechanism(name, jaas.Options["username"], jaas.Options["password"], token)
}

// NewPasswordMechanism returns the PLAIN or SCRAM mechanism with the given name. If token is set, user and password
// are the ID and HMAC of a delegation token. It fails for another name, or if the user or the password is empty.
func NewPasswordMechanism(name, user, password string, token bool) (kgosasl.Mechanism, error) {
	credentials := scram.Auth{User: user, Pass: password, IsToken: token}
	var mechanism kgosasl.Mechanism
	switch name {
	case sasl.Plain:
		mechanism = plain.Auth{User: user, Pass: password}.AsMechanism()
	case sasl.SCRAMSHA256:
		mechanism = credentials.AsSha256Mechanism()
	case sasl.SCRAMSHA512:
		mechanism = credentials.AsSha512Mechanism()
	default:
		return nil, fmt.Errorf("%s=%s: want PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER or GSSAPI", SASLMechanism, name)
	}
	if user == "" || password == "" {
		return nil, fmt.Errorf("%s: %s needs a username and a password", SASLJAASConfig, name)
	}
	return mechanism, nil
}

// NewTokenMechanism returns OAUTHBEARER, which calls getToken for each login. If a broker rejects the token, the request
// that needed the login fails with an error that matches kerr.SaslAuthenticationFailed.
func NewTokenMechanism(getToken func(context.Context) (oauth.Auth, error)) kgosasl.Mechanism {
	return tokenMechanism{oauth.Oauth(getToken)}
}

// tokenMechanism replaces the session of kgo's OAUTHBEARER with a tokenSession.
type tokenMechanism struct{ kgosasl.Mechanism }

// Authenticate implements sasl.Mechanism. It fails if there is no token.
func (m tokenMechanism) Authenticate(ctx context.Context, host string) (kgosasl.Session, []byte, error) {
	_, message, err := m.Mechanism.Authenticate(ctx, host)
	return tokenSession{}, message, err
}

// tokenSession recognizes the error challenge (RFC 7628, section 3.2.2). kgo does not acknowledge that, so it never
// receives the broker's error code.
type tokenSession struct{}

// Challenge implements sasl.Session. It fails for any challenge but the empty one, which means success.
func (tokenSession) Challenge(challenge []byte) (done bool, response []byte, err error) {
	if len(challenge) > 0 {
		return false, nil, fmt.Errorf("the broker rejected the access token: %w", kerr.SaslAuthenticationFailed)
	}
	return true, nil, nil
}

// newOAuthMechanism returns OAUTHBEARER with tokens from a file: URL or from the client credentials grant (KIP-768). As in
// Java, the login module's ssl.* options configure the connection to the token endpoint.
func newOAuthMechanism(p config.Map, jaas map[string]string, warn certs.Warn) (kgosasl.Mechanism, error) {
	endpoint := strings.TrimSpace(p[OAuthTokenEndpoint])
	if endpoint == "" {
		return nil, errors.New("OAUTHBEARER needs " + OAuthTokenEndpoint)
	}
	extensions := make(map[string]string)
	for name, value := range jaas {
		if name, ok := strings.CutPrefix(name, "extension_"); ok {
			extensions[name] = value
		}
	}
	secure, err := certs.NewClient(config.Map(jaas), warn)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", SASLJAASConfig, err)
	}
	httpClient := &http.Client{Transport: secure.Transport(nil)}
	grant := clientcredentials.Config{
		TokenURL: endpoint, ClientID: cmp.Or(p[oauthClientID], jaas["clientId"]),
		ClientSecret: cmp.Or(p[oauthClientSecret], jaas["clientSecret"]),
		Scopes:       strings.Fields(cmp.Or(p[oauthScope], jaas["scope"])),
	}
	return NewTokenMechanism(func(ctx context.Context) (oauth.Auth, error) {
		if path, ok := strings.CutPrefix(endpoint, "file:"); ok {
			token, err := textfile.Read(strings.TrimPrefix(path, "//"))
			return oauth.Auth{Token: strings.TrimSpace(string(token)), Extensions: extensions}, err
		}
		token, err := grant.Token(context.WithValue(ctx, oauth2.HTTPClient, httpClient))
		if err != nil {
			return oauth.Auth{}, fmt.Errorf("requesting an access token: %w", err)
		}
		return oauth.Auth{Token: token.AccessToken, Extensions: extensions}, nil
	}), nil
}
