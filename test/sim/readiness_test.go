package sim

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/test/tier"
)

// dialClientPort returns the error of a connection attempt to the machine's client listener.
func (m *Machine) dialClientPort(t *testing.T) error {
	conn, err := m.c.dial(t.Context(), "tcp", m.Addr())
	if err == nil {
		conn.Close()
	}
	return err
}

// awaitReadyz waits until the broker serves and /readyz succeeds.
func (m *Machine) awaitReadyz(t *testing.T) {
	t.Helper()
	<-m.Ready()
	for end := time.Now().Add(2 * time.Minute); m.metric(t, "jocko_ready") == 0; time.Sleep(250 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("machine %d is not ready\n%s", m.Number, m.c.Log())
		}
	}
}

func TestClientPortRefusesDuringStartup(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d, m := newPartitionFixture(t, 3, config.Map{}, 1)
		m.Stop()
		d.c.Net.Cut(m.IP, d.c.Machines[m.Number%3].IP)
		d.c.Net.Cut(m.IP, d.c.Machines[(m.Number+1)%3].IP)
		m.Start()
		time.Sleep(5 * time.Second)
		if err := m.dialClientPort(t); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("dial while the broker waits for its cluster: %v, want connection refused", err)
		}
		d.c.heal()
		d.c.awaitServing(t)
		if err := m.dialClientPort(t); err != nil {
			t.Error(err)
		}
	})
}

// TestCreateTopicOnceAllPortsAccept starts a cluster the way a script with TCP checks does.
func TestCreateTopicOnceAllPortsAccept(t *testing.T) {
	t.Parallel()
	for _, configs := range []config.Map{{}, {"default.replication.factor": "1"}} {
		for slow := range 3 {
			t.Run(fmt.Sprint(configs, slow), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { createTopicOnceAllPortsAccept(t, configs, slow) })
			})
		}
	}
}

func createTopicOnceAllPortsAccept(t *testing.T, configs config.Map, slow int) {
	c := New(t, 1, 3, configs)
	defer c.Close()
	for _, m := range c.Machines {
		c.Net.Delay(c.Machines[slow].IP, m.IP, 30*time.Millisecond)
		m.Start()
	}
	for _, m := range c.Machines {
		for m.dialClientPort(t) != nil {
			time.Sleep(5 * time.Millisecond)
		}
	}
	client := c.Client(c.Machines)
	defer client.Close()
	if _, err := kadm.NewClient(client).CreateTopic(t.Context(), 3, 3, nil, "first"); err != nil {
		t.Fatal(err)
	}
	for _, p := range c.Controller().process.node.Image().Topic("first").Partitions {
		if len(p.ISR) != 3 {
			t.Error(describe(p))
		}
	}
}

// TestRollingRestartKeepsMinISR restarts each broker as soon as the previous one is ready, while followers
// need many seconds to catch up.
func TestRollingRestartKeepsMinISR(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d, _ := newPartitionFixture(t, 3, config.Map{"admin.listener": "0.0.0.0:9680", "replica.fetch.max.bytes": "1"}, 1)
		delay := func(to *Machine, by time.Duration) {
			for _, from := range d.c.Machines {
				d.c.Net.Delay(from.IP, to.IP, by)
			}
		}
		for i, m := range d.c.Machines {
			m.Stop()
			d.produce(1+60*i, 61+60*i)
			delay(m, 100*time.Millisecond) // ten records per second
			m.Start()
			m.awaitReadyz(t)
			if p := m.process.node.Image().Topic("corrupt").Partitions[0]; len(p.ISR) < 3 {
				t.Fatalf("broker %d is ready, but stopping the next one would go below min ISR: %s", m.Number, describe(p))
			}
			delay(m, 0)
		}
	})
}

// TestColdStartBecomesReady starts the brokers after a power failure. Two of them become ready although a
// partition has no leader until the third is back.
func TestColdStartBecomesReady(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d, _ := newPartitionFixture(t, 3, config.Map{"admin.listener": "0.0.0.0:9680"}, 10)
		first, last := d.c.Machines[:2], d.c.Machines[2]
		// Only the last broker has all records of this topic.
		rq := kmsg.NewPtrCreateTopicsRequest()
		rq.Topics = []kmsg.CreateTopicsRequestTopic{{
			Topic: "pair", NumPartitions: -1, ReplicationFactor: -1,
			ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{3, 1}}},
			Configs:           []kmsg.CreateTopicsRequestTopicConfig{{Name: "min.insync.replicas", Value: new("1")}},
		}}
		if resp, err := rq.RequestWith(t.Context(), d.client); err != nil || resp.Topics[0].ErrorCode != 0 {
			t.Fatal(err, resp)
		}
		first[0].Stop()
		time.Sleep(5 * time.Second)
		for _, m := range d.c.Machines {
			m.LosePower()
		}
		for _, m := range first {
			m.Start()
		}
		time.Sleep(20 * time.Second)
		if p := first[0].process.node.Image().Topic("pair").Partitions[0]; p.Leader >= 0 {
			t.Fatalf("want a partition without a leader: %s", describe(p))
		}
		for _, m := range first {
			m.awaitReadyz(t)
		}
		last.Start()
		d.awaitFullISR()
		for _, m := range d.c.Machines {
			m.awaitReadyz(t)
		}
	})
}

// awaitHealthy does what `jocko cluster health --wait 1m` does.
func (c *Cluster) awaitHealthy(t *testing.T) {
	t.Helper()
	for end := time.Now().Add(time.Minute); ; time.Sleep(500 * time.Millisecond) {
		var health *client.Health
		err := c.command(func(ctx context.Context, adm client.Client) (err error) {
			health, err = client.CheckHealth(ctx, adm)
			return err
		})
		if err == nil && health.Healthy {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("got health %+v and error %v\n%s", health, err, c.Log())
		}
	}
}

// countMemberVoters returns the number of voters, and fails if one of them is not a member.
func (c *Cluster) countMemberVoters(t *testing.T) (voters int) {
	t.Helper()
	err := c.command(func(ctx context.Context, adm client.Client) error {
		nodes, err := client.DescribeVoters(ctx, adm)
		for _, n := range nodes {
			if n.Role == client.RoleObserver {
				continue
			}
			voters++
			if n.Node < 0 {
				return fmt.Errorf("a voter is not a member: %+v", nodes)
			}
		}
		return err
	})
	if err != nil {
		t.Fatalf("%v\n%s", err, c.Log())
	}
	return voters
}

// TestRollingReplacementKeepsQuorum restarts a majority of the nodes without their metadata directories, each as soon as
// a gate allows it. The quorum must have all its voters back by then, and the other nodes must stay ready.
func TestRollingReplacementKeepsQuorum(t *testing.T) {
	tier.Integration(t)
	gates := map[string]func(*Machine, *testing.T){
		"readyz": (*Machine).awaitReadyz,
		"health": func(m *Machine, t *testing.T) { m.c.awaitHealthy(t) },
	}
	for name, awaitGate := range gates {
		for _, size := range []struct{ nodes, voters int }{{2, 1}, {3, 3}, {4, 3}, {5, 5}} {
			t.Run(fmt.Sprint(name, size.nodes), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := New(t, 1, size.nodes, config.Map{"admin.listener": "0.0.0.0:9680", "log.dirs": "/first,/data"})
					defer c.Close()
					c.startNumbered(t)
					time.Sleep(15 * time.Second)
					for i, m := range c.Machines[:size.nodes/2+1] {
						m.Stop()
						m.Configs["log.dirs"] = "/data"
						m.Start()
						<-m.Ready()
						if other := c.Machines[(i+1)%size.nodes]; other.metric(t, "jocko_ready") == 0 {
							t.Errorf("machine %d is not ready while machine %d is replaced", other.Number, m.Number)
						}
						awaitGate(m, t)
						if got := c.countMemberVoters(t); got != size.voters {
							t.Fatalf("after machine %d: got %d voters, want %d\n%s", m.Number, got, size.voters, c.Log())
						}
					}
				})
			})
		}
	}
}

// TestGatesPassWithoutPromotion restarts an observer that the quorum will not promote: one that an operator has barred,
// and one whose promotion needs a second observer, which is down.
func TestGatesPassWithoutPromotion(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		c := New(t, 1, 5, config.Map{"admin.listener": "0.0.0.0:9680"})
		defer c.Close()
		c.startNumbered(t)
		time.Sleep(15 * time.Second)
		barred := c.Machines[c.Controller().Number%5]
		if err := c.changeVote(barred, client.RemoveVoter); err != nil {
			t.Fatal(err)
		}
		barred.Stop()
		barred.Start()
		barred.awaitReadyz(t)
		c.awaitHealthy(t)

		down := c.Machines[barred.Number%5]
		down.Stop()
		time.Sleep(20 * time.Second)
		barred.Stop()
		barred.Wipe() // its replacement may vote
		barred.Start()
		barred.awaitReadyz(t)
		if got := c.countMemberVoters(t); got != 3 {
			t.Errorf("got %d voters, want 3", got)
		}
	})
}
