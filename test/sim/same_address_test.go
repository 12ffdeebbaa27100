package sim

import (
	"strings"
	"testing"

	"github.com/travisjeffery/jocko/internal/config"
)

// TestSameAdvertisedAddress: a broker warns once if it advertises the address of a living broker.
func TestSameAdvertisedAddress(t *testing.T) {
	t.Parallel()
	withCluster(t, 1, 3, func(t *testing.T, c *Cluster) {
		m := c.NewMachine(4)
		c.Machines = append(c.Machines, m)
		m.Configs = config.Map{
			"advertised.listeners": "PLAINTEXT://" + c.Machines[0].Addr(), "cluster.listener": m.IP + ":9093",
		}
		m.Start()
		c.awaitServing(t)
		if n := strings.Count(c.Log(), "WARN another broker advertises the same address"); n != 1 {
			t.Errorf("%d warnings:\n%s", n, c.Log())
		}
	})
}
