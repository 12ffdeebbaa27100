package node

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/vfs"
	"github.com/travisjeffery/jocko/test/tier"
)

// runThreeNodes starts three empty nodes with the same settings.
func runThreeNodes(t *testing.T) (nodes []*runningNode) {
	t.Helper()
	ports := freePorts(t, 3)
	var join string
	for _, p := range ports {
		join += fmt.Sprintf(",127.0.0.1:%d", p)
	}
	for _, p := range ports {
		n, _, stop := launch(t, Env{FS: vfs.NewVolatile()}, config.Map{
			"serf.listener": fmt.Sprintf("127.0.0.1:%d", p), "cluster.bootstrap.expect": "3",
			"cluster.join": join[1:],
		})
		nodes = append(nodes, &runningNode{n, stop})
	}
	for _, n := range nodes {
		select {
		case <-n.Ready():
		case <-time.After(testTimeout):
			t.Fatalf("node %d isn't ready: %s", n.store.Self(), *n.notReadyReason.Load())
		}
	}
	return nodes
}

// A broker is not ready when two of three voters are down.
func TestNotReadyWithoutMajority(t *testing.T) {
	tier.Integration(t)
	nodes := runThreeNodes(t)
	if err := nodes[0].checkReady(); err != nil {
		t.Errorf("not ready with all nodes running: %v", err)
	}
	var stops sync.WaitGroup
	defer stops.Wait()
	for _, n := range nodes[1:] {
		stops.Go(func() { _ = n.stop() })
	}
	for ctx := testContext(t); ; time.Sleep(10 * time.Millisecond) {
		err := nodes[0].checkReady()
		if err != nil && strings.Contains(err.Error(), "a majority") {
			return
		}
		if ctx.Err() != nil {
			t.Fatalf("without a majority: %v", err)
		}
	}
}

// TestThreeNodesFormACluster starts three empty nodes, and uses each.
func TestThreeNodesFormACluster(t *testing.T) {
	tier.Integration(t)
	start := time.Now()
	nodes := runThreeNodes(t)
	t.Log(time.Since(start))
	adm := kadm.NewClient(client(t, nodes[0].Addr()))
	if _, err := adm.CreateTopic(testContext(t), 6, 1, nil, "t"); err != nil {
		t.Fatal(err)
	}
	for _, n := range nodes {
		produce(t, client(t, n.Addr()), fmt.Sprint("t", n.store.Self()), 0, 3)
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
	ended, _ := runInBackground(t, n)
	<-waiting.seen
	if err := n.raft.Close(); err != nil {
		t.Fatal(err)
	}
	select {
	case err := <-ended:
		if err == nil || !strings.Contains(err.Error(), "metadata log failed") {
			t.Errorf("node exited with %v, want a metadata log failure", err)
		}
	case <-time.After(testTimeout):
		t.Error("node is still waiting")
	}
}

// lastPort is the offset of the last port that freePorts tried.
var lastPort atomic.Uint32

func init() { lastPort.Store(rand.Uint32N(10_000)) }

// freePorts returns ports that are free for TCP and UDP now. They are below the ephemeral range, so that no outgoing
// connection takes one before a node starts or restarts.
func freePorts(t testing.TB, n int) (ports []int) {
	t.Helper()
	for tries := 0; len(ports) < n; tries++ {
		if tries == 1000 {
			t.Fatal("no free port found")
		}
		port := 10_000 + int(lastPort.Add(1)%10_000)
		addr := "127.0.0.1:" + strconv.Itoa(port)
		tcp, err := net.Listen("tcp", addr)
		if err != nil {
			continue
		}
		if udp, err := net.ListenPacket("udp", addr); err == nil {
			udp.Close()
			ports = append(ports, port)
		}
		tcp.Close()
	}
	return ports
}
