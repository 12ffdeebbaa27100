package serf

import (
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

func clusterAddress(id int) string { return host(id) + ":9093" }

// earlierBuilds is the Streams of a node whose peers accept gossip only on their Serf ports.
type earlierBuilds struct{ net.Listener }

func (earlierBuilds) Dial(string, time.Duration) (net.Conn, error) { return nil, errors.ErrUnsupported }

func (v *testCluster) openStreams(id int) Streams {
	v.t.Helper()
	listener, err := v.net.Host(host(id)).Listen("tcp", clusterAddress(id))
	if err != nil {
		v.t.Fatal(err)
	}
	return earlierBuilds{listener}
}

// During a rolling upgrade, a seed is contacted on the Serf port that corresponds to its cluster listener.
func TestSeedWithoutTunnel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := newTestCluster(t)
		nodes := []*testNode{v.start(1, Options{}), v.start(2, Options{Self: Node{Tunnel: true}}, 1)}
		time.Sleep(time.Minute)
		for _, n := range nodes {
			if n.countLivePeers() != 1 || n.log.count("") != 0 {
				t.Errorf("nodes %v, log %q", n.Nodes(), n.log.text)
			}
		}
		for _, n := range nodes {
			n.stop()
		}
	})
}
