package chaos

import (
	"testing"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/test/tier"
)

// TestIsolation partitions a broker from the other brokers but not from clients, and measures the time until new
// leaders accept records for all of its partitions.
func TestIsolation(t *testing.T) {
	tier.Integration(t)
	if !inNamespaces(t) {
		return
	}
	h := newHosts(t, 3)
	c := &largeCluster{h.cluster(t.TempDir(), 2<<30, config.Map{})}
	c.StartAll()
	c.populate()
	c.electPreferredLeaders()
	// setLinks allows or drops a broker's traffic to and from the other brokers.
	setLinks := func(outbound, inbound bool) func(*Process) {
		return func(p *Process) {
			for i, o := range c.Brokers {
				for j := range c.Brokers {
					if o == p && i != j {
						h.link(i+1, j+1, outbound)
						h.link(j+1, i+1, inbound)
					}
				}
			}
		}
	}
	took := make(waits)
	for n := range max(*FencingsFlag, 1) {
		for _, d := range []departure{
			{name: "isolated", leave: setLinks(false, false)},
			{name: "outbound blocked", leave: setLinks(false, true)},
			{name: "inbound blocked", leave: setLinks(true, false)},
		} {
			d.all, d.restore = true, setLinks(true, true)
			c.leave(d, n, nil, took)
			if *FencingsFlag == 0 {
				return // one case is enough for the short form
			}
			d.name, d.controller = "the active controller "+d.name, true
			c.leave(d, n, nil, took)
		}
	}
	t.Logf("time until new leaders accepted records for all partitions:\n%v", took)
}
