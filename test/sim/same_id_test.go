package sim

import (
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
)

// TestRejectedNodeIDIsNotPersisted checks that an empty node whose ID was rejected can join with another one.
func TestRejectedNodeIDIsNotPersisted(t *testing.T) {
	t.Parallel()
	withCluster(t, 1, 3, func(t *testing.T, c *Cluster) {
		m := c.NewMachine(4)
		c.Machines = append(c.Machines, m)
		m.Configs = config.Map{"node.id": "2"}
		m.Start()
		time.Sleep(2 * time.Second)
		m.Kill()
		m.Configs["node.id"] = "4"
		m.Start()
		c.awaitServing(t)
	})
}
