// Package clientconfig reads Kafka's client properties, and turns them into the TLS and SASL options of a client. Logins lets the
// clients of one identity share their credential.
package clientconfig

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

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
			KerberosKeytab, KerberosPrincipal, KerberosConfigFile, kerberosServiceName, IsolationLevel, dnsLookup,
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
func (l *Logins) ConnectionOptions(p config.Map, dialTimeout time.Duration, warn certs.Warn) (opts []kgo.Opt, err error) {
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
		login, err := l.find(p, dialTimeout, warn)
		if err != nil {
			return nil, err
		}
		if password, ok := login.(*passwordLogin); ok {
			// A command ends at the first rejection. kgo would take the error of a held-back login for a reason to retry instead.
			return append(opts, kgo.SASL(password.Mechanism)), nil
		}
		opts = append(opts, useLogin(login)...)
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
