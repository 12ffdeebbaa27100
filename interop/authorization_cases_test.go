package interop

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"testing"

	"github.com/travisjeffery/jocko/interop/brokers"
	"github.com/travisjeffery/jocko/test/authz"
	"github.com/travisjeffery/jocko/test/ports"
)

var recordAuthorization = flag.Bool("authz.record", false, "write Kafka's responses to test/authz/cases.txt")

// TestAuthorizationCases checks that the responses in test/authz/cases.txt, which Jocko must give, are Apache Kafka's.
func TestAuthorizationCases(t *testing.T) {
	t.Parallel()
	b, saslAddr := startWithSASL(t, brokers.Kafka, authz.Config())
	actual := authz.Run(t, b.Addr, saslAddr)
	if *recordAuthorization {
		if err := os.WriteFile("../test/authz/cases.txt", []byte(actual), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// startWithSASL starts a broker that has a SASL_PLAINTEXT listener, at saslAddr, beside its PLAINTEXT one.
func startWithSASL(t *testing.T, kind brokers.Kind, config map[string]string) (_ *brokers.Broker, saslAddr string) {
	t.Helper()
	var listenerPorts [3]int
	for i := range listenerPorts {
		var err error
		if listenerPorts[i], err = ports.Find(); err != nil {
			t.Fatal(err)
		}
	}
	saslAddr = fmt.Sprint("127.0.0.1:", listenerPorts[1])
	listeners := fmt.Sprintf("PLAINTEXT://127.0.0.1:%d,SASL_PLAINTEXT://%s", listenerPorts[0], saslAddr)
	config = maps.Clone(config)
	config["listeners"], config["advertised.listeners"] = listeners, listeners
	if kind == brokers.Kafka {
		config["listeners"] += fmt.Sprint(",CONTROLLER://127.0.0.1:", listenerPorts[2])
		config["controller.quorum.voters"] = fmt.Sprint("1@127.0.0.1:", listenerPorts[2])
		config["listener.security.protocol.map"] = "PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT"
	}
	b, err := brokers.Start(t.Context(), kind, brokers.Options{
		Dir: t.TempDir(), Port: listenerPorts[0], Heap: "512m", Config: config, Java: []string{"-XX:TieredStopAtLevel=1"},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.Kill)
	return b, saslAddr
}
