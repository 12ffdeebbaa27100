package sim

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/node"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/test/tier"
)

// withDisconnectedNode runs a test on a cluster of four. The fourth machine has been partitioned from the others, but
// not from clients, for long enough to be fenced. It has missed the creation of the topic "later".
func withDisconnectedNode(t *testing.T, test func(*testing.T, *Cluster, *Machine)) {
	synctest.Test(t, func(t *testing.T) {
		c := New(t, 1, 3, config.Map{"auto.balance.enable": "false"})
		defer c.Close()
		c.startNumbered(t)
		m := c.addMachine()
		for _, o := range c.Machines[:3] {
			c.partition(m, o)
		}
		time.Sleep(15 * time.Second)
		c.commandWithout(m, func(ctx context.Context, adm client.Client) error {
			_, err := adm.CreateTopic(ctx, 1, 1, nil, "later")
			return err
		})
		test(t, c, m)
	})
}

// partition blocks all traffic between two machines.
func (c *Cluster) partition(a, b *Machine) {
	c.Net.Cut(a.IP, b.IP)
	c.Net.Cut(b.IP, a.IP)
}

// commandWithout runs f like a command of jocko that is not given the address of m.
func (c *Cluster) commandWithout(m *Machine, f func(context.Context, client.Client) error) {
	c.t.Helper()
	process := m.process
	m.process = nil
	err := c.command(f)
	m.process = process
	if err != nil {
		c.t.Fatal(err)
	}
}

// removeDisconnected removes machine 4 from the cluster, and waits until the leader has stopped contacting it.
func (c *Cluster) removeDisconnected(m *Machine) {
	c.t.Helper()
	c.commandWithout(m, func(ctx context.Context, adm client.Client) error {
		_, err := client.RemoveNode(ctx, adm, 4, true)
		return err
	})
	time.Sleep(15 * time.Second)
}

// servesStaleMetadata reports whether the machine responds to Metadata without the topic "later".
func (m *Machine) servesStaleMetadata() bool {
	wire := m.c.Client([]*Machine{m})
	defer wire.Close()
	ctx, cancel := context.WithTimeout(m.c.t.Context(), time.Second)
	defer cancel()
	topics, err := kadm.NewClient(wire).ListTopics(ctx)
	return err == nil && !topics.Has("later")
}

func TestRemovedNodeRejoins(t *testing.T) {
	t.Parallel()
	withDisconnectedNode(t, func(t *testing.T, c *Cluster, m *Machine) {
		c.removeDisconnected(m)
		if !m.servesStaleMetadata() {
			t.Error("a node that reaches no other stopped serving, although the quorum may be lost")
		}
		c.heal()
		time.Sleep(20 * time.Second)
		img := m.process.node.Image()
		if b := img.Broker(4); img.Topic("later") == nil || img.Node(4) == nil || b == nil || b.Fenced {
			t.Fatalf("the node did not rejoin\n%s", c.Log())
		}
	})
}

// heartbeatDropper fails the heartbeats of broker 4 while isDropping is set.
type heartbeatDropper struct {
	transport  rpc.Caller
	isDropping *atomic.Bool
}

func (d heartbeatDropper) Call(ctx context.Context, to metadata.BrokerID, m protocol.Message) (rpc.Response, error) {
	if heartbeat, ok := m.(*protocol.BrokerHeartbeatRequest); ok && heartbeat.BrokerId == 4 && d.isDropping.Load() {
		return rpc.Response{}, protocol.ErrRequestTimedOut
	}
	return d.transport.Call(ctx, to, m)
}

// TestRemovedNodeRejoinsAfterItsBrokerHasRegistered lets a decommissioned node resume its heartbeats just after the
// cluster has removed the node. Its broker then registers again before the node repeats its join request.
func TestRemovedNodeRejoinsAfterItsBrokerHasRegistered(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := New(t, 1, 3, config.Map{})
		defer c.Close()
		var isDropping atomic.Bool
		c.configureEnv = func(_ *nodeProcess, env *node.Env) {
			env.Calls = func(transport rpc.Caller) rpc.Caller { return heartbeatDropper{transport, &isDropping} }
		}
		c.startNumbered(t)
		c.addMachine()
		c.complete(decommission(4))

		isDropping.Store(true)
		controller := c.Controller().process.node
		for began := time.Now(); controller.Image().Node(4) != nil; time.Sleep(10 * time.Millisecond) {
			if time.Since(began) > time.Minute {
				t.Fatalf("the cluster did not remove the fenced node\n%s", c.Log())
			}
		}
		time.Sleep(1100 * time.Millisecond) // until the balancer has forgotten how long the broker was down
		isDropping.Store(false)

		time.Sleep(20 * time.Second)
		img := controller.Image()
		if b := img.Broker(4); img.Node(4) == nil || b == nil || b.Fenced {
			t.Fatalf("got the member %+v and the broker %+v, want a member with an unfenced broker\n%s", img.Node(4), b, c.Log())
		}
	})
}

// TestReplacedNodeExits lets another machine take the ID of a node that is still running.
func TestReplacedNodeExits(t *testing.T) {
	tier.Integration(t)
	withDisconnectedNode(t, func(t *testing.T, c *Cluster, m *Machine) {
		replacement := c.NewMachine(5)
		replacement.Configs = config.Map{"node.id": "4"}
		c.Machines = append(c.Machines, replacement)
		c.partition(m, replacement)
		replacement.Start()
		c.awaitServing(t)
		time.Sleep(15 * time.Second)
		c.heal()
		m.checkExits("is alive and has the same node.id")
	})
}

// TestNodeWithoutControllerStopsServingMetadata reconnects a node only to one that is not the controller.
func TestNodeWithoutControllerStopsServingMetadata(t *testing.T) {
	tier.Integration(t)
	withDisconnectedNode(t, func(t *testing.T, c *Cluster, m *Machine) {
		controller := c.Controller()
		c.heal()
		c.partition(m, controller)
		time.Sleep(30 * time.Second)
		if m.servesStaleMetadata() {
			t.Fatalf("the node serves stale metadata\n%s", c.Log())
		}
	})
}

// TestNodeWithOldSecretStopsServingMetadata changes the secret of all other nodes.
func TestNodeWithOldSecretStopsServingMetadata(t *testing.T) {
	tier.Integration(t)
	withDisconnectedNode(t, func(t *testing.T, c *Cluster, m *Machine) {
		for _, o := range c.Machines[:3] {
			o.Kill()
			o.Configs["cluster.secret"] = strings.Repeat("another secret of the cluster ", 2)
			o.Start()
		}
		c.heal()
		time.Sleep(30 * time.Second)
		if m.servesStaleMetadata() {
			t.Fatalf("the node serves stale metadata\n%s", c.Log())
		}
	})
}
