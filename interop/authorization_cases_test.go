package interop

import (
	"flag"
	"os"
	"testing"

	"github.com/travisjeffery/jocko/interop/brokers"
	"github.com/travisjeffery/jocko/test/authz"
)

var recordAuthorization = flag.Bool("authz.record", false, "write Kafka's responses to test/authz/cases.txt")

// TestAuthorizationCases checks that the responses in test/authz/cases.txt, which Jocko must give, are Apache Kafka's.
func TestAuthorizationCases(t *testing.T) {
	t.Parallel()
	b := startWithSASL(t, brokers.Kafka, authz.Config())
	actual := authz.Run(t, b.Addr, b.SASLAddr)
	if *recordAuthorization {
		if err := os.WriteFile("../test/authz/cases.txt", []byte(actual), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// startWithSASL starts a broker that has a SASL_PLAINTEXT listener beside its PLAINTEXT one.
func startWithSASL(t *testing.T, kind brokers.Kind, config map[string]string) *brokers.Broker {
	t.Helper()
	b, err := brokers.Start(t.Context(), kind, brokers.Options{
		Dir: t.TempDir(), SASL: true, Heap: "512m", Config: config, Java: []string{"-XX:TieredStopAtLevel=1"},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.Kill)
	return b
}
