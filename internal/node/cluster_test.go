package node

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/test/ports"
	"github.com/travisjeffery/jocko/test/tier"
)

// runThreeNodes starts three empty nodes with the same settings, on real sockets.
func runThreeNodes(t testing.TB) (nodes []*runningNode) {
	t.Helper()
	gossip := []string{ports.FreeAddr(t), ports.FreeAddr(t), ports.FreeAddr(t)}
	for _, addr := range gossip {
		nodes = append(nodes, launch(t, Env{FS: vfs.NewMem()}, config.Map{
			"serf.listener": addr, "cluster.bootstrap.expect": "3", "cluster.join": strings.Join(gossip, ","),
		}))
	}
	for _, n := range nodes {
		n.awaitReady(t)
	}
	return nodes
}

// A broker is not ready when two of three voters are down.
func TestNotReadyWithoutMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := runCluster(t, 3, nil).nodes
		if err := nodes[0].CheckReady(); err != nil {
			t.Errorf("not ready with all nodes running: %v", err)
		}
		nodes[1].Cancel()
		nodes[2].Cancel()
		time.Sleep(testTimeout)
		if err := nodes[0].CheckReady(); err == nil || !strings.Contains(err.Error(), "a majority") {
			t.Fatalf("without a majority: %v", err)
		}
	})
}

// TestThreeNodesFormACluster starts three empty nodes, and uses each.
func TestThreeNodesFormACluster(t *testing.T) {
	tier.Integration(t)
	start := time.Now()
	nodes := runThreeNodes(t)
	t.Log(time.Since(start))
	adm := kadm.NewClient(client(t, nodes[0]))
	if _, err := adm.CreateTopic(testContext(t), 6, 1, nil, "t"); err != nil {
		t.Fatal(err)
	}
	for _, n := range nodes {
		produce(t, client(t, n), fmt.Sprint("t", n.store.Self()), 0, 3)
		t.Log(n.store.Self(), n.ClusterID())
	}
	t.Log(time.Since(start))
}

// A node that is waiting for its cluster exits if its metadata log fails.
func TestLogFailsDuringStart(t *testing.T) {
	tier.Integration(t)
	waiting := newLogWatcher("waiting to join cluster")
	n := newNode(t, Env{FS: vfs.NewVolatile(), Logger: slog.New(waiting)}, config.Map{
		"serf.listener": "127.0.0.1:0", "cluster.bootstrap.expect": "2",
	})
	running := launchNode(t, n)
	<-waiting.seen
	if err := n.raft.Close(); err != nil {
		t.Fatal(err)
	}
	select {
	case <-running.Done():
		if err := running.Wait(); err == nil || !strings.Contains(err.Error(), "metadata log failed") {
			t.Errorf("node exited with %v, want a metadata log failure", err)
		}
	case <-time.After(testTimeout):
		t.Error("node is still waiting")
	}
}

// A client may start a reassignment on one broker and poll another, whose metadata lags.
func TestLaggingBrokerListsNewReassignment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := runCluster(t, 3, nil)
		time.Sleep(time.Minute)
		controller := s.indexOf(s.nodes[0].controllerClient.Active())
		lagging := (controller + 1) % 3
		cl := client(t, s.nodes[controller])
		if _, err := kadm.NewClient(cl).CreateTopic(testContext(t), 1, 1, nil, "t"); err != nil {
			t.Fatal(err)
		}
		stopped := s.add()
		s.start(stopped)
		s.ready(stopped)
		target := int32(s.nodes[stopped].store.Self())
		s.kill(stopped, vfs.Written, 1)
		s.network.Delay(hostAddress(controller), hostAddress(lagging), 100*time.Millisecond)
		alter := kmsg.NewPtrAlterPartitionAssignmentsRequest()
		alter.Topics = []kmsg.AlterPartitionAssignmentsRequestTopic{{
			Topic: "t", Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: []int32{target}}},
		}}
		if _, err := alter.RequestWith(testContext(t), cl.SeedBrokers()[0]); err != nil {
			t.Fatal(err)
		}
		to := client(t, s.nodes[lagging]).SeedBrokers()[0]
		listed, err := kmsg.NewPtrListPartitionReassignmentsRequest().RequestWith(testContext(t), to)
		if err != nil || len(listed.Topics) != 1 {
			t.Errorf("got %+v, %v", listed, err)
		}
	})
}
