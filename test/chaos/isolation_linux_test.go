package chaos

import (
	"testing"

	"github.com/travisjeffery/jocko/internal/config"
)

// TestIsolation cuts brokers off from the others, which clients still reach, and measures how long it takes until
// others have taken records for all partitions that they led.
func TestIsolation(t *testing.T) {
	if !onOwnHosts(t) {
		return
	}
	h := newHosts(t, 3)
	c := &crowd{h.cluster(t.TempDir(), 2<<30, config.Map{})}
	c.StartAll()
	c.populate()
	c.settle()
	// others has what a broker sends to the others arrive, and what they send to it.
	others := func(sent, heard bool) func(*Process) {
		return func(p *Process) {
			for i, o := range c.Brokers {
				for j := range c.Brokers {
					if o == p && i != j {
						h.link(i+1, j+1, sent)
						h.link(j+1, i+1, heard)
					}
				}
			}
		}
	}
	took := make(waits)
	for n := range max(*FencingsFlag, 1) {
		for _, d := range []departure{
			{name: "cut off", leave: others(false, false)},
			{name: "not heard", leave: others(false, true)},
			{name: "hears nothing", leave: others(true, false)},
		} {
			d.all, d.comeBack = true, others(true, true)
			c.leave(d, n, nil, took)
			if *FencingsFlag == 0 {
				return // one shows that it works
			}
			d.name, d.controller = "the active controller "+d.name, true
			c.leave(d, n, nil, took)
		}
	}
	t.Logf("until others had taken records for all that it led:\n%v", took)
}
