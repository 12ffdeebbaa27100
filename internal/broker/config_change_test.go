package broker

import (
	"testing"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
)

// The values of passwords are not logged, nor those of unknown keys, which may be passwords.
func TestSecretsAreNotLogged(t *testing.T) {
	for _, c := range []struct {
		resource            int8
		name, operator, out string
	}{
		{metadata.TopicResource, "retention.ms", "=", "retention.ms=v"},
		{metadata.TopicResource, "retention.ms", " deleted", "retention.ms deleted"},
		{metadata.BrokerResource, "sasl.jaas.config", "=", "sasl.jaas.config=[hidden]"},
		{metadata.BrokerResource, "x", "+=", "x+=[hidden]"},
		{metadata.BrokerLoggerResource, "root", "=", "root=v"},
	} {
		if got := formatConfigChange(c.resource, c.name, c.operator, new("v")); got != c.out {
			t.Errorf("%s, want %s", got, c.out)
		}
	}
}
