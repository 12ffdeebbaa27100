package jockotest

import (
	"maps"
	"slices"

	"github.com/travisjeffery/jocko/internal/security/auth/sasl"
)

// User adds a user and makes the listener require SASL. The user can log in with SCRAM-SHA-256, SCRAM-SHA-512 or
// PLAIN:
//
//	broker := jockotest.Start(t, jockotest.User("alice", "secret"))
//	client, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr()),
//		kgo.SASL(scram.Auth{User: "alice", Pass: "secret"}.AsSha256Mechanism()))
//
// The SCRAM credentials are created only if the cluster has none, so changes to them survive a restart. They do not
// affect PLAIN.
func User(name, password string) Option {
	return func(o *options) {
		if o.users == nil {
			o.users = make(map[string]string)
		}
		o.users[name] = password
	}
}

// formatPlainUsers returns the sasl.jaas.config that lets users log in with PLAIN.
func formatPlainUsers(users map[string]string) string {
	jaas := sasl.PlainLoginModule + " required"
	for _, name := range slices.Sorted(maps.Keys(users)) {
		jaas += " " + sasl.QuoteJAAS("user_"+name) + "=" + sasl.QuoteJAAS(users[name])
	}
	return jaas + ";"
}
