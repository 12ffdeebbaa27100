package sim

import (
	"math"
	"math/rand/v2"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/test/chaos"
	"github.com/travisjeffery/jocko/test/tier"
)

// TestClusterFailedCallCampaign fails one disk call of each kind on one of three brokers while clients write.
// However the broker reacts, every acknowledged record must be on all disks after it restarts, even after power
// loss.
func TestClusterFailedCallCampaign(t *testing.T) {
	tier.Integration(t)
	failed := 0
	for i := range uint64(max(*chaos.CallsFlag, 1)) {
		synctest.Test(t, func(t *testing.T) { failed += failCallsOfOne(t, *chaos.SeedFlag+i) })
		if t.Failed() {
			t.Fatalf("seed %d failed; skipping the remaining seeds", *chaos.SeedFlag+i)
		}
	}
	t.Logf("%d calls failed", failed)
}

// TestStartupSurvivesControllerDiskFailure fails the controller's metadata log when a starting broker registers.
func TestStartupSurvivesControllerDiskFailure(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := New(t, 1, 3, config.Map{})
		defer c.Close()
		for _, m := range c.Machines {
			m.MayFail = true
		}
		c.startNumbered(t)
		time.Sleep(time.Second)
		controller := c.Controller()
		starting := c.Machines[controller.Number%3]
		starting.Stop()
		time.Sleep(time.Second)
		controller.setDiskHook(func(op vfs.Op) error {
			if op.Kind == vfs.OpDatasync && strings.HasSuffix(op.Path, ".wal") {
				return syscall.EIO
			}
			return nil
		})
		starting.Start()
		if err := starting.process.node.AwaitReady(t.Context()); err != nil {
			t.Errorf("%v\n%s", err, c.Log())
		}
	})
}

func failCallsOfOne(t *testing.T, seed uint64) (failed int) {
	r := rand.New(rand.NewPCG(seed, 19))
	c := New(t, seed, 3, config.Map{})
	defer c.Close()
	for _, m := range c.Machines {
		m.MayFail = true
	}
	p := c.startAckTracker(t)
	defer p.end()
	for _, kind := range chaos.CallKinds {
		p.awaitFullISR()
		m := c.Machines[r.IntN(3)]
		f := chaos.FailCall(kind, int(math.Pow(50, r.Float64())), []error{syscall.EIO, syscall.ENOSPC}[r.IntN(2)])
		if r.IntN(2) == 0 { // many calls happen only during startup
			m.Kill()
			m.setDiskHook(f.Check)
			m.Start()
		} else {
			m.setDiskHook(f.Check)
		}
		time.Sleep(time.Duration(r.IntN(5000)) * time.Millisecond)
		if op := f.FailedOp(); op != nil {
			failed++
			c.Note("machine %d: %v failed", m.Number, op)
		}
		m.crash(vfs.Policies()[r.IntN(len(vfs.Policies()))], r.Uint64())
		m.Start()
	}
	p.check()
	return failed
}
