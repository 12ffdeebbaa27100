package sim

import (
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/test/tier"
)

// TestReplayedGossip has an outsider replay gossip captured while two nodes left, died and returned, along with
// corrupted packets. No broker may be fenced and clients must be unaffected.
func TestReplayedGossip(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		c := New(t, 1, 3, config.Map{})
		defer c.Close()
		var mu sync.Mutex
		var captured [][]byte
		c.OnGossip = func(b []byte) {
			mu.Lock()
			defer mu.Unlock()
			captured = append(captured, slices.Clone(b))
		}
		for _, m := range c.Machines {
			m.Start()
		}
		c.awaitServing(t)
		time.Sleep(10 * time.Second)
		c.Machines[1].Stop()
		c.Machines[2].Kill()
		time.Sleep(30 * time.Second)
		c.heal()
		c.awaitServing(t)
		time.Sleep(30 * time.Second)

		before, controller := len(c.Log()), c.Controller()
		l := c.NewLoad()
		attacker, err := c.Net.Host("10.0.0.66").Gossip("10.0.0.66:7946")
		if err != nil {
			t.Fatal(err)
		}
		mu.Lock()
		old := slices.Clone(captured)
		mu.Unlock()
		r := rand.New(rand.NewPCG(1, 2))
		sent := 0
		for range 60 {
			for range 200 {
				b := slices.Clone(old[r.IntN(len(old))])
				if r.IntN(4) == 0 {
					b[r.IntN(len(b))] ^= byte(1 + r.IntN(255))
				}
				for _, m := range c.Machines {
					if _, err := attacker.WriteTo(b, m.IP+":7946"); err != nil {
						t.Fatal(err)
					}
					sent++
				}
			}
			time.Sleep(time.Second)
		}
		if err := attacker.Shutdown(); err != nil {
			t.Fatal(err)
		}
		l.Finish()
		time.Sleep(10 * time.Second)
		output := c.Log()[before:]
		if strings.Contains(output, "fenced") || c.Controller() != controller {
			t.Errorf("a node was fenced or the controller changed:\n%s", output)
		}
		if l.failed > 0 {
			t.Errorf("%d client requests failed", l.failed)
		}
		warnings := strings.Count(output, " WARN ") + strings.Count(output, " ERROR ")
		t.Logf("%d packets of %d kinds, %d warnings", sent, len(old), warnings)
		if warnings > 30 {
			t.Errorf("got %d warnings in the log, want at most 30:\n%s", warnings, output[:min(len(output), 4000)])
		}
		l.Check(t)
	})
}
