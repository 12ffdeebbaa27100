package sim

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/travisjeffery/jocko/internal/config"
)

// TestAnIdleClusterIsQuiet: an idle node spends its time on waking up. The metadata leader's heartbeats
// are more than three a second, and the rest is to come along with them as far as it can.
func TestAnIdleClusterIsQuiet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := New(t, 1, 3, config.Map{})
		defer c.Close()
		for _, m := range c.Machines {
			m.Start()
		}
		c.serves(t)
		client := c.Client(c.Machines)
		if _, err := kadm.NewClient(client).CreateTopic(t.Context(), 6, 3, nil, "idle"); err != nil {
			t.Fatal(err)
		}
		client.Close()
		time.Sleep(20 * time.Second)
		before := make([]int, len(c.Machines))
		for i, m := range c.Machines {
			before[i] = c.Net.Moments(m.IP)
		}
		time.Sleep(time.Minute)
		for i, m := range c.Machines {
			n := c.Net.Moments(m.IP) - before[i]
			if n > 370 {
				t.Errorf("machine %d had something to do with the network %d times in a minute", m.Number, n)
			}
		}
	})
}
