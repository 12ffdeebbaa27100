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

func ping(t *testing.T, addr string, opts ...kgo.Opt) error {
	t.Helper()
	client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(addr))...)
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
	c := jockotest.StartCluster(t, 3, jockotest.User("alice", "secret"), jockotest.User(name, password),
		jockotest.Config("connection.failed.authentication.delay.ms", "0"))
	c.Brokers[2].Restart()
	for _, addr := range c.Addrs() {
		for _, m := range append(mechanisms("alice", "secret"), mechanisms(name, password)...) {
			if err := ping(t, addr, kgo.SASL(m)); err != nil {
				t.Errorf("%s: %v", m.Name(), err)
			}
		}
	}
	for _, m := range mechanisms("alice", password) {
		if err := ping(t, c.Addrs()[0], kgo.SASL(m)); !errors.Is(err, kerr.SaslAuthenticationFailed) {
			t.Errorf("%s with a wrong password: %v", m.Name(), err)
		}
	}
}
