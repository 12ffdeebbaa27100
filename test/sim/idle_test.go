package sim

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/travisjeffery/jocko/internal/config"
)

// TestIdleClusterWakesRarely limits wakeups, the main cost of an idle node. The metadata leader sends more than
// three heartbeats per second, and other traffic should coincide with them where possible.
func TestIdleClusterWakesRarely(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := New(t, 1, 3, config.Map{})
		defer c.Close()
		for _, m := range c.Machines {
			m.Start()
		}
		c.awaitServing(t)
		client := c.Client(c.Machines)
		if _, err := kadm.NewClient(client).CreateTopic(t.Context(), 6, 3, nil, "idle"); err != nil {
			t.Fatal(err)
		}
		client.Close()
		time.Sleep(20 * time.Second)
		before := make([]int, len(c.Machines))
		for i, m := range c.Machines {
			before[i] = c.Net.Wakeups(m.IP)
		}
		time.Sleep(time.Minute)
		for i, m := range c.Machines {
			n := c.Net.Wakeups(m.IP) - before[i]
			if n > 370 {
				t.Errorf("machine %d had %d network wakeups in a minute", m.Number, n)
			}
		}
	})
}
