package sim

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/test/chaos"
)

// TestFailover kills the active controller and measures the virtual time until its successor creates a topic. This
// is the protocol's own latency on otherwise idle machines.
func TestFailover(t *testing.T) {
	t.Parallel()
	var took []time.Duration
	synctest.Test(t, func(t *testing.T) {
		c := New(t, 1, 3, config.Map{})
		defer c.Close()
		for _, m := range c.Machines {
			m.Start()
		}
		c.awaitServing(t)
		for n := range 15 {
			time.Sleep(time.Duration(5000+n*17) * time.Millisecond)
			victim := c.Controller()
			if victim == nil {
				t.Fatalf("no active controller:\n%s", c.Log())
			}
			other := c.Machines[victim.Number%len(c.Machines)]
			client := c.Client([]*Machine{other}, kgo.RetryBackoffFn(func(int) time.Duration {
				return 10 * time.Millisecond
			}))
			c.Note("the controller, machine %d, dies", victim.Number)
			victim.Kill()
			began := time.Now()
			for {
				ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
				resp, err := kadm.NewClient(client).CreateTopic(ctx, 1, 1, nil, fmt.Sprint("t", n))
				cancel()
				if err == nil && resp.Err == nil {
					break
				}
				if time.Since(began) > time.Minute {
					t.Fatalf("no topic: %v\n%s", err, c.Log())
				}
				time.Sleep(5 * time.Millisecond)
			}
			took = append(took, time.Since(began))
			c.Note("the next topic after %v", time.Since(began))
			client.Close()
			victim.Start()
			c.awaitServing(t)
		}
		if testing.Verbose() {
			fmt.Println(c.Log())
		}
	})
	slices.Sort(took)
	t.Logf("topic creation after failover took %v (median), %v (max)", took[len(took)/2], took[len(took)-1])
	if slowest := took[len(took)-1]; slowest > 1500*time.Millisecond {
		t.Errorf("slowest topic creation after failover took %v, want at most 1.5s", slowest)
	}
}

// TestFailoverWhenControllerRestartsQuickly restarts a killed controller before its failure is detected. Its port
// accepts connections again, but its partitions must fail over without waiting for it.
func TestFailoverWhenControllerRestartsQuickly(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFencing(t, 1)
		defer f.Close()
		for range 10 {
			f.awaitPreferredLeaders()
			time.Sleep(3 * time.Second)
			m := f.Controller()
			tp := chaos.TP("t", 0)
			for _, p := range f.newestImage(nil).Topic("t").Partitions {
				if int(p.Leader) == m.Number {
					tp.Index = p.ID
				}
			}
			f.Note("machine %d is killed, and back soon", m.Number)
			m.Kill()
			began := time.Now()
			time.Sleep(50 * time.Millisecond)
			m.Start()
			for ; !f.acceptsWrite(tp) && time.Since(began) < time.Minute; time.Sleep(time.Millisecond) {
			}
			if took := time.Since(began); took > 100*time.Millisecond {
				t.Errorf("partition became writable after %v, want at most 100ms\n%s", took, f.Log())
			}
			f.awaitServing(t)
		}
	})
}

// acceptsWrite reports whether the partition's leader, according to the newest image, accepts a record.
func (f *fencing) acceptsWrite(tp chaos.Partition) bool {
	leader := f.newestImage(nil).Topic(tp.Topic).Partitions[tp.Index].Leader
	if leader < 1 {
		return false
	}
	c := f.dial(f.Machines[leader-1])
	if c == nil {
		return false
	}
	defer c.Close()
	_, err := c.Produce(tp, oneRecord(), -1)
	return err == nil
}
