package node

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/server"
)

// Containers form a cluster with only the ports that Kafka needs, and leave a default only for a node on the same host.
func TestDerivedPorts(t *testing.T) {
	type node struct {
		host, port int
		role       string
		want       string // ports of cluster.listener, serf.listener and admin.listener
	}
	for name, nodes := range map[string][]node{
		"different client ports": {{0, 19092, "", "19093 17946 9680"}, {1, 29092, "", "29093 27946 9680"}, {2, 39092, "", "39093 37946 9680"}},
		"consecutive ports":      {{0, 9093, "", "10327 7947 9680"}, {0, 9092, "", "10326 7858 9681"}, {0, 9094, "", "10328 7948 9682"}},
		"ports 1000 apart":       {{0, 9092, "", "10326 7946 9680"}, {0, 10092, "", "11326 8946 9681"}, {0, 11092, "", "12326 9946 9682"}},
		"brokers on one host":    {{1, 9092, "broker", "9093 7946 9680"}, {1, 9094, "broker", "10328 7860 9681"}, {0, 9093, "controller", "9093 7946 9680"}},
		"controller starts last": {{0, 9092, "broker", "10326 7858 9680"}, {0, 9094, "broker", "10328 7860 9681"}, {0, 9093, "controller", "9093 7946 9682"}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var seeds []string
				for _, n := range nodes {
					seeds = append(seeds, hostAddress(n.host))
				}
				s := newCluster(t, 3, config.Map{"cluster.join": strings.Join(seeds, ","), "admin.listener": imageAdminListener})
				s.customize = func(i int, env *Env, conf config.Map) {
					n := nodes[i]
					host := s.network.Host(seeds[i])
					env.Listen, env.Gossip, env.Dial = host.Listen, host.Gossip, host.Dial
					env.Bind = func(addr string) (server.Socket, error) { return server.Probe(host.Listen, addr) }
					env.IsLocal = func(name string) bool { return name == seeds[i] }
					env.InImage = true
					conf["node.id"] = fmt.Sprint(i + 1)
					conf["listeners"] = fmt.Sprint("PLAINTEXT://:", n.port)
					conf["advertised.listeners"] = fmt.Sprint("PLAINTEXT://alias:", n.port)
					conf["cluster.advertised.host"] = seeds[i]
					if n.role != "" {
						delete(conf, "cluster.join")
						delete(conf, "cluster.bootstrap.expect")
						maps.Copy(conf, config.Map{
							"process.roles": n.role, "controller.quorum.voters": "3@" + seeds[2] + ":9093", "controller.listener.names": "CONTROLLER",
						})
					}
					if n.role == "controller" {
						conf["listeners"] = fmt.Sprint("CONTROLLER://:", n.port)
						delete(conf, "advertised.listeners")
					}
				}
				for range nodes {
					i := s.add()
					if err := s.disks[i].MkdirAll("/tmp"); err != nil {
						t.Fatal(err)
					}
					s.start(i)
					time.Sleep(time.Second)
				}
				for i, n := range s.nodes {
					s.ready(i)
					admin, err := vfs.ReadFile(s.disks[i], AdminAddressFile)
					if err != nil {
						admin = []byte(imageAdminListener)
					}
					got := fmt.Sprintf("%s %s %s", n.peers.self.Address, n.peers.serf.Addr(), admin)
					got = strings.NewReplacer(seeds[i], "", ":", "").Replace(got)
					if got != nodes[i].want {
						t.Errorf("node %d has ports %s, want %s", i+1, got, nodes[i].want)
					}
				}
			})
		})
	}
}
