package jockotest_test

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/travisjeffery/jocko/jockotest"
)

func mechanisms(user, password string) []sasl.Mechanism {
	return []sasl.Mechanism{
		plain.Auth{User: user, Pass: password}.AsMechanism(),
		scram.Auth{User: user, Pass: password}.AsSha256Mechanism(),
		scram.Auth{User: user, Pass: password}.AsSha512Mechanism(),
	}
}

func ping(t *testing.T, b *jockotest.Broker, opts ...kgo.Opt) error {
	t.Helper()
	client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(b.Addr()))...)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	return client.Ping(t.Context())
}

// Every broker accepts the users as soon as it is ready, also after a restart.
func TestUser(t *testing.T) {
	t.Parallel()
	const name, password = "a,b=c@d", `"; \ é`
	c := jockotest.StartCluster(t, 3, jockotest.User("alice", "secret"), jockotest.User(name, password), jockotest.TLS(),
		jockotest.Config("connection.failed.authentication.delay.ms", "0"))
	c.Brokers[2].Restart()
	for _, b := range c.Brokers {
		for _, m := range append(mechanisms("alice", "secret"), mechanisms(name, password)...) {
			if err := ping(t, b, kgo.SASL(m), kgo.DialTLSConfig(c.TLSConfig())); err != nil {
				t.Errorf("%s: %v", m.Name(), err)
			}
		}
	}
	for _, m := range mechanisms("alice", password) {
		if err := ping(t, c.Brokers[0], kgo.SASL(m), kgo.DialTLSConfig(c.TLSConfig())); !errors.Is(err, kerr.SaslAuthenticationFailed) {
			t.Errorf("%s with a wrong password: %v", m.Name(), err)
		}
	}
}

// On a SASL_SSL listener, ssl.client.auth needs the listener's prefix, and a certificate does not replace the login.
func TestUserWithClientCertificate(t *testing.T) {
	t.Parallel()
	login := kgo.SASL(mechanisms("alice", "secret")[0])
	for key, required := range map[string]bool{"ssl.client.auth": false, "listener.name.sasl_ssl.ssl.client.auth": true} {
		b := jockotest.Start(t, jockotest.TLS(), jockotest.User("alice", "secret"), jockotest.Config(key, "required"))
		certificate := kgo.DialTLSConfig(b.MutualTLSConfig("bob"))
		if err := ping(t, b, login, certificate); err != nil {
			t.Errorf("%s: with a login and a certificate: %v", key, err)
		}
		if err := ping(t, b, login, kgo.DialTLSConfig(b.TLSConfig())); (err != nil) != required {
			t.Errorf("%s: without a certificate: %v", key, err)
		}
		if ping(t, b, certificate) == nil {
			t.Errorf("%s: served without a login", key)
		}
	}
}
