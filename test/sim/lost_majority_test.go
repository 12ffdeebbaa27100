package sim

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/node"
	"github.com/travisjeffery/jocko/test/tier"
)

// TestLostMajority loses two of three machines and recovers the third without their latest writes. One of the two
// then returns with different records at the same offsets. It must truncate them, because their leader epochs are
// never reused.
func TestLostMajority(t *testing.T) {
	tier.Integration(t)
	for seed := range uint64(3) {
		synctest.Test(t, func(t *testing.T) {
			c := New(t, seed, 3, config.Map{"min.insync.replicas": "1"})
			defer c.Close()
			p := c.startAckTracker(t)
			defer p.end()
			p.awaitFullISR()
			survivor, returning, lost := c.Machines[0], c.Machines[1], c.Machines[2]
			survivor.Kill()
			for range 2 + seed { // each restart is a new leader epoch
				for _, m := range []*Machine{returning, lost} {
					time.Sleep(15 * time.Second)
					m.Kill()
					time.Sleep(5 * time.Second)
					m.Start()
				}
			}
			time.Sleep(15 * time.Second)
			returning.Kill()
			lost.Kill()
			lost.Wipe()
			p.forget(survivor)

			if _, err := node.Recover(survivor.disk, "/data/__raft", true); err != nil {
				t.Fatal(err)
			}
			survivor.Start()
			lost.Start() // another machine in its place
			time.Sleep(2 * time.Minute)
			if err := returning.disk.RemoveAll("/data/__raft"); err != nil {
				t.Fatal(err)
			}
			returning.Start()
			p.check()
		})
	}
}
