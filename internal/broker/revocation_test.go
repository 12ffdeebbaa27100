package broker

import (
	"net/netip"
	"testing"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/auth/sasl"
)

// A PLAIN login can wait for its key derivation, so the image that it was checked against may be long out of date.
func TestLoginThatRacesWithRevocationIsRejected(t *testing.T) {
	store := metadata.NewStore()
	publish := func(r metadata.Record) {
		next, delta, err := store.Image().Apply([]metadata.Record{r})
		if err != nil {
			t.Fatal(err)
		}
		store.Publish(next, delta, store.Applied()+1)
	}
	newCredential := func() metadata.Record {
		u, err := sasl.SaltPassword("dave", "secret", sasl.SCRAMSHA256Type)
		if err != nil {
			t.Fatal(err)
		}
		return sasl.NewCredential(&u)
	}
	publish(newCredential())
	server, err := sasl.NewServer(t.Context(), config.Map{"sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256"}, "SASL_SSL",
		sasl.Options{Passwords: sasl.NewPasswords()})
	if err != nil {
		t.Fatal(err)
	}
	step := server.Mechanism(sasl.Plain).NewExchange(netip.Addr{}).Next(t.Context(), store.Image(), []byte("\x00dave\x00secret"))

	var all logins
	var l login
	if !all.register(&l, nil, step.Identity.Credential, store) {
		t.Fatal("a valid login was rejected")
	}
	all.remove(&l)
	if len(all.byCredential) != 0 {
		t.Error("a closed connection is still registered")
	}
	for _, change := range []metadata.Record{
		&protocol.RemoveUserScramCredentialRecord{Name: "dave", Mechanism: sasl.SCRAMSHA256Type}, newCredential(),
	} {
		publish(change)
		if all.register(&l, nil, step.Identity.Credential, store) {
			t.Errorf("the login succeeded after a %T", change)
		}
	}
}
