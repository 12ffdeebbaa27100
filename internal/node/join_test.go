package node

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/config"
)

// Gossip keeps clusters apart by their IDs, so a member must publish its ID before it has read its metadata log.
func TestRestartedNodeNamesItsClusterWithoutQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := runCluster(t, 3, nil)
		want := s.nodes[0].ClusterID()
		for i := range 3 {
			s.kill(i, vfs.Written, 1)
		}
		s.start(0)
		time.Sleep(time.Minute)
		if !s.nodes[0].LacksController() {
			t.Error("one node of three has a controller")
		}
		if got := s.nodes[0].peers.serf.Nodes()[0].Cluster; got != want {
			t.Errorf("the node publishes the cluster %q, want %q", got, want)
		}
		s.start(1)
		s.ready(0)
		if s.nodes[0].LacksController() {
			t.Error("two nodes of three lack a controller")
		}
	})
}

func TestUnreachableNodeWarns(t *testing.T) {
	for host, wantsWarning := range map[string]bool{hostAddress(3): false, "10.0.0.99": true} {
		synctest.Test(t, func(t *testing.T) {
			s := runCluster(t, 3, nil)
			warning := newLogWatcher("has not connected to it")
			s.customize = func(_ int, env *Env, conf config.Map) {
				env.Logger, conf["cluster.advertised.host"], conf["cluster.listener"] = slog.New(warning), host, ":9093"
			}
			s.start(s.add())
			time.Sleep(time.Minute)
			hasWarned := false
			select {
			case <-warning.seen:
				hasWarned = true
			default:
			}
			if hasWarned != wantsWarning {
				t.Errorf("with the address %s, the node has warned: %t", host, hasWarned)
			}
		})
	}
}
