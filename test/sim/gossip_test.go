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
)

// TestReplayedGossip has a stranger send again what nodes said to each other, while two of them left,
// died and came back, and packets that it made up. Nobody is fenced for it, and clients notice nothing.
func TestReplayedGossip(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := New(t, 1, 3, config.Map{})
		defer c.Close()
		var mu sync.Mutex
		var heard [][]byte
		c.Overheard = func(b []byte) {
			mu.Lock()
			defer mu.Unlock()
			heard = append(heard, slices.Clone(b))
		}
		for _, m := range c.Machines {
			m.Start()
		}
		c.serves(t)
		time.Sleep(10 * time.Second)
		c.Machines[1].Stop()
		c.Machines[2].Kill()
		time.Sleep(30 * time.Second)
		c.heal()
		c.serves(t)
		time.Sleep(30 * time.Second)

		before, leads := len(c.Log()), c.Controller()
		l := c.NewLoad()
		stranger, err := c.Net.Host("10.0.0.66").Gossip("10.0.0.66:7946")
		if err != nil {
			t.Fatal(err)
		}
		mu.Lock()
		old := slices.Clone(heard)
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
					if _, err := stranger.WriteTo(b, m.IP+":7946"); err != nil {
						t.Fatal(err)
					}
					sent++
				}
			}
			time.Sleep(time.Second)
		}
		if err := stranger.Shutdown(); err != nil {
			t.Fatal(err)
		}
		l.Finish()
		time.Sleep(10 * time.Second)
		said := c.Log()[before:]
		if strings.Contains(said, "fenced") || c.Controller() != leads {
			t.Errorf("a node was fenced, or lost the lead:\n%s", said)
		}
		if l.failed > 0 {
			t.Errorf("%d requests of clients failed", l.failed)
		}
		warnings := strings.Count(said, " WARN ") + strings.Count(said, " ERROR ")
		t.Logf("%d packets of %d kinds, %d warnings", sent, len(old), warnings)
		if warnings > 30 {
			t.Errorf("the log warns %d times:\n%s", warnings, said[:min(len(said), 4000)])
		}
		l.Check(t)
	})
}
