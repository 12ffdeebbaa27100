package sim

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/node"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/test/tier"
)

// loseBootstrapNodes starts five nodes whose cluster.join names the first three, and then destroys those three.
func loseBootstrapNodes(t *testing.T, test func(*testing.T, *Cluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := New(t, 1, 5, config.Map{"cluster.join": "10.0.0.1,10.0.0.2,10.0.0.3", "cluster.bootstrap.expect": "3"})
		defer c.Close()
		c.startNumbered(t)
		time.Sleep(15 * time.Second)
		for _, m := range c.Machines[:3] {
			m.Kill()
			m.Wipe()
		}
		test(t, c)
	})
}

// TestReplacementsJoinTheSurvivor follows the documented procedure for permanently losing a majority of the voters.
func TestReplacementsJoinTheSurvivor(t *testing.T) {
	t.Parallel()
	loseBootstrapNodes(t, func(t *testing.T, c *Cluster) {
		survivor, other := c.Machines[3], c.Machines[4]
		survivor.Kill()
		other.Kill()
		if _, err := node.Recover(survivor.disk, "/data/__raft", true); err != nil {
			t.Fatal(err)
		}
		survivor.Start()
		time.Sleep(32 * time.Second)
		c.configs["cluster.join"] = survivor.IP
		delete(c.configs, "cluster.bootstrap.expect")
		for _, m := range c.Machines[:3] {
			m.Start()
		}
		if err := other.disk.RemoveAll("/data/__raft"); err != nil {
			t.Fatal(err)
		}
		other.Start()
		c.awaitServing(t)
		if n := strings.Count(c.Log(), "bootstrapped new cluster"); n != 1 {
			t.Errorf("%d clusters began", n)
		}
	})
}

// TestEmptySeedsDoNotBootstrap: all seeds restart empty with cluster.bootstrap.expect still set. They
// do not know the addresses of the surviving members, so the survivors have to contact them.
func TestEmptySeedsDoNotBootstrap(t *testing.T) {
	tier.Integration(t)
	for _, survivors := range []string{"unaware", "leaderless", "restarted", "recovered"} {
		t.Run(survivors, func(t *testing.T) {
			loseBootstrapNodes(t, func(t *testing.T, c *Cluster) {
				c.prepareSurvivors(t, survivors)
				for _, m := range c.Machines[:3] {
					m.Start()
				}
				time.Sleep(15 * time.Second)
				if n := strings.Count(c.Log(), "bootstrapped new cluster"); n != 1 {
					t.Errorf("got %d clusters, want 1", n)
				}
				if survivors == "recovered" {
					c.awaitServing(t)
				} else if !strings.Contains(c.Log(), "jocko cluster recover") {
					t.Error("empty nodes did not log recovery instructions")
				}
			})
		})
	}
}

// prepareSurvivors puts the two nodes that loseBootstrapNodes leaves into the given state.
func (c *Cluster) prepareSurvivors(t *testing.T, state string) {
	if state == "unaware" {
		return
	}
	first, second := c.Machines[3], c.Machines[4]
	if state != "leaderless" {
		first.Kill()
		second.Kill()
		if state == "recovered" {
			if _, err := node.Recover(first.disk, "/data/__raft", true); err != nil {
				t.Fatal(err)
			}
			second.Wipe()
		}
		second.Configs["cluster.join"] = first.IP
		first.Start()
		second.Start()
	}
	time.Sleep(time.Minute) // the join backoff reaches its maximum
}

// TestEmptyNodeTakesOverByAddress replaces every disk in turn, on nodes without node.id.
func TestEmptyNodeTakesOverByAddress(t *testing.T) {
	t.Parallel()
	withCluster(t, 1, 3, func(t *testing.T, c *Cluster) {
		err := c.command(func(ctx context.Context, adm client.Client) error {
			if _, err := adm.CreateTopic(ctx, 1, 3, nil, "t"); err != nil {
				return err
			}
			producer := c.Client(c.running())
			defer producer.Close()
			return producer.ProduceSync(ctx, &kgo.Record{Topic: "t"}).FirstErr()
		})
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range c.Machines {
			m.Kill()
			m.Wipe()
			delete(m.Configs, "node.id")
			m.Start()
			time.Sleep(30 * time.Second)
		}
		err = c.command(func(ctx context.Context, adm client.Client) error {
			topics, err := adm.ListTopics(ctx, "t")
			if isr := topics["t"].Partitions[0].ISR; len(isr) != 3 {
				t.Errorf("got ISR %v (%v), want 3 replicas", isr, err)
			}
			ends, err := adm.ListEndOffsets(ctx, "t")
			if end := ends["t"][0].Offset; end != 1 {
				t.Errorf("got end offset %d, want 1", end)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	})
}
