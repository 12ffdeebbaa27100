package config

import (
	"strings"
	"testing"
)

// TestClusterAddresses checks that invalid addresses are rejected at startup rather than retried forever.
func TestClusterAddresses(t *testing.T) {
	for overrides, want := range map[string]string{
		"cluster.join=10.0.0.1,10.0.0.2:7946,nodes.example,[fe80::1]:7946,fe80::1": "",
		"cluster.join=10.0.0.1:port":   "Invalid value 10.0.0.1:port for configuration cluster.join: Want host or host:port",
		"cluster.join=ok,10.0.0.1:0":   "Invalid value 10.0.0.1:0 for configuration cluster.join: Want host or host:port",
		"cluster.listener=10.0.0.1":    "Invalid value 10.0.0.1 for configuration cluster.listener: Want host:port",
		"serf.listener=10.0.0.1:70000": "Invalid value 10.0.0.1:70000 for configuration serf.listener: Want host:port",
	} {
		l := Map{"cluster.secret": "of a test"}
		key, value, _ := strings.Cut(overrides, "=")
		l[key] = value
		got := ""
		if _, err := ParseCluster(l, &Endpoints{Listen: []Endpoint{{Host: "10.0.0.1", Port: 9092}}}); err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%s: %q, want %q", overrides, got, want)
		}
	}
}

func TestClusterAddressesFollowInterBrokerListener(t *testing.T) {
	for listeners, want := range map[string]string{
		"IN://:19092,OUT://:9092":                 ":19093 :17946",
		"OUT://:9092,IN://:19092":                 ":19093 :17946",
		"OUT://localhost:9092,IN://10.0.0.1:9093": "10.0.0.1:9094 10.0.0.1:7947",
		"IN://:9092,OUT://:9093":                  ":9094 :7946",
		"IN://:9092,OUT://:7946":                  ":9093 :7947",
		"OUT://:0,IN://[::1]:0":                   "[::1]:0 [::1]:0",
	} {
		l := Map{
			"listeners": listeners, "listener.security.protocol.map": "IN:PLAINTEXT,OUT:PLAINTEXT",
			"inter.broker.listener.name": "IN", "cluster.join": "seed", "cluster.secret": "secret",
		}
		endpoints, err := ParseEndpoints(l)
		if err != nil {
			t.Fatal(err)
		}
		c, err := ParseCluster(l, endpoints)
		if err != nil {
			t.Fatal(err)
		}
		if got := c.Listen.Addr() + " " + c.Gossip.Addr(); got != want {
			t.Errorf("%s: got %s, want %s", listeners, got, want)
		}
	}
}
