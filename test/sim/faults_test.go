package sim

import (
	"cmp"
	"fmt"
	"io"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/test/chaos"
	"github.com/travisjeffery/jocko/test/tier"
)

func TestMain(m *testing.M) {
	tier.RelaxGC()
	chaos.Main(m)
}

// TestClusterCampaign kills, partitions and slows the nodes of three- and five-node clusters while clients create
// topics and produce. After the faults end, every node must serve, make progress under a slowdown and have
// everything that was acknowledged.
func TestClusterCampaign(t *testing.T) {
	tier.Integration(t)
	seeds := uint64(cmp.Or(*chaos.ClustersFlag, 4))
	for seed := *chaos.SeedFlag; seed < *chaos.SeedFlag+seeds; seed++ {
		runSeed(t, seed, campaign)
	}
}

func campaign(t *testing.T, seed uint64, trace io.Writer) {
	r := rand.New(rand.NewPCG(seed, 0))
	c := New(t, seed, 3+2*r.IntN(2), config.Map{})
	defer c.traced(trace)()
	c.checkImages()
	for _, m := range c.Machines {
		m.Start()
	}
	c.awaitServing(t)
	l := c.NewLoad()
	for range 20 {
		c.injectFault(r)
		time.Sleep(time.Duration(r.IntN(4000)) * time.Millisecond)
	}
	c.heal()
	c.awaitServing(t)
	l.Finish()
	time.Sleep(10 * time.Second) // a partitioned node stays ready, so give it time to catch up
	l.Check(t)
	c.checkProgressWhileSlow(r, false)
}

// injectFault applies one random fault to a machine, a link or the whole cluster.
func (c *Cluster) injectFault(r *rand.Rand) {
	m, o := c.Machines[r.IntN(len(c.Machines))], c.Machines[r.IntN(len(c.Machines))]
	switch kind := r.IntN(12); {
	case !m.Up():
		c.Note("machine %d starts", m.Number)
		m.Start()
	case kind < 2:
		c.Note("machine %d is killed", m.Number)
		m.Kill()
	case kind == 2:
		c.Note("machine %d is partitioned", m.Number)
		c.Net.Isolate(m.IP)
	case kind < 5:
		c.Note("machine %d is connected again", m.Number)
		c.Net.Rejoin(m.IP)
	case kind == 8:
		d := upTo(r, maxSyncLatency)
		c.Note("fsyncs of machine %d take %v", m.Number, d)
		m.SlowDisk(d)
	case kind == 9:
		c.stall(upTo(r, 4*time.Second), m)
	case kind == 10:
		stop := slowdowns[r.IntN(len(slowdowns))].start(c, r)
		time.Sleep(upTo(r, 10*time.Second))
		stop()
	case kind == 11:
		c.loseQuorum(r)
	case m == o:
	case kind == 5:
		c.Note("link from machine %d to %d is cut", m.Number, o.Number)
		c.Net.Cut(m.IP, o.IP)
	case kind == 6:
		d := time.Duration(r.IntN(200)) * time.Millisecond
		c.Note("latency from machine %d to %d is %v", m.Number, o.Number, d)
		c.Net.Delay(m.IP, o.IP, d)
	case kind == 7:
		c.Note("packets from machine %d to %d get lost", m.Number, o.Number)
		c.Net.SetPacketLoss(m.IP, o.IP, 2)
	}
}

// heal ends all faults.
func (c *Cluster) heal() {
	c.Note("all faults ended")
	for _, m := range c.Machines {
		for _, o := range c.Machines {
			c.Net.Delay(m.IP, o.IP, 0)
			c.Net.SetPacketLoss(m.IP, o.IP, 0)
		}
		c.Net.Rejoin(m.IP)
		m.SlowDisk(0)
		if !m.Up() {
			m.Start()
		}
	}
}

// startNumbered starts all machines with node.id set to the machine number and waits until they are ready.
func (c *Cluster) startNumbered(t *testing.T) {
	t.Helper()
	for _, m := range c.Machines {
		if m.Configs == nil {
			m.Configs = config.Map{}
		}
		m.Configs["node.id"] = fmt.Sprint(m.Number)
		m.Start()
	}
	c.awaitServing(t)
}
