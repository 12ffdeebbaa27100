package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestDiscoveryFromQuorum(t *testing.T) {
	const base = "node.id=2\nlisteners=PLAINTEXT://:9092,CONTROLLER://:9093\ncontroller.listener.names=CONTROLLER\n" +
		"advertised.listeners=PLAINTEXT://localhost:9092\ncluster.secret=s\n"
	const voters = "controller.quorum.voters=1@a:9093,2@b:9093,3@c:19093\n"
	const servers = "controller.quorum.bootstrap.servers=a:9093,b:9093,a:9093\n"
	const controller = "process.roles=controller\nlisteners=CONTROLLER://:9093\ninter.broker.listener.name=PLAINTEXT\n"
	const broker = "process.roles=broker\nnode.id=7\nlisteners=PLAINTEXT://:9092\nadvertised.listeners=PLAINTEXT://d:9092\n"
	const sample = "controller.quorum.bootstrap.servers=localhost:9093\ncluster.secret=\n"
	for in, want := range map[string]string{
		"controller.quorum.voters=2@b:9093\ncluster.secret=": "standalone",
		"controller.quorum.voters=2@b:9093":                  "rpc :9093 serf :7946 host b join [] expect 1",

		controller + voters: "rpc :9093 serf :7946 host b join [a:9093 b:9093 c:19093] expect 3 tunnel true",
		controller + sample: "rpc localhost:9093 serf localhost:7946 host localhost join [] expect 1",
		controller + "controller.quorum.bootstrap.servers=a:9093":           "join [a:9093] expect 0",
		controller + "cluster.join=z":                                       "rpc :9093 serf :7946 host " + OwnHostname + " join [z]",
		broker + voters:                                                     "rpc :9093 serf :7946 host  join [a:9093 b:9093 c:19093] expect 0 tunnel true",
		broker + sample:                                                     "rpc localhost:10092 serf localhost:8945 host localhost join [localhost:9093] expect 0",
		broker + voters + "advertised.listeners=PLAINTEXT://a:9092":         "rpc :10092",
		broker + voters + "advertised.listeners=PLAINTEXT://localhost:9092": "host " + OwnHostname + " join",
		broker + voters + "listeners=PLAINTEXT://:9092,SSL://:9093":         "rpc :9094",
		broker + voters + "cluster.listener=:9000":                          "rpc :9000 serf :7853 host  join [a:9093 b:9093 c:19093] expect 0 tunnel true",
		broker + "cluster.join=z\ncluster.bootstrap.expect=3":               "join [z] expect 0",

		voters:           "rpc :9093 serf :7946 host b join [a:9093 b:9093 c:19093] expect 3 tunnel true",
		voters + servers: "rpc :9093 serf :7946 host b join [a:9093 b:9093 c:19093] expect 3 tunnel true",
		voters + "listeners=PLAINTEXT://:9092,CONTROLLER://b:9093":                      "rpc b:9093 serf b:7946 host b",
		voters + "listeners=PLAINTEXT://:9092":                                          "rpc :9093 serf :7946 host b",
		voters + "serf.listener=:8000\ncluster.advertised.host=x":                       "rpc :9093 serf :8000 host x join [a b c] expect 3 tunnel false",
		voters + "cluster.join=z":                                                       "host  join [z] expect 0 tunnel false",
		voters + "cluster.listener=:9000":                                               "rpc :9000 serf :7946 host b join [a:7946 b:7946 c:17946] expect 3 tunnel false",
		voters + "cluster.secret=":                                                      "cluster.secret is missing",
		servers + "advertised.listeners=PLAINTEXT://b:9092":                             "host b join [a:9093 b:9093] expect 2 tunnel true",
		servers + "advertised.listeners=PLAINTEXT://localhost:9092,CONTROLLER://d:9093": "host d join [a:9093 b:9093] expect 2 tunnel true",
		"controller.quorum.voters=1@[::1]:9193,2@[::1]:9093":                            "host ::1 join [[::1]:9193 [::1]:9093]",
	} {
		static, _, err := Load(Input{File: []byte(base + in)})
		if err != nil {
			t.Fatalf("%s: %v", in, err)
		}
		endpoints, _ := ParseEndpoints(static)
		got := "standalone"
		if c, err := ParseCluster(static, endpoints); err != nil {
			got = err.Error()
		} else if c != nil {
			got = fmt.Sprintf("rpc %s serf %s host %s join %v expect %d tunnel %t", c.Listen.Addr(), c.Gossip.Addr(), c.Advertised,
				c.Join, c.Expect, c.Tunnel)
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s:\n got %s\nwant %s", in, got, want)
		}
	}
}
