package sim

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/test/chaos"
	"github.com/travisjeffery/jocko/test/tier"
)

// slowdown is a fault of all machines that may slow a cluster but must not stop it.
type slowdown struct {
	name string
	disk bool // it slows fsyncs
	// step runs in a loop for each machine, and must sleep.
	step func(ctx context.Context, m *Machine, r *rand.Rand)
}

var slowdowns = []slowdown{
	{"slow disks", true, func(ctx context.Context, m *Machine, _ *rand.Rand) {
		m.SlowDisk(maxSyncLatency)
		<-ctx.Done()
		m.SlowDisk(0)
	}},
	{"erratic disks", true, func(ctx context.Context, m *Machine, r *rand.Rand) {
		m.SlowDisk(upTo(r, maxSyncLatency))
		wait(ctx, upTo(r, 5*time.Second))
		m.SlowDisk(0)
	}},
	{"slow links", false, func(ctx context.Context, m *Machine, r *rand.Rand) {
		m.c.eachOther(m, func(o *Machine) { m.c.Net.Delay(m.IP, o.IP, 100*time.Millisecond+upTo(r, 100*time.Millisecond)) })
		<-ctx.Done()
		m.c.eachOther(m, func(o *Machine) { m.c.Net.Delay(m.IP, o.IP, 0) })
	}},
	{"simultaneous stalls", false, func(ctx context.Context, m *Machine, _ *rand.Rand) {
		m.c.stall(time.Second, m)
		wait(ctx, 500*time.Millisecond)
	}},
	{"independent stalls", false, func(ctx context.Context, m *Machine, r *rand.Rand) {
		if wait(ctx, time.Second+upTo(r, 2*time.Second)) {
			m.c.stall(time.Second, m)
		}
	}},
}

// start begins the slowdown, and returns a function that ends it.
func (s slowdown) start(c *Cluster, r *rand.Rand) (stop func()) {
	c.Note("slowdown starts: %s", s.name)
	ctx, cancel := context.WithCancel(context.Background())
	var loops sync.WaitGroup
	for _, m := range c.Machines {
		own := rand.New(rand.NewPCG(r.Uint64(), 0))
		loops.Go(func() {
			for ctx.Err() == nil {
				s.step(ctx, m, own)
			}
		})
	}
	time.Sleep(time.Millisecond) // until every loop has begun
	return func() {
		cancel()
		loops.Wait()
		c.Note("slowdown ends: %s", s.name)
	}
}

// loseQuorum stalls a majority of the machines for longer than a broker session.
func (c *Cluster) loseQuorum(r *rand.Rand) {
	var majority []*Machine
	for _, i := range r.Perm(len(c.Machines))[:len(c.Machines)/2+1] {
		majority = append(majority, c.Machines[i])
	}
	c.stall(4*time.Second+upTo(r, 8*time.Second), majority...)
}

const progressTopic = "progress"

// createProgressTopic creates the topic for checkProgress, with one partition per machine.
func (c *Cluster) createProgressTopic() {
	c.t.Helper()
	c.retry("CreateTopics", func(conn *chaos.Client) error {
		var resp protocol.CreateTopicsResponse
		err := conn.Call(&protocol.CreateTopicsRequest{TimeoutMs: 30_000, Topics: []protocol.CreateTopicsRequestCreatableTopic{{
			Name: progressTopic, NumPartitions: int32(len(c.Machines)), ReplicationFactor: int16(min(len(c.Machines), 3)),
		}}}, 7, &resp)
		if err != nil {
			return err
		}
		if code := protocol.Error(resp.Topics[0].ErrorCode); code != 0 && !errors.Is(code, protocol.ErrTopicAlreadyExists) {
			return code
		}
		return nil
	})
	c.checkProgress()
}

// checkProgress requires a metadata change, and an acks=all write to each partition of progressTopic.
func (c *Cluster) checkProgress() {
	c.t.Helper()
	value := fmt.Sprint(time.Now().UnixMilli())
	c.retry("config change", func(conn *chaos.Client) error { return conn.SetConfig(progressTopic, "retention.ms", value) })
	for i := range int32(len(c.Machines)) {
		c.retry(fmt.Sprint("write to partition ", i), func(conn *chaos.Client) error {
			_, err := conn.Produce(chaos.TP(progressTopic, i), oneRecord(), -1)
			return err
		})
	}
}

// checkProgressWhileSlow requires progress from a healthy cluster under a random slowdown. Disks are not slowed
// if the campaign's load continues and waits for them: it would then exceed what they can write.
func (c *Cluster) checkProgressWhileSlow(r *rand.Rand, hasDurableLoad bool) {
	c.t.Helper()
	c.createProgressTopic()
	choices := slices.DeleteFunc(slices.Clone(slowdowns), func(s slowdown) bool { return s.disk && hasDurableLoad })
	defer choices[r.IntN(len(choices))].start(c, r)()
	time.Sleep(5 * time.Second)
	c.checkProgress()
}

// TestSlowCluster checks that a cluster makes progress under each slowdown, also if its controller dies before or
// after the nodes have noticed the slowdown, and that no healthy broker is fenced.
func TestSlowCluster(t *testing.T) {
	tier.Integration(t)
	for i, s := range slowdowns {
		t.Run(s.name, func(t *testing.T) {
			for n := range uint64(max(*chaos.ClustersFlag, 2)) {
				runSeed(t, *chaos.SeedFlag+n, func(t *testing.T, seed uint64, trace io.Writer) {
					r := rand.New(rand.NewPCG(seed, uint64(i)))
					c := New(t, seed, 3+2*r.IntN(2), nil)
					defer c.traced(trace)()
					c.checkImages()
					c.startNumbered(t)
					time.Sleep(15 * time.Second)
					c.createProgressTopic()
					defer s.start(c, r)()
					if seed%2 == 0 {
						c.checkProgress()
						time.Sleep(upTo(r, 20*time.Second))
					}
					dead, began := c.Controller(), time.Now()
					c.Note("the controller, machine %d, dies", dead.Number)
					dead.Kill()
					c.checkProgress()
					t.Logf("seed %d, %d nodes: progress %v after the controller died", seed, len(c.Machines), time.Since(began))
					c.checkProgress()
					for line := range strings.Lines(c.Log()) {
						if strings.Contains(line, "broker fenced") && !strings.Contains(line, fmt.Sprintf("broker=%d ", dead.Number)) {
							t.Errorf("a healthy broker was fenced: %s", line)
						}
					}
				})
			}
		})
	}
}

// TestFailoverAfterSlowdown checks that a past slowdown does not delay failover.
func TestFailoverAfterSlowdown(t *testing.T) {
	for _, l := range brokerFaults[:2] {
		t.Run(l.name, func(t *testing.T) {
			runSeed(t, *chaos.SeedFlag, func(t *testing.T, seed uint64, trace io.Writer) {
				f := newFencing(t, seed)
				defer f.traced(trace)()
				f.createProgressTopic()
				func() {
					defer slowdowns[0].start(f.Cluster, f.r)()
					f.checkProgress()
				}()
				time.Sleep(maxSyncLatency)
				f.failBroker(l, true)
			})
		})
	}
}

// TestSlowVoters checks that a candidate with a fast disk waits for voters with slow ones.
func TestSlowVoters(t *testing.T) {
	t.Parallel()
	for seed := range uint64(3) {
		withCluster(t, seed, 3, func(t *testing.T, c *Cluster) {
			c.createProgressTopic()
			dead := c.Controller()
			slow := c.Machines[(dead.Number+int(seed%2))%3]
			slow.SlowDisk(maxSyncLatency)
			dead.Kill()
			c.checkProgress()
		})
	}
}

// TestSlowFollowerKeepsItsSession checks that a broker finds the new controller while its own disk is still
// persisting the new term.
func TestSlowFollowerKeepsItsSession(t *testing.T) {
	t.Parallel()
	withCluster(t, 1, 5, func(t *testing.T, c *Cluster) {
		dead := c.Controller()
		slow := c.Machines[dead.Number%5]
		slow.SlowDisk(maxSyncLatency)
		dead.Kill()
		time.Sleep(30 * time.Second)
		if strings.Contains(c.Log(), fmt.Sprintf("broker fenced broker=%d ", slow.Number)) {
			t.Errorf("the broker with the slow disk was fenced:\n%s", c.Log())
		}
	})
}

// TestSlowDisksKeepTheController checks that slow disks alone cause no election and cost no broker its lease.
func TestSlowDisksKeepTheController(t *testing.T) {
	t.Parallel()
	withCluster(t, 1, 3, func(t *testing.T, c *Cluster) {
		c.createProgressTopic()
		before := len(c.Log())
		defer slowdowns[0].start(c, rand.New(rand.NewPCG(1, 1)))()
		for range 5 {
			c.checkProgress()
		}
		if log := c.Log()[before:]; strings.Contains(log, "metadata leadership changed") || strings.Contains(log, "fenced") {
			t.Errorf("the slowdown disrupted the cluster:\n%s", log)
		}
	})
}

// A node that has missed many metadata changes must catch up at once, even if no further change follows.
func TestPartitionedNodeCatchesUpOnIdleCluster(t *testing.T) {
	t.Parallel()
	withCluster(t, 1, 3, func(t *testing.T, c *Cluster) {
		c.createProgressTopic()
		controller := c.Controller()
		behind := c.Machines[controller.Number%3]
		c.Net.Isolate(behind.IP)
		conn, err := controller.connect()
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		for i := range 300 {
			if err := conn.SetConfig(progressTopic, "retention.ms", fmt.Sprint(1_000_000+i)); err != nil {
				t.Fatal(err)
			}
			time.Sleep(50 * time.Millisecond)
		}
		want := controller.process.node.Image().Index()
		c.Net.Rejoin(behind.IP)
		time.Sleep(7 * time.Second)
		if got := behind.process.node.Image().Index(); got < want {
			t.Errorf("applied index %d after 7 s, want at least %d", got, want)
		}
	})
}
