package node

import (
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/config"
)

// firewalled is a gossip transport whose packets and connections are dropped.
type firewalled struct{ memberlist.Transport }

func (firewalled) WriteTo([]byte, string) (time.Time, error) { return time.Now(), nil }

func (firewalled) DialTimeout(_ string, timeout time.Duration) (net.Conn, error) {
	time.Sleep(timeout)
	return nil, os.ErrDeadlineExceeded
}

// useKafkasPorts configures node i with controller.quorum.voters, and blocks the Serf ports.
func useKafkasPorts(i int, env *Env, conf config.Map) {
	var voters []string
	for voter := range max(3, i+1) {
		voters = append(voters, fmt.Sprintf("%d@%s:9093", voter+1, hostAddress(voter)))
	}
	delete(conf, "cluster.join")
	delete(conf, "cluster.bootstrap.expect")
	conf["node.id"] = fmt.Sprint(i + 1)
	conf["controller.quorum.voters"] = strings.Join(voters, ",")
	open := env.Gossip
	env.Gossip = func(addr string) (memberlist.Transport, error) {
		transport, err := open(addr)
		return firewalled{transport}, err
	}
}

// expectGossip checks that each of the given nodes sees exactly those as live members of the cluster.
func (s *testCluster) expectGossip(when string, live ...int) {
	s.Helper()
	for _, i := range live {
		var seen []int
		for _, n := range s.nodes[i].peers.serf.Nodes() {
			if n.Alive && n.Cluster != "" {
				seen = append(seen, int(n.ID)-1)
			}
		}
		slices.Sort(seen)
		if !slices.Equal(seen, live) {
			s.Fatalf("%s: node %d sees %v, want %v", when, i, seen, live)
		}
	}
}

func TestClusterNeedsOnlyKafkasPorts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCluster(t, 3, nil)
		s.customize = useKafkasPorts
		for range 3 {
			s.start(s.add())
		}
		for i := range 3 {
			s.ready(i)
		}
		for range 60 { // only packets spread the cluster ID this soon
			time.Sleep(2 * time.Second)
			s.expectGossip("after bootstrap", 0, 1, 2)
		}

		s.start(s.add())
		s.ready(3)
		time.Sleep(2 * time.Second)
		s.expectGossip("after adding a node", 0, 1, 2, 3)

		s.kill(0, vfs.Written, 1)
		time.Sleep(15 * time.Second)
		s.expectGossip("after a crash", 1, 2, 3)
		s.start(0)
		s.ready(0)
		time.Sleep(10 * time.Second)
		s.expectGossip("after a restart", 0, 1, 2, 3)

		s.network.Isolate(hostAddress(1))
		time.Sleep(time.Minute)
		s.expectGossip("during a network partition", 0, 2, 3)
		s.network.Rejoin(hostAddress(1))
		time.Sleep(30 * time.Second)
		s.expectGossip("after a network partition", 0, 1, 2, 3)
	})
}
