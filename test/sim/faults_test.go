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
	"github.com/travisjeffery/jocko/test/sim/replay"
)

func TestMain(m *testing.M) { chaos.Main(m) }

// TestClusterCampaign kills, cuts off and slows down the nodes of clusters of three and five while
// clients create topics and produce. When all is well again every node has to serve, to make progress
// under a slowdown, and to have all that was acknowledged.
func TestClusterCampaign(t *testing.T) {
	seeds := uint64(cmp.Or(*chaos.ClustersFlag, 4))
	for seed := *chaos.SeedFlag; seed < *chaos.SeedFlag+seeds; seed++ {
		play(t, seed, campaign)
	}
}

// play plays a history, and ends the test if something is wrong.
func play(t *testing.T, seed uint64, history func(*testing.T, uint64, io.Writer)) {
	t.Helper()
	replay.Test(t, seed, func(t *testing.T, trace io.Writer) { history(t, seed, trace) })
	if t.Failed() {
		t.Fatalf("seed %d: the next ones aren't run", seed)
	}
}

func campaign(t *testing.T, seed uint64, trace io.Writer) {
	r := rand.New(rand.NewPCG(seed, 0))
	c := New(t, seed, 3+2*r.IntN(2), config.Map{})
	defer c.traced(trace)()
	c.judgeImages()
	for _, m := range c.Machines {
		m.Start()
	}
	c.serves(t)
	l := c.NewLoad()
	for range 20 {
		c.fault(r)
		time.Sleep(time.Duration(r.IntN(4000)) * time.Millisecond)
	}
	c.heal()
	c.serves(t)
	l.Finish()
	time.Sleep(10 * time.Second) // for a node that was cut off, and was ready all the time
	l.Check(t)
	c.checkProgressWhileSlow(r)
}

// traced has all that happens written to trace. The function that it returns closes the cluster, and shows
// the log of a bad history.
func (c *Cluster) traced(trace io.Writer) (end func()) {
	c.Net.Trace = trace
	return func() {
		if c.t.Failed() {
			c.t.Logf("seed %d:\n%s", c.seed, c.Log())
		}
		c.Close()
		fmt.Fprint(trace, c.Log())
	}
}

// fault does one thing to one machine, to what it sends to another, or to the whole cluster.
func (c *Cluster) fault(r *rand.Rand) {
	m, o := c.Machines[r.IntN(len(c.Machines))], c.Machines[r.IntN(len(c.Machines))]
	switch what := r.IntN(12); {
	case !m.Up():
		c.Note("machine %d starts", m.Number)
		m.Start()
	case what < 2:
		c.Note("machine %d is killed", m.Number)
		m.Kill()
	case what == 2:
		c.Note("machine %d is cut off", m.Number)
		c.Net.Isolate(m.IP)
	case what < 5:
		c.Note("machine %d is connected again", m.Number)
		c.Net.Rejoin(m.IP)
	case what == 8:
		d := upTo(r, maxSyncLatency)
		c.Note("fsyncs of machine %d take %v", m.Number, d)
		m.SlowDisk(d)
	case what == 9:
		c.stall(upTo(r, 4*time.Second), m)
	case what == 10:
		stop := slowdowns[r.IntN(len(slowdowns))].start(c, r)
		time.Sleep(upTo(r, 10*time.Second))
		stop()
	case what == 11:
		c.loseQuorum(r)
	case m == o:
	case what == 5:
		c.Note("what machine %d sends to %d doesn't arrive", m.Number, o.Number)
		c.Net.Cut(m.IP, o.IP)
	case what == 6:
		d := time.Duration(r.IntN(200)) * time.Millisecond
		c.Note("from machine %d to %d it takes %v", m.Number, o.Number, d)
		c.Net.Delay(m.IP, o.IP, d)
	case what == 7:
		c.Note("packets from machine %d to %d get lost", m.Number, o.Number)
		c.Net.Lose(m.IP, o.IP, 2)
	}
}

// heal ends all faults.
func (c *Cluster) heal() {
	c.Note("all is well")
	for _, m := range c.Machines {
		for _, o := range c.Machines {
			c.Net.Delay(m.IP, o.IP, 0)
			c.Net.Lose(m.IP, o.IP, 0)
		}
		c.Net.Rejoin(m.IP)
		m.SlowDisk(0)
		if !m.Up() {
			m.Start()
		}
	}
}

// serves waits until every node serves.
func (c *Cluster) serves(t *testing.T) {
	t.Helper()
	deadline := time.After(time.Minute)
	for _, m := range c.Machines {
		select {
		case <-m.Ready():
		case <-deadline:
			t.Fatalf("machine %d doesn't serve", m.Number)
		}
	}
}

// startNumbered starts all machines, whose nodes have the machines' numbers as ids, and waits until all serve.
func (c *Cluster) startNumbered(t *testing.T) {
	t.Helper()
	for _, m := range c.Machines {
		if m.Configs == nil {
			m.Configs = config.Map{}
		}
		m.Configs["node.id"] = fmt.Sprint(m.Number)
		m.Start()
	}
	c.serves(t)
}
