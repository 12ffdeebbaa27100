package commitlog

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/base/vfs"
)

// Stall is the set of operations that have stalled in a log directory. It is 0 if there are none.
type Stall uint32

// The flags of a Stall.
const (
	StalledReads Stall = 1 << iota
	StalledWrites
	StalledSyncs
)

// String lists the stalled operations, separated by commas.
func (s Stall) String() string {
	var names []string
	for i, name := range [...]string{"read", "write", "fsync"} {
		if s&(1<<i) != 0 {
			names = append(names, name)
		}
	}
	return strings.Join(names, ",")
}

// DirHealth tracks whether the I/O of a log directory makes progress. Unlike an offline directory, a
// stalled one recovers without a restart: no operation has failed, so its contents are intact.
type DirHealth struct {
	activity     vfs.Activity
	probing      atomic.Bool // the probe's fsync is in flight
	stall        atomic.Uint32
	hasOtherDirs bool // the broker has other log directories
	// lastDescriptorShortage is when a file last could not be opened because too many were open, or nil.
	lastDescriptorShortage atomic.Pointer[time.Time]

	awaitedFlushes vfs.InFlight
	flushBegan     timing.Signal // signals that an awaited flush has begun
	hasSlowFlushes atomic.Bool
	backlog        atomic.Int64 // bytes written to segments since the last quick sync, which the disk may still be working off
	commitWaits    [waitingRoles]commitWaitHistory
}

// LackedDescriptors reports whether an operation has failed for lack of file descriptors within the given time. It does
// not block.
func (h *DirHealth) LackedDescriptors(within time.Duration) bool {
	last := h.lastDescriptorShortage.Load()
	return last != nil && time.Since(*last) < within
}

// recordDescriptorShortage notes the time if err is a lack of file descriptors.
func (h *DirHealth) recordDescriptorShortage(err error) {
	if vfs.IsTooManyFiles(err) {
		h.lastDescriptorShortage.Store(new(time.Now()))
	}
}

// Health returns the health of the directory that holds l, or nil if l is nil. It does not block.
func (l *Log) Health() *DirHealth {
	if l == nil {
		return nil
	}
	return l.logDir().health
}

// Stall returns the operations that have stalled, or 0 if h is nil. It does not block.
func (h *DirHealth) Stall() Stall {
	if h == nil {
		return 0
	}
	return Stall(h.stall.Load())
}

const (
	// probeFile is overwritten and synced periodically. Its contents have no meaning.
	probeFile  = "jocko-disk-probe"
	probeBytes = 4096
	// recoveryChecks is the number of checks with progress that end a stall. The first two prove
	// that every operation that was in flight has returned.
	recoveryChecks = 3
)

// stallCheckInterval returns how often progress is checked for the given stall timeout.
func stallCheckInterval(timeout time.Duration) time.Duration { return min(timeout/8, time.Second) }

// stallDetector decides whether one kind of operation has stalled. It counts checks rather than
// elapsed time, so that a pause of the whole process is not mistaken for a stall.
type stallDetector struct {
	waited     int // consecutive checks without progress
	recovering int // checks with progress that are still needed
}

// update records a check and reports whether the operations count as stalled.
func (s *stallDetector) update(progress bool, limit int) bool {
	if progress {
		s.waited = 0
		s.recovering = max(s.recovering-1, 0)
	} else if s.waited++; s.waited >= limit {
		s.recovering = recoveryChecks
	}
	return s.recovering > 0
}

// watchStalls updates the directory's health until ctx ends. It performs no I/O.
//
// An fsync of a segment may take arbitrarily long on a working disk. Fsyncs therefore count as
// stalled only if the probe, which syncs a single block, is pending and no other fsync completes.
func (d *logDir) watchStalls(ctx context.Context) {
	h := d.health
	timeout := d.env.opt.StallTimeout
	interval := stallCheckInterval(timeout)
	limit := int(timeout / interval)
	var detectors [3]stallDetector
	var syncs int64
	var began time.Time
	every(ctx, interval, func(context.Context) {
		before := syncs
		syncs = h.activity.Syncs.Load()
		var stall Stall
		for i, progress := range [...]bool{
			h.activity.Reads.Advance(), h.activity.Writes.Advance(), syncs != before || !h.probing.Load(),
		} {
			if detectors[i].update(progress, limit) {
				stall |= 1 << i
			}
		}
		previous := Stall(h.stall.Swap(uint32(stall)))
		switch {
		case previous == 0 && stall != 0:
			began = time.Now()
			d.env.counters.Stalls.Add(1)
			d.env.opt.Logger.Warn("log directory stalled; I/O is not completing", "dir", d.path,
				"operations", stall.String(), "timeout", timeout)
		case previous != 0 && stall == 0:
			d.env.opt.Logger.Info("log directory recovered from stall", "dir", d.path,
				"duration", time.Since(began).Round(time.Millisecond))
		}
		if stall&^previous != 0 && d.env.opt.OnStall != nil {
			d.env.opt.OnStall()
		}
	})
}

// runProbe writes to the directory periodically until ctx ends, so that a stall is detected while
// the logs are idle. A failed probe is only logged, because the file holds no data.
func (d *logDir) runProbe(ctx context.Context) {
	block := make([]byte, probeBytes)
	failing := false
	every(ctx, 2*stallCheckInterval(d.env.opt.StallTimeout), func(context.Context) {
		if d.Err() != nil {
			return
		}
		err := d.probe(block)
		d.health.recordDescriptorShortage(err)
		if err != nil && !failing && !vfs.IsNoSpace(err) { // a full disk is logged elsewhere
			d.env.opt.Logger.Warn("log directory probe failed", "dir", d.path, "error", err)
		}
		failing = err != nil
	})
}

// probe overwrites a block in place. That needs no journal commit, so it does not wait for the
// dirty pages of other files.
func (d *logDir) probe(block []byte) error {
	f, err := d.env.failFastFS.OpenWrite(filepath.Join(d.path, probeFile))
	if err != nil {
		return err
	}
	if _, err = f.WriteAt(block, 0); err == nil {
		d.health.probing.Store(true)
		began := time.Now()
		err = f.Datasync()
		d.health.recordSync(time.Since(began))
		d.health.probing.Store(false)
	}
	return errors.Join(err, f.Close())
}
