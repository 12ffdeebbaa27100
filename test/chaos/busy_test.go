package chaos

import (
	"fmt"
	"os/exec"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
)

// oversubscribe runs times busy loops per CPU and four processes that sync large files, until the test ends.
func oversubscribe(t *testing.T, times int) {
	work := []string{}
	for range times * runtime.NumCPU() {
		work = append(work, "while :; do :; done")
	}
	for range 4 {
		work = append(work, fmt.Sprintf(
			"while :; do dd if=/dev/zero of=%s/file bs=1M count=100 conv=fsync 2>/dev/null; done", t.TempDir()))
	}
	for _, w := range work {
		cmd := exec.Command("sh", "-c", w)
		Must(t, cmd.Start())
		t.Cleanup(func() {
			_ = cmd.Process.Kill()
			_ = cmd.Wait() // it was killed
		})
	}
}

// TestBusyCluster counts metadata leader changes and broker fencings on a heavily overloaded machine. No broker
// fails, so every one is spurious.
func TestBusyCluster(t *testing.T) {
	if *busyFlag == 0 {
		t.Skip("campaign: -faults.busy=4m")
	}
	c := NewCluster(t, t.TempDir(), 3, config.Map{"cluster.secret": "of this test alone"})
	at := c.createSpreadTopic("t")
	count := func(what string) (n int) {
		for _, p := range c.Brokers {
			n += strings.Count(p.Log.String(), what)
		}
		return n
	}
	const leads, fenced = `msg="metadata leadership changed" leader=true`, `msg="broker fenced"`
	before := count(leads)
	oversubscribe(t, *timesFlag)
	stop := make(chan struct{})
	for i := range at {
		for range 12 {
			go c.flood(i, at[i], stop)
		}
	}
	time.Sleep(*busyFlag)
	close(stop)
	t.Logf("%dx load for %v: %d metadata leader changes, %d brokers fenced", *timesFlag, *busyFlag,
		count(leads)-before, count(fenced))
}

// flood produces to a partition as fast as it can until stop is closed.
func (c *Cluster) flood(at int, tp Partition, stop <-chan struct{}) {
	for {
		client, err := c.Brokers[at].dial()
		for n := int32(0); err == nil; n++ {
			select {
			case <-stop:
				client.Close()
				return
			default:
				_, err = client.Produce(tp, oneRecord(n), -1)
			}
		}
		select {
		case <-stop:
			return
		case <-time.After(10 * time.Millisecond):
		}
	}
}
