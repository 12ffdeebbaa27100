package commitlog

import (
	"context"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
)

// In durable mode, every in-sync replica's flush delays the producers. So a disk whose flushes are slow must give up its replicas long
// before it counts as stalled (decision 0030). A flush of many records may take long on a healthy disk, so it only triggers the probe,
// which syncs one block. The checks are counted, so that a pause of the whole process is not mistaken for a slow disk.
const (
	// flushChecksPerStallTimeout makes the checks 250 ms apart by default.
	flushChecksPerStallTimeout = 32
	// slowProbeChecks is the number of checks after which a probe is slow, and quickProbeChecks the number within which it is quick.
	slowProbeChecks  = 4
	quickProbeChecks = 2
	// recoveryProbes is the number of consecutive quick probes after which the flushes are no longer slow.
	recoveryProbes = 8
	// backlogPerCheck is the number of bytes that even a modest disk writes between two checks. A probe waits behind the broker's own
	// writes, so it gets one more check for each such amount of them.
	backlogPerCheck = 4 << 20
	// quickSync is the duration within which a sync shows that the disk has no backlog.
	quickSync = 100 * time.Millisecond
)

// HasSlowFlushes reports whether writes have waited for a disk that takes more than about a second to sync one block. It is false if h
// is nil. It does not block.
func (h *DirHealth) HasSlowFlushes() bool { return h != nil && h.hasSlowFlushes.Load() }

// IsImpaired reports whether the directory has stalled or has slow flushes. The controller then gives its replicas' roles to other
// brokers where it can. It is false if h is nil. It does not block.
func (h *DirHealth) IsImpaired() bool { return h.Stall() != 0 || h.HasSlowFlushes() }

// trackAwaitedFlush runs a flush that clients wait for.
func (h *DirHealth) trackAwaitedFlush(flush func()) {
	defer h.awaitedFlushes.Begin().Add(-1)
	h.flushBegan.Notify()
	flush()
}

// recordSync records the duration of a sync.
func (h *DirHealth) recordSync(took time.Duration) {
	if took < quickSync {
		h.backlog.Store(0)
	}
}

// watchFlushes probes the disk whenever an awaited flush takes longer than a check, until ctx ends.
func (d *logDir) watchFlushes(ctx context.Context) {
	h := d.health
	interval := d.env.opt.StallTimeout / flushChecksPerStallTimeout
	for {
		select {
		case <-ctx.Done():
			return
		case <-h.flushBegan:
		}
		h.awaitedFlushes.Advance()
		for timing.Sleep(ctx, interval) && !h.awaitedFlushes.Advance() {
			d.probeUntilRecovered(ctx, interval)
		}
	}
}

// probeUntilRecovered runs one probe. If that is slow, it reports slow flushes, and continues until the probes are quick again.
func (d *logDir) probeUntilRecovered(ctx context.Context, interval time.Duration) {
	d.timeProbe(interval)
	if !d.health.HasSlowFlushes() {
		return
	}
	for quick := 0; quick < recoveryProbes; {
		if !timing.Sleep(ctx, interval) {
			return
		}
		quick++
		if d.timeProbe(interval) >= quickProbeChecks {
			quick = 0
		}
	}
	d.health.hasSlowFlushes.Store(false)
	d.env.opt.Logger.Info("flushes of log directory are no longer slow", "dir", d.path)
}

// timeProbe runs the probe, and returns the number of checks that it has outlasted. It reports slow flushes without waiting for its end.
func (d *logDir) timeProbe(interval time.Duration) (checks int) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = d.probe(make([]byte, probeBytes)) // runProbe logs the failures.
	}()
	for {
		select {
		case <-done:
			return checks
		case <-time.After(interval):
		}
		checks++
		if !d.health.HasSlowFlushes() && d.isTooSlow(checks, interval) {
			d.health.hasSlowFlushes.Store(true)
			d.env.opt.Logger.Warn("flushes of log directory are slow; leaving the ISR where enough replicas remain", "dir", d.path,
				"limit", slowProbeChecks*interval)
			if d.env.opt.OnSlowFlushes != nil {
				d.env.opt.OnSlowFlushes()
			}
		}
	}
}

// isTooSlow reports whether a probe that has outlasted some checks shows that the disk should give up its replicas' roles. That does not
// help if the followers are slow too, and would then lose the records that were acknowledged with acks=1 and that they still lack.
func (d *logDir) isTooSlow(checks int, interval time.Duration) bool {
	if int64(checks) < slowProbeChecks+d.health.backlog.Load()/backlogPerCheck {
		return false
	}
	hasSlowFollowers := d.env.opt.HasSlowFollowers
	return hasSlowFollowers == nil || !hasSlowFollowers(d.health, quickProbeChecks*interval)
}
