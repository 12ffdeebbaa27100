package sim

import (
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
)

// TestRefusedIDIsNotKept: an empty node that was refused for its id joins with another one.
func TestRefusedIDIsNotKept(t *testing.T) {
	operate(t, 1, 3, func(t *testing.T, c *Cluster) {
		m := c.Stranger(4)
		c.Machines = append(c.Machines, m)
		m.Configs = config.Map{"node.id": "2"}
		m.Start()
		time.Sleep(2 * time.Second)
		m.Kill()
		m.Configs["node.id"] = "4"
		m.Start()
		c.serves(t)
	})
}
