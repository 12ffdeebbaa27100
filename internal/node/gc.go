package node

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
)

const (
	// The heap may grow between collections by twice its scannable size or by minHeadroom bytes, whichever is more.
	// Most of a busy broker's heap is record buffers, which are not scanned and are therefore excluded.
	minHeadroom  = 16 << 20
	minGCPercent = 10
	maxGCPercent = 200

	// The process is idle after idleChecks consecutive intervals with fewer than idleAllocation bytes allocated. That
	// is longer than the tail cache keeps a batch.
	idleCheckInterval = 4 * time.Second
	idleChecks        = 2
	idleAllocation    = 1 << 20

	// minReleaseGrowth is the growth in bytes that is worth a release.
	minReleaseGrowth = 8 << 20
	// releaseBackoffFactor is the pause after a release, as a multiple of its duration.
	releaseBackoffFactor = 200
)

// TuneRuntime tunes the garbage collector for the lifetime of a broker process. It sizes the heap by the cost of a
// collection unless GOGC is set, derives the soft memory limit from the cgroup or machine unless GOMEMLIMIT is set,
// and returns unused memory to the operating system when the process is idle.
func TuneRuntime() {
	setMemoryLimit(memorySize(os.DirFS("/")))
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(maxGCPercent)
		adjustAfterNextGC(maxGCPercent)
	}
	go releaseWhenIdle()
}

// heapStats holds the runtime's memory statistics, in bytes.
type heapStats struct {
	allocated int64 // since the process started
	live      int64 // after the last collection
	scannable int64 // heap and stacks that a collection has to read
	retained  int64 // mapped and not returned to the operating system
}

func readHeapStats() heapStats {
	samples := []metrics.Sample{
		{Name: "/gc/heap/allocs:bytes"},
		{Name: "/gc/heap/live:bytes"},
		{Name: "/gc/scan/total:bytes"},
		{Name: "/memory/classes/total:bytes"},
		{Name: "/memory/classes/heap/released:bytes"},
	}
	metrics.Read(samples)
	value := func(i int) int64 { return int64(samples[i].Value.Uint64()) }
	return heapStats{allocated: value(0), live: value(1), scannable: value(2), retained: value(3) - value(4)}
}

// gcPercent returns the GOGC value for the next cycle.
func (s heapStats) gcPercent() int {
	headroom := max(minHeadroom, s.scannable*maxGCPercent/100)
	return int(min(max(100*headroom/max(s.live, 1), minGCPercent), maxGCPercent))
}

// adjustAfterNextGC updates GOGC, which is currently percent, after every collection.
func adjustAfterNextGC(percent int) {
	runtime.AddCleanup(new([64]byte), func(percent int) {
		// A change stops the world, so small ones are skipped.
		if next := readHeapStats().gcPercent(); next > percent+percent/8 || next < percent-percent/8 {
			percent = next
			debug.SetGCPercent(percent)
		}
		adjustAfterNextGC(percent)
	}, percent)
}

// releaseWhenIdle frees pooled buffers and garbage after a period of activity. The runtime alone would take several
// minutes, because an idle process triggers no collections.
func releaseWhenIdle() {
	var d idleDetector
	for {
		time.Sleep(timing.UntilNextTick(idleCheckInterval))
		if !d.shouldRelease(readHeapStats()) {
			continue
		}
		began := time.Now()
		runtime.GC() // a sync.Pool survives one collection
		debug.FreeOSMemory()
		d.floor = readHeapStats().retained
		time.Sleep(releaseBackoffFactor * time.Since(began))
	}
}

// idleDetector decides when to release memory.
type idleDetector struct {
	allocated int64 // at the previous check
	idle      int   // consecutive idle intervals
	floor     int64 // least memory retained since the last release
}

// shouldRelease records a check and reports whether the process is idle and has grown since the last release.
func (d *idleDetector) shouldRelease(s heapStats) bool {
	d.idle++
	if s.allocated-d.allocated >= max(idleAllocation, s.scannable/16) { // background work grows with the heap
		d.idle = 0
	}
	d.allocated, d.floor = s.allocated, min(d.floor, s.retained)
	return d.idle >= idleChecks && s.retained-d.floor >= max(minReleaseGrowth, d.floor/8)
}
