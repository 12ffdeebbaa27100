package sim

import (
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/test/tier"
)

// setLatency delays all messages between machines by d, so that the steps of a protocol can be told apart.
func (c *Cluster) setLatency(d time.Duration) {
	for _, m := range c.Machines {
		c.eachOther(m, func(o *Machine) { c.Net.Delay(m.IP, o.IP, d) })
	}
}

// awaitFullISR waits until all replicas of progressTopic are in sync.
func (c *Cluster) awaitFullISR() {
	c.t.Helper()
	for range 600 {
		time.Sleep(100 * time.Millisecond)
		full := true
		for _, p := range c.Machines[0].process.node.Image().Topic(progressTopic).Partitions {
			full = full && len(p.ISR) == len(p.Replicas)
		}
		if full {
			return
		}
	}
	c.t.Fatalf("replicas are out of sync:\n%s", c.Log())
}

func TestRollingRestartOfTwoNodes(t *testing.T) {
	t.Parallel()
	withCluster(t, 1, 2, func(t *testing.T, c *Cluster) {
		c.setLatency(time.Millisecond)
		c.createProgressTopic()
		for _, i := range []int{0, 1, 1, 0, 0, 1} {
			c.Machines[i].Stop()
			c.checkProgress()
			c.Machines[i].Start()
			c.awaitServing(t)
			c.awaitFullISR()
		}
	})
}

func TestVoteTransferToSlowDisk(t *testing.T) {
	t.Parallel()
	withCluster(t, 1, 2, func(t *testing.T, c *Cluster) {
		c.setLatency(time.Millisecond)
		c.createProgressTopic()
		voter := c.Controller()
		successor := c.Machines[voter.Number%2]
		successor.SlowDisk(4 * time.Second) // longer than Raft waits for the target of a transfer
		voter.Stop()
		successor.SlowDisk(0)
		c.checkProgress()
	})
}

// TestInterruptedVoteTransfer kills either node at each step of the transfer. Once both are back, the cluster
// must work, and must survive the next clean shutdown of its voter.
func TestInterruptedVoteTransfer(t *testing.T) {
	tier.Integration(t)
	withCluster(t, 1, 2, func(t *testing.T, c *Cluster) {
		c.setLatency(5 * time.Millisecond)
		c.createProgressTopic()
		for n := range 40 {
			voter := c.Controller()
			other := c.Machines[voter.Number%2]
			stopping := voter.process
			stopping.stopping.Store(true)
			stopping.node.Cancel()
			time.Sleep(time.Duration(n/2) * 8 * time.Millisecond)
			if n%2 == 0 {
				voter.Kill()
			} else {
				other.Kill()
				voter.Stop()
				other.Start()
			}
			<-stopping.node.Done()
			voter.Start()
			c.awaitServing(t)
			c.awaitFullISR()
			c.checkProgress()
		}
		c.Controller().Stop()
		c.checkProgress()
	})
}

// TestLastNodeKeepsItsVote checks that the vote does not go to a node that is down.
func TestLastNodeKeepsItsVote(t *testing.T) {
	t.Parallel()
	withCluster(t, 1, 2, func(t *testing.T, c *Cluster) {
		c.createProgressTopic()
		voter := c.Controller()
		c.Machines[voter.Number%2].Stop()
		voter.Stop()
		voter.Start()
		c.checkProgress()
	})
}

func TestStoppedControllerIsFenced(t *testing.T) {
	t.Parallel()
	for _, nodes := range []int{2, 3} {
		withCluster(t, 1, nodes, func(t *testing.T, c *Cluster) {
			c.setLatency(time.Millisecond)
			for range 3 {
				m := c.Controller()
				m.Stop()
				time.Sleep(time.Millisecond) // the commit index is on its way to the followers
				for _, o := range c.running() {
					if !o.process.node.Image().Broker(metadata.BrokerID(m.Number)).Fenced {
						t.Fatalf("machine %d does not see broker %d as fenced:\n%s", o.Number, m.Number, c.Log())
					}
				}
				m.Start()
				c.awaitServing(t)
				time.Sleep(3 * time.Second)
			}
		})
	}
}
