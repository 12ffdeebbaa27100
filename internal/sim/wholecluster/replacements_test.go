package wholecluster

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/node"
)

// loseFounders starts five nodes whose cluster.join names the first three, and then destroys those three.
func loseFounders(t *testing.T, test func(*testing.T, *Cluster)) {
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

// TestReplacementsJoinTheSurvivor follows "When most voters are lost for good" in docs/cluster.md.
func TestReplacementsJoinTheSurvivor(t *testing.T) {
	loseFounders(t, func(t *testing.T, c *Cluster) {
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
		c.serves(t)
		if n := strings.Count(c.Log(), "a new cluster begins"); n != 1 {
			t.Errorf("%d clusters began", n)
		}
	})
}
