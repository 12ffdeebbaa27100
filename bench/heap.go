package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/travisjeffery/jocko/interop/brokers"
)

// defaultHeap is that of Kafka's start script.
const defaultHeap = "1g"

// heaps are the sizes that findSmallestHeap bisects. The log cleaner alone allocates 128 MiB.
var heaps = []string{"192m", "256m", "320m", "384m", "512m", "640m", "768m", defaultHeap}

// maxAddedGC is the fraction of the brokers' CPU time that a smaller heap may add in garbage collection.
const maxAddedGC = 0.05

// heapTrial is the cost of a bulk produce on a new Kafka cluster.
type heapTrial struct {
	Heap    string
	CPU, GC float64 // seconds per GB, of the brokers and of their garbage collectors
	Error   string  `json:",omitempty"`
}

// selectHeap returns Kafka's heap for a job, and the trials that determined it, if any.
func (h *harness) selectHeap(ctx context.Context, j job) (string, []heapTrial, error) {
	switch {
	case !j.w.smallHeap || !slices.Contains(j.variants, kafka):
		return h.opt.heap, nil, nil
	case h.opt.smallHeap != "":
		return h.opt.smallHeap, nil, nil
	}
	return findSmallestHeap(func(heap string) (heapTrial, error) {
		r := h.newRunner(kafka, heap)
		r.job = j
		trial, err := r.tryHeap(ctx)
		trial.Heap = heap
		fmt.Printf("   heap %s: CPU s/GB=%s  GC s/GB=%s  error: %v\n", heap, formatNumber(trial.CPU), formatNumber(trial.GC), err)
		return trial, err
	})
}

// findSmallestHeap returns the smallest heap at which Kafka keeps its speed. Comparing throughput would take a full
// warm-up for each size. But a small heap costs speed through garbage collection, whose work per byte can be measured
// at once. The throughput of loadedMemory, after a full warm-up, confirms the choice.
func findSmallestHeap(try func(heap string) (heapTrial, error)) (string, []heapTrial, error) {
	base, err := try(defaultHeap)
	if err != nil {
		return "", nil, err
	}
	trials := []heapTrial{base}
	smallest := sort.Search(len(heaps)-1, func(i int) bool {
		trial, err := try(heaps[i])
		if err != nil {
			trial.Error = firstLine(err)
		}
		trials = append(trials, trial)
		return err == nil && trial.GC-base.GC <= maxAddedGC*base.CPU
	})
	return heaps[smallest], trials, nil
}

func (r *runner) tryHeap(ctx context.Context) (heapTrial, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute) // a broker that is out of memory may not exit
	defer cancel()
	defer r.close()
	if err := r.startShared(ctx); err != nil {
		return heapTrial{}, err
	}
	if _, err := r.measure(ctx, replicatedProduce, true); err != nil { // promotes the objects of the startup
		return heapTrial{}, err
	}
	before := readJVMTimes(r.brokers)
	if _, err := r.measure(ctx, replicatedProduce, false); err != nil {
		return heapTrial{}, err
	}
	after := readJVMTimes(r.brokers)
	if after.gc == 0 {
		return heapTrial{}, errors.New("found no CPU time of garbage collector threads")
	}
	size := float64(r.bytes) / gb
	return heapTrial{CPU: (after.total - before.total).Seconds() / size, GC: (after.gc - before.gc).Seconds() / size}, nil
}

// jvmTimes holds CPU times. The total excludes the JIT compilers, which are idle in a warm JVM.
type jvmTimes struct{ total, gc, jit time.Duration }

// jitPercent names the compilers' part of Kafka's CPU time in a run, which shows whether the warm-up was long enough.
const jitPercent = "JIT % of CPU"

// maxJITPercent is the median jitPercent above which a comparison is unfair to Kafka.
const maxJITPercent = 10

func (t jvmTimes) jitPercentSince(before jvmTimes) float64 {
	jit := t.jit - before.jit
	return 100 * jit.Seconds() / (jit + t.total - before.total).Seconds()
}

func readJVMTimes(all []*brokers.Broker) (t jvmTimes) {
	for _, b := range all {
		threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*", b.PID())) // the pattern is valid
		for _, dir := range threads {
			name := lineValue(filepath.Join(dir, "status"), "Name")
			stat, _ := os.ReadFile(filepath.Join(dir, "schedstat")) // empty if the thread has exited
			var cpu time.Duration
			if _, err := fmt.Sscan(string(stat), &cpu); err != nil {
				continue
			}
			if strings.Contains(name, "Compiler") {
				t.jit += cpu
				continue
			}
			t.total += cpu
			if strings.HasPrefix(name, "GC Thread") || strings.HasPrefix(name, "G1 ") || name == "VM Thread" {
				t.gc += cpu
			}
		}
	}
	return t
}
