package chaos

import (
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/test/tier"
)

func oneRecord(id int32) []byte {
	b := record.NewBuilder(record.None, 0)
	b.Append(1_700_000_000_000, nil, RecordID{0, id}.Value(100))
	return clone(b.Build())
}

// createSpreadTopic creates a topic with one partition per broker and returns the partition that each broker leads.
func (c *Cluster) createSpreadTopic(name string) []Partition {
	c.t.Helper()
	client, err := c.Brokers[0].dial()
	Must(c.t, err)
	defer client.Close()
	Must(c.t, client.CreateTopic(name, int32(len(c.Brokers)), nil))
	at := make([]Partition, len(c.Brokers))
	for i, p := range c.Brokers {
		own, err := p.dial()
		Must(c.t, err)
		began := time.Now()
		for n := 0; at[i].Topic == ""; n++ { // the broker may not have the topic's metadata yet
			tp := TP(name, int32(n%len(c.Brokers)))
			if _, err := own.Produce(tp, oneRecord(0), 1); err == nil {
				at[i] = tp
			} else if time.Since(began) > 10*time.Second {
				c.t.Fatalf("broker %d is not the leader of any partition: %v", i+1, err)
			}
		}
		own.Close()
	}
	return at
}

// measureMaxGap produces to a partition until stop is closed, then sends the longest time without an
// acknowledgement.
func (c *Cluster) measureMaxGap(at int, tp Partition, stop <-chan struct{}) <-chan time.Duration {
	longest := make(chan time.Duration, 1)
	go func() {
		var maxGap time.Duration
		var client *Client
		last := time.Now()
		for n := int32(1); ; n++ {
			select {
			case <-stop:
				client.Close()
				longest <- max(maxGap, time.Since(last))
				return
			default:
			}
			var err error
			if client == nil {
				if client, err = c.Brokers[at].dial(); err != nil {
					continue
				}
			}
			if _, err = client.Produce(tp, oneRecord(n), -1); err != nil {
				client.Close()
				client = nil
				continue
			}
			maxGap, last = max(maxGap, time.Since(last)), time.Now()
			time.Sleep(2 * time.Millisecond)
		}
	}()
	return longest
}

// TestFailover repeatedly kills the active controller. The new controller must create a topic promptly, and
// producers on other brokers must be unaffected.
func TestFailover(t *testing.T) {
	tier.Integration(t)
	kills := max(*failoversFlag, 3)
	c := NewCluster(t, t.TempDir(), 3, config.Map{})
	at := c.createSpreadTopic("t")
	var took, gaps []time.Duration
	for n := range kills {
		victim := c.Controller()
		other := (victim + 1) % len(c.Brokers)
		stop := make(chan struct{})
		gap := c.measureMaxGap(other, at[other], stop)
		time.Sleep(50 * time.Millisecond)
		c.Brokers[victim].Kill()
		took = append(took, c.timeCreateTopic(other, fmt.Sprint("after-", n)))
		c.Await(other, victim, false)
		close(stop)
		gaps = append(gaps, <-gap)
		c.Brokers[victim].Start()
		for i := range c.Brokers {
			c.Await(i, victim, true)
		}
	}
	slices.Sort(took)
	slices.Sort(gaps)
	t.Logf("%d kills of the active controller: the next topic after %v (median), %v (p99), %v (longest); "+
		"producers of another broker waited %v (median), %v (longest)", kills, percentile(took, 50),
		percentile(took, 99), percentile(took, 100), percentile(gaps, 50), percentile(gaps, 100))
	if slowest := percentile(took, 100); slowest > 10*time.Second {
		t.Errorf("slowest topic creation after failover took %v, want at most 10s", slowest)
	}
}

// timeCreateTopic retries CreateTopics until it succeeds and returns the elapsed time.
func (c *Cluster) timeCreateTopic(at int, name string) time.Duration {
	c.t.Helper()
	began := time.Now()
	var err error
	for time.Since(began) < 30*time.Second {
		var client *Client
		if client, err = c.Brokers[at].dial(); err == nil {
			err = client.CreateTopic(name, 1, nil)
			client.Close()
		}
		if err == nil {
			return time.Since(began)
		}
		time.Sleep(5 * time.Millisecond)
	}
	c.t.Fatalf("could not create a topic within 30s: %v\n%s", err, Tail(c.Brokers[at].Log.String()))
	return 0
}

// TestPause suspends brokers for longer than their session. On resuming, a broker that was replaced as leader must
// reject requests that need a current leader. The topic is replicated because a sole replica keeps serving (decision
// 0027). The long form pauses for 2 to 60 seconds and runs several clusters in parallel, since a paused process uses
// no CPU.
func TestPause(t *testing.T) {
	tier.Integration(t)
	clusters, pauses := 1, 2
	if *FencingsFlag > 0 {
		clusters, pauses = 16, (*FencingsFlag+15)/16
	}
	var mu sync.Mutex
	var took []time.Duration
	t.Run("clusters", func(t *testing.T) {
		for i := range clusters {
			t.Run(fmt.Sprint(i), func(t *testing.T) {
				t.Parallel()
				r := rand.New(rand.NewPCG(*SeedFlag, uint64(i)))
				c := &largeCluster{NewCluster(t, t.TempDir(), 3, config.Map{"default.replication.factor": "3"})}
				at := c.createSpreadTopic("t")
				for n := range pauses {
					c.electPreferredLeaders()
					duration := time.Duration(0)
					if *FencingsFlag > 0 { // log-uniform between 2 and 60 seconds
						duration = time.Duration(2 * math.Pow(30, r.Float64()) * float64(time.Second))
					}
					fenced := c.pause(n%len(c.Brokers), at, duration)
					if fenced > 0 {
						mu.Lock()
						took = append(took, fenced)
						mu.Unlock()
					}
				}
			})
		}
	})
	slices.Sort(took)
	t.Logf("%d pauses, %d led to fencing after %v (median), %v (p99), %v (max)", clusters*pauses, len(took),
		percentile(took, 50), percentile(took, 99), percentile(took, 100))
}

// pause suspends a broker for duration, or until it is fenced if duration is 0. It returns the time until fencing,
// or 0 if the broker was not fenced.
func (c *Cluster) pause(paused int, at []Partition, duration time.Duration) (fenced time.Duration) {
	c.t.Helper()
	p, other := c.Brokers[paused], c.Brokers[(paused+1)%len(c.Brokers)]
	writer, err := p.dial()
	Must(c.t, err)
	defer writer.Close()
	reader, err := p.dial()
	Must(c.t, err)
	defer reader.Close()
	for began := time.Now(); ; time.Sleep(10 * time.Millisecond) { // the broker must be the leader before the pause
		if _, err := writer.Produce(at[paused], oneRecord(0), -1); err == nil {
			break
		} else if time.Since(began) > 10*time.Second {
			c.t.Fatalf("broker %d does not lead %v: %v", paused+1, at[paused], err)
		}
	}
	Must(c.t, pauseProcess(p.cmd.Process))
	for began := time.Now(); time.Since(began) < duration || duration+fenced == 0; time.Sleep(5 * time.Millisecond) {
		if ids := other.alive(); fenced == 0 && ids != nil && !ids[int32(paused+1)] {
			fenced = time.Since(began)
		}
	}
	wrote, read := make(chan error, 1), make(chan error, 1)
	go func() {
		_, err := writer.Produce(at[paused], oneRecord(1), 1)
		wrote <- err
	}()
	go func() {
		_, err := reader.Offset(at[paused], -1)
		read <- err
	}()
	time.Sleep(100 * time.Millisecond) // until both have been sent
	Must(c.t, resumeProcess(p.cmd.Process))
	if err := <-wrote; fenced > 0 && err == nil {
		c.t.Errorf("after %v broker %d acknowledged a record that was sent after it was fenced", duration, paused+1)
	}
	if err := <-read; fenced > 0 && err == nil {
		c.t.Errorf("after %v broker %d reported a latest offset after it was fenced", duration, paused+1)
	}
	c.Await((paused+1)%len(c.Brokers), paused, true)
	return fenced
}

// TestClusterRestarts covers a rolling restart, killing all brokers at once, and the loss of a disk.
func TestClusterRestarts(t *testing.T) {
	tier.Integration(t)
	c := NewCluster(t, t.TempDir(), 3, config.Map{})
	at := c.createSpreadTopic("t")
	check := func(when string, except int) {
		t.Helper()
		for i, p := range c.Brokers {
			for j := range c.Brokers {
				c.Await(i, j, true)
			}
			client, err := p.dial()
			Must(t, err)
			if v, err := client.ReadPartition(at[i]); i != except && (err != nil || len(v.Records) != 1) {
				t.Errorf("%s: broker %d returned %d records, %v, want 1", when, i+1, len(v.Records), err)
			}
			client.Close()
		}
		c.timeCreateTopic(0, fmt.Sprint("after ", when)[:5]+fmt.Sprint(time.Now().UnixNano()))
	}
	for _, p := range c.Brokers {
		p.Stop()
		p.Start()
	}
	check("after a rolling restart", -1)
	for _, p := range c.Brokers {
		p.Kill()
	}
	c.StartAll()
	check("after all were killed", -1)
	lost := c.Controller()
	c.Brokers[lost].Kill()
	Must(t, os.RemoveAll(c.Dirs[lost]))
	t.Logf("broker with a wiped disk started in %v", c.Brokers[lost].Start())
	check("after a disk was lost", lost)
}

// TestIdleCluster measures the CPU and memory use of three idle brokers.
func TestIdleCluster(t *testing.T) {
	if *idleFlag == 0 {
		t.Skip("campaign: -faults.idle=1m")
	}
	c := NewCluster(t, t.TempDir(), 3, config.Map{"cluster.secret": "of this test alone"})
	c.createSpreadTopic("t")
	time.Sleep(20 * time.Second) // let startup work finish
	before := make([]time.Duration, len(c.Brokers))
	for i, p := range c.Brokers {
		before[i] = p.CPUTime()
	}
	time.Sleep(*idleFlag)
	leads := c.Controller()
	for i, p := range c.Brokers {
		share := float64(p.CPUTime()-before[i]) / float64(*idleFlag)
		t.Logf("broker %d, controller %v: %.2f %% of a core, %d MiB", i+1, i == leads, 100*share,
			p.Memory()>>20)
	}
}
