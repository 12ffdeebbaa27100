package sim

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/node"
)

// TestLostMajority: two of three machines are lost, and the third goes on without what they did last. One of them comes
// back after all, with other records at the same offsets. It drops them: they are of leader epochs that no other
// records have.
func TestLostMajority(t *testing.T) {
	for seed := range uint64(3) {
		synctest.Test(t, func(t *testing.T) {
			c := New(t, seed, 3, config.Map{"min.insync.replicas": "1"})
			defer c.Close()
			p := c.promise(t)
			defer p.end()
			p.inSync()
			left, back, lost := c.Machines[0], c.Machines[1], c.Machines[2]
			left.Kill()
			for range 2 + seed { // each restart is a new leader epoch
				for _, m := range []*Machine{back, lost} {
					time.Sleep(15 * time.Second)
					m.Kill()
					time.Sleep(5 * time.Second)
					m.Start()
				}
			}
			time.Sleep(15 * time.Second)
			back.Kill()
			lost.Kill()
			lost.Wipe()
			p.forget(left)

			if _, err := node.Recover(left.disk, "/data/__raft", true); err != nil {
				t.Fatal(err)
			}
			left.Start()
			lost.Start() // another machine in its place
			time.Sleep(2 * time.Minute)
			if err := back.disk.RemoveAll("/data/__raft"); err != nil {
				t.Fatal(err)
			}
			back.Start()
			p.check()
		})
	}
}
