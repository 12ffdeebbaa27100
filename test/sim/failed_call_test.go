package sim

import (
	"math"
	"math/rand/v2"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/vfs"
	"github.com/travisjeffery/jocko/test/chaos"
)

// TestClusterFailedCallCampaign fails one call to the disk of one of three brokers, each kind once, while clients write
// (R19 with peers). Whatever the broker makes of it, all that is acknowledged is on all disks when it was started again,
// even if the power went.
func TestClusterFailedCallCampaign(t *testing.T) {
	failed := 0
	for i := range uint64(max(*chaos.CallsFlag, 1)) {
		synctest.Test(t, func(t *testing.T) { failed += failCallsOfOne(t, *chaos.SeedFlag+i) })
		if t.Failed() {
			t.Fatalf("seed %d: the next ones aren't run", *chaos.SeedFlag+i)
		}
	}
	t.Logf("%d calls failed", failed)
}

func failCallsOfOne(t *testing.T, seed uint64) (failed int) {
	r := rand.New(rand.NewPCG(seed, 19))
	c := New(t, seed, 3, config.Map{})
	defer c.Close()
	for _, m := range c.Machines {
		m.MayRefuse = true
	}
	p := c.promise(t)
	defer p.end()
	for _, kind := range chaos.CallKinds {
		p.inSync()
		m := c.Machines[r.IntN(3)]
		f := chaos.FailCall(kind, int(math.Pow(50, r.Float64())), []error{syscall.EIO, syscall.ENOSPC}[r.IntN(2)])
		if r.IntN(2) == 0 { // many calls are made by a start alone
			m.Kill()
			m.disturb(f.Check)
			m.Start()
		} else {
			m.disturb(f.Check)
		}
		time.Sleep(time.Duration(r.IntN(5000)) * time.Millisecond)
		if op := f.What(); op != nil {
			failed++
			c.Note("machine %d: %v failed", m.Number, op)
		}
		m.crash(vfs.Policies()[r.IntN(len(vfs.Policies()))], r.Uint64())
		m.Start()
	}
	p.check()
	return failed
}
