package clientconfig

import (
	"maps"
	"strings"
	"testing"

	"github.com/travisjeffery/jocko/internal/config"
)

func TestOverrides(t *testing.T) {
	for _, c := range []struct {
		args      string
		raw, want config.Map
	}{
		{"client.id=a client.id=b", config.Map{clientID: "saved"}, config.Map{clientID: "b"}},
		{
			"user=u pass=p tls.enabled=true", nil,
			config.Map{saslUsername: "u", saslPassword: "p", SecurityProtocol: "SASL_SSL"},
		},
		{"tls.enabled=false", config.Map{SecurityProtocol: "SASL_SSL"}, config.Map{SecurityProtocol: "SASL_PLAINTEXT"}},
		{
			"ssl.ca.location=ca.pem",
			config.Map{"ssl.truststore.certificates": "saved", "ssl.truststore.type": "PEM"},
			config.Map{"ssl.truststore.location": "ca.pem"},
		},
		{ // Saved credentials are not sent to another registry.
			"schema.registry.url=http://other",
			config.Map{"schema.registry.url": "http://saved", "schema.registry.basic.auth.user.info": "u:p"},
			config.Map{"schema.registry.url": "http://other"},
		},
	} {
		o, err := ParseOverrides(strings.Fields(c.args))
		if err != nil {
			t.Fatalf("%s: %v", c.args, err)
		}
		if got, err := o.Apply(c.raw); err != nil || !maps.Equal(got, c.want) {
			t.Errorf("%s: got %v, %v; want %v", c.args, got, err, c.want)
		}
	}
	for _, arg := range []string{"client.id", "=x", "acks=1", "user=u", "sasl.password=p", "tls.enabled=perhaps"} {
		if _, err := ParseOverrides([]string{arg}); err == nil {
			t.Errorf("%s was accepted", arg)
		}
	}
}
