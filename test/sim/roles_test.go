package sim

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/cluster/balance"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/node"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/test/chaos"
)

func (m *Machine) makeController() {
	maps.Copy(m.Configs, config.Map{
		"process.roles": "controller", "controller.listener.names": "CONTROLLER", "listeners": "CONTROLLER://" + m.IP + ":9093",
	})
}

func (m *Machine) expectStartError(want string) {
	m.c.t.Helper()
	ctx, cancel := context.WithTimeout(m.c.t.Context(), time.Minute)
	defer cancel()
	m.MayFail = true
	m.Start()
	m.MayFail = false
	if err := m.process.node.AwaitReady(ctx); err == nil || !strings.Contains(err.Error(), want) {
		m.c.t.Fatalf("start of node %d: got %v, want %q\n%s", m.Number, err, want, chaos.Tail(m.c.Log()))
	}
	m.Kill()
}

// withRoles runs a test on the brokers 1 to 3 and the controllers 4 to 6.
func withRoles(t *testing.T, test func(t *testing.T, c *Cluster, brokers, controllers []*Machine)) {
	t.Parallel()
	configure := func(m *Machine) {
		m.Configs = config.Map{"process.roles": "broker", "num.partitions": "2"}
		if m.Number > 3 {
			m.Configs = config.Map{"num.partitions": "6", "delete.topic.enable": "false", "auto.balance.enable": "true"}
			m.makeController()
		}
	}
	withBrokers(t, 6, config.Map{"cluster.bootstrap.expect": "3", "cluster.id": "configured"}, configure, func(t *testing.T, c *Cluster) {
		test(t, c, c.Machines[:3], c.Machines[3:])
	})
}

// expectQuorum gives the quorum time to change, and then checks the voters and the health report's problems.
func (c *Cluster) expectQuorum(voters []int32, problems ...string) {
	c.t.Helper()
	time.Sleep(time.Minute)
	var h *client.Health
	c.mustCommand(func(ctx context.Context, adm client.Client) (err error) {
		h, err = client.CheckHealth(ctx, adm)
		return err
	})
	if !slices.Equal(h.Voters, voters) || !slices.Equal(h.Problems, problems) || !slices.Equal(h.Brokers, []int32{1, 2, 3}) {
		c.t.Errorf("got voters %v, brokers %v and problems %q; want voters %v and %q", h.Voters, h.Brokers, h.Problems, voters, problems)
	}
}

func TestControllersHoldNoReplicas(t *testing.T) {
	withRoles(t, func(t *testing.T, c *Cluster, brokers, _ []*Machine) {
		c.createFilled("t", -1, 2, 0)
		c.complete(balance.Operation{Kind: balance.Rebalance})
		c.expectCounts("t", map[int32]int{1: 4, 2: 4, 3: 4}, nil)
		c.expectRejection(decommission(4), "dedicated controller")
		c.expectRejection(balance.Operation{Kind: balance.ReplicationFactor, Topic: "t", ReplicationFactor: 4}, "the cluster has 3")
		c.expectRejection(balance.Operation{Kind: balance.Assignment, Topic: "t", Replicas: []int32{1, 4}}, "no such broker")

		producer := c.Client(brokers, kgo.AllowAutoTopicCreation())
		defer producer.Close()
		chaos.Must(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "auto"}).FirstErr())
		c.expectCounts("auto", map[int32]int{1: 2, 2: 2, 3: 2}, nil) // the broker's num.partitions

		err := c.command(func(ctx context.Context, adm client.Client) error {
			_, err := adm.DeleteTopic(ctx, "t")
			return err
		})
		if !errors.Is(err, kerr.TopicDeletionDisabled) {
			t.Errorf("deletion despite the controller's delete.topic.enable: got %v", err)
		}
	})
}

func TestBrokersDoNotReplaceController(t *testing.T) {
	withRoles(t, func(t *testing.T, c *Cluster, _, controllers []*Machine) {
		c.expectQuorum([]int32{4, 5, 6})
		c.expectSafeToStop(4, "")
		controllers[0].Kill()
		c.expectQuorum([]int32{4, 5, 6}, "controller 4 is down")
		c.expectSafeToStop(5, "majority")
		controllers[0].Wipe()
		controllers[0].Start()
		c.expectQuorum([]int32{4, 5, 6})

		controllers[0].Stop()
		time.Sleep(time.Second) // until it is fenced
		chaos.Must(t, c.remove(controllers[0], false))
		controllers[0].Wipe()
		controllers[0].Configs["node.id"] = "7"
		controllers[0].Start()
		c.expectQuorum([]int32{5, 6, 7})
	})
}

// Brokers have a copy of the metadata, so one of them can stand in until there are controllers again.
func TestRecoveryFromLossOfAllControllers(t *testing.T) {
	withRoles(t, func(t *testing.T, c *Cluster, brokers, controllers []*Machine) {
		c.createFilled("t", 3, 3, 5)
		for _, m := range c.Machines {
			m.Kill()
		}
		time.Sleep(time.Minute) // gossip in flight would reveal the old cluster
		c.epochs.forget()       // the second cluster counts from the start
		for _, m := range controllers {
			m.Wipe()
			m.Start()
		}
		time.Sleep(time.Minute) // they bootstrap another cluster with the same ID
		brokers[0].expectStartError("none of its members")
		for _, m := range controllers {
			m.Kill()
			m.Wipe()
		}
		c.epochs.forget()

		_, err := node.Recover(brokers[0].disk, "/data/__raft", true)
		chaos.Must(t, err)
		brokers[0].Start()
		for _, m := range slices.Concat(brokers[1:], controllers) {
			chaos.Must(t, m.disk.RemoveAll("/data/__raft"))
			m.Start()
		}
		c.expectQuorum([]int32{4, 5, 6}, "retention is suspended, so no old records are deleted")
		if n := c.countRecords("t"); n != 15 {
			t.Errorf("got %d records, want 15", n)
		}
	})
}

func TestRolesChangeInRollingRestart(t *testing.T) {
	t.Parallel()
	withBrokers(t, 3, nil, nil, func(t *testing.T, c *Cluster) {
		c.createFilled("t", 3, 3, 1)
		first := c.Machines[0]
		first.Stop()
		first.makeController()
		first.expectStartError("has 3 replicas")
		first.Configs = config.Map{}
		first.Start()
		for number := 4; number <= 6; number++ {
			m := c.NewMachine(number)
			m.Configs = config.Map{}
			m.makeController()
			c.addBroker(m.Configs)
		}
		for _, m := range c.Machines[:3] {
			time.Sleep(5 * time.Second)
			m.Stop()
			m.Configs["process.roles"] = "broker"
			m.Start()
		}
		c.expectQuorum([]int32{4, 5, 6})
	})
}

// The controllers' factor of 1, as in Kafka's sample file, would never let a smaller topic grow.
func TestOffsetsTopicWaitsForBrokers(t *testing.T) {
	t.Parallel()
	const factor = "offsets.topic.replication.factor"
	withBrokers(t, 1, config.Map{factor: "1"}, nil, func(t *testing.T, c *Cluster) {
		broker := config.Map{"process.roles": "broker", factor: "3"}
		wire := c.Client([]*Machine{c.addBroker(broker)})
		defer wire.Close()
		findCoordinator := func() {
			_, err := wire.SeedBrokers()[0].Request(t.Context(), &kmsg.FindCoordinatorRequest{CoordinatorKeys: []string{"g"}})
			chaos.Must(t, err)
			time.Sleep(time.Minute)
		}
		findCoordinator()
		c.addBroker(broker)
		findCoordinator()
		c.expectCounts("__consumer_offsets", map[int32]int{1: 50, 2: 50, 3: 50}, nil)
	})
}

func TestTopicOfFirstBrokerGrows(t *testing.T) {
	for factor, want := range map[string]map[int32]int{"": {1: 2, 3: 2, 4: 2}, "1": {1: 2}} {
		configure := func(m *Machine) {
			m.Configs["process.roles"] = "broker"
			if factor != "" {
				m.Configs["default.replication.factor"] = factor
			}
			if m.Number == 2 {
				m.makeController()
				m.Configs["cluster.join"] = ""
			}
		}
		withBrokers(t, 2, config.Map{"cluster.bootstrap.expect": "1"}, configure, func(t *testing.T, c *Cluster) {
			c.createFilled("default", 2, -1, 1)
			c.createFilled("single", 2, 1, 1)
			for range 2 {
				c.addBroker(config.Map{"process.roles": "broker"})
				time.Sleep(2 * time.Second)
			}
			time.Sleep(time.Minute)
			c.expectCounts("default", want, nil)
			c.expectCounts("single", map[int32]int{1: 2}, nil)
		})
	}
}
