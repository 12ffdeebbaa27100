package main

import (
	"context"
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/travisjeffery/jocko/interop/brokers"
)

// harness runs workloads and keeps their results.
type harness struct {
	opt     options
	machine machine
	results []*result
	topics  int
}

// job is one workload with the settings of its runs.
type job struct {
	w         *workload
	placement string
	variants  []string
	runs      int // per variant, over all of its blocks
	seconds   time.Duration
	bytes     int64
}

// clusterKey is equal for jobs that can share their brokers.
func (j job) clusterKey() string {
	if j.w.ownBrokers || j.w.smallHeap || j.w.configure != nil {
		return j.w.name + " " + j.placement
	}
	return fmt.Sprint(j.placement, j.variants, j.w.brokers, j.w.tls, j.w.roundTrip, j.w.config)
}

// groupJobs returns the sets of jobs that share their brokers.
func groupJobs(jobs []job) (groups [][]job) {
	for _, j := range jobs {
		i := slices.IndexFunc(groups, func(g []job) bool { return g[0].clusterKey() == j.clusterKey() })
		if i < 0 {
			groups = append(groups, []job{j})
			continue
		}
		at := len(groups[i])
		for at > 0 && groups[i][at-1].w.restartsBroker {
			at--
		}
		groups[i] = slices.Insert(groups[i], at, j)
	}
	return groups
}

// block is the lifetime of one cluster. Blocks never overlap: an idle JVM takes CPU time from the other cluster, and a
// suspended one is slow for minutes afterwards.
type block struct {
	variant   string
	firstHalf bool // a later block makes the other half of the runs
}

// planBlocks puts Jocko before and after the other variants, so that a drift of the machine widens Jocko's range
// instead of shifting the ratio.
func planBlocks(variants []string) (blocks []block) {
	for _, variant := range variants {
		if variant != jocko {
			blocks = append(blocks, block{variant: variant})
		}
	}
	if !slices.Contains(variants, jocko) {
		return blocks
	}
	if len(blocks) > 0 {
		blocks = slices.Insert(blocks, 0, block{variant: jocko, firstHalf: true})
	}
	return append(blocks, block{variant: jocko})
}

// maxFailures is the number of failures after which a variant's remaining runs of a workload are skipped.
const maxFailures = 2

// needsRun reports whether the block has another run of the job to make.
func (b block) needsRun(j job, res *result) bool {
	want := j.runs
	if b.firstHalf {
		want = (want + 1) / 2
	}
	return len(res.Runs[b.variant]) < want && len(res.Errors[b.variant]) < maxFailures
}

// runGroup runs jobs that share their brokers, and returns a result for each. Failed runs are recorded in the results.
func (h *harness) runGroup(ctx context.Context, jobs []job) ([]*result, error) {
	restore, err := place(jobs[0].placement)
	if err != nil {
		return nil, err
	}
	defer restore()
	heap, trials, err := h.selectHeap(ctx, jobs[0])
	if err != nil {
		return nil, err
	}
	results := make([]*result, len(jobs))
	for i, j := range jobs {
		results[i] = &result{
			Workload: j.w.name, Placement: j.placement, Machine: h.machine, Heap: heap, HeapTrials: trials, WarmUp: h.opt.warm.Seconds(),
			Seconds: j.seconds.Seconds(), Bytes: j.bytes, Flags: h.opt.overrides, Runs: map[string][]values{},
		}
	}
	for _, b := range planBlocks(jobs[0].variants) {
		for i, j := range jobs {
			if !j.w.diskLimit || b.variant != jocko {
				continue
			}
			limit, err := probeDiskLimit(h.opt.dir, j.w.brokers, j.bytes)
			if err != nil {
				return results, err
			}
			results[i].DiskLimits = append(results[i].DiskLimits, limit)
		}
		r := h.newRunner(b.variant, heap)
		for i, j := range jobs {
			r.job = j
			r.runJob(ctx, b, results[i])
		}
		r.close()
	}
	return results, nil
}

// runner runs the jobs of one block.
type runner struct {
	job     // the current one
	h       *harness
	variant string
	kind    brokers.Kind
	heap    string
	dir     string
	brokers []*brokers.Broker // nil if the workload starts its own
}

func (h *harness) newRunner(variant, heap string) *runner {
	return &runner{h: h, variant: variant, kind: brokerVariants[variant].kind, heap: heap, dir: filepath.Join(h.opt.dir, variant)}
}

// runJob adds the block's runs of the current job to res.
func (r *runner) runJob(ctx context.Context, b block, res *result) {
	for ctx.Err() == nil && b.needsRun(r.job, res) {
		fmt.Printf("== %s on %s: %s (%s)\n", r.w.name, r.variant, r.w.title, r.placement)
		err := r.open(ctx)
		for err == nil && b.needsRun(r.job, res) {
			err = r.runOnce(ctx, res)
		}
		if err == nil && r.needsWarmJVM() {
			err = r.repeatColdRuns(ctx, res)
		}
		if err != nil {
			res.addError(r.variant, err)
		}
		if slices.ContainsFunc(r.brokers, func(b *brokers.Broker) bool { return !b.Running() }) {
			r.close()
		}
	}
}

// needsWarmJVM reports whether the brokers are Kafka's, and the warm-up was not shortened for a quick run.
func (r *runner) needsWarmJVM() bool { return r.kind == brokers.Kafka && r.h.opt.warm >= defaultWarmUp }

// maxRepeats bounds the runs of one job that repeatColdRuns replaces.
const maxRepeats = 10

// repeatColdRuns replaces the run with the busiest JIT compilers until the median is fair to Kafka. Even a warm JVM
// compiles in bursts, and one burst can dominate a short run.
func (r *runner) repeatColdRuns(ctx context.Context, res *result) error {
	for i := 0; i < maxRepeats && res.spread(r.variant, jitPercent).median > maxJITPercent; i++ {
		runs := res.Runs[r.variant]
		coldest := 0
		for j, run := range runs {
			if run[jitPercent] > runs[coldest][jitPercent] {
				coldest = j
			}
		}
		res.Runs[r.variant] = slices.Delete(runs, coldest, coldest+1)
		if err := r.runOnce(ctx, res); err != nil {
			return err
		}
	}
	return nil
}

// open starts the brokers, unless they are running or the workload starts its own, and warms them up for the job.
func (r *runner) open(ctx context.Context) error {
	if r.w.ownBrokers {
		return nil
	}
	warm := r.h.opt.warm
	if r.kind == brokers.Jocko {
		warm /= 24 // only pools and the heap have to grow
	}
	if r.brokers == nil {
		err := r.startShared(ctx)
		if err == nil {
			err = r.warmNewBrokers(ctx, warm)
		}
		if err != nil {
			r.close()
			return err
		}
	}
	if r.w.noWarmUp {
		return nil
	}
	return r.warmUntilCompiled(ctx, warm/16)
}

// maxWarmUpRounds bounds the warm-up for one job.
const maxWarmUpRounds = 10

// warmUntilCompiled runs the job in rounds of the given length, until one in which the JIT compilers are nearly idle.
// Each new kind of load makes the JVM compile again, for longer on a slower machine.
func (r *runner) warmUntilCompiled(ctx context.Context, round time.Duration) error {
	for range maxWarmUpRounds {
		before := readJVMTimes(r.brokers)
		if err := r.warmUp(ctx, round, r.w); err != nil {
			return err
		}
		if !r.needsWarmJVM() {
			return nil
		}
		percent := readJVMTimes(r.brokers).jitPercentSince(before)
		fmt.Printf("   warm-up  %s=%s\n", jitPercent, formatNumber(percent))
		if percent <= maxJITPercent/2 {
			return nil
		}
	}
	return nil // the page marks the result if the compilers stay busy
}

// startShared starts the block's brokers. The caller must close the runner, even after an error.
func (r *runner) startShared(ctx context.Context) error {
	if r.w.brokers > 1 {
		all, err := r.cluster(ctx, r.dir)
		if err != nil {
			return err
		}
		r.brokers = all
	} else {
		b, err := r.start(ctx, r.dir)
		if err != nil {
			return err
		}
		r.brokers = []*brokers.Broker{b}
	}
	if err := prepareRun(ctx, r.brokers); err != nil {
		return err
	}
	return checkConfig(ctx, r.brokers[0].Addr, brokerVariants[r.variant].config)
}

// warmNewBrokers gives a cluster the same load whichever workloads are selected. It includes small requests, because
// the JVM compiles a method after a number of calls.
func (r *runner) warmNewBrokers(ctx context.Context, length time.Duration) error {
	switch {
	case len(r.brokers) == 1:
		return r.warmUp(ctx, length/3, r.w) // one JVM compiles instead of three
	case r.w.tls:
		return r.warmUp(ctx, length, r.w, replicatedUnbatched)
	}
	return r.warmUp(ctx, length, replicatedProduce, replicatedUnbatched)
}

// warmUp cycles through the workloads for a fixed time. Runs that agree are no reason to stop earlier, because the JVM
// reaches several plateaus before its full speed.
func (r *runner) warmUp(ctx context.Context, length time.Duration, cycle ...*workload) error {
	began := time.Now()
	for i := 0; time.Since(began) < length; i++ {
		if _, err := r.measure(ctx, cycle[i%len(cycle)], true); err != nil {
			return fmt.Errorf("warm up: %w", err)
		}
	}
	return nil
}

func (r *runner) start(ctx context.Context, dir string) (*brokers.Broker, error) {
	return brokers.Start(ctx, r.kind, r.options(dir))
}

func (r *runner) cluster(ctx context.Context, dir string) ([]*brokers.Broker, error) {
	return brokers.StartCluster(ctx, r.kind, r.w.brokers, r.options(dir))
}

func (r *runner) options(dir string) brokers.Options {
	opt := brokers.Options{Dir: dir, Heap: r.heap, TLS: r.w.tls, Config: map[string]string{
		"auto.create.topics.enable":            "false",
		"log.segment.delete.delay.ms":          "1000",
		"log.retention.check.interval.ms":      "30000",
		"group.initial.rebalance.delay.ms":     "0",
		"log.initial.task.delay.ms":            "1000",
		"message.max.bytes":                    "8388608",
		"num.partitions":                       "1",
		"log.cleaner.backoff.ms":               "1000",
		"offsets.topic.num.partitions":         "1",
		"transaction.state.log.num.partitions": "1",
	}}
	if !r.w.ownBrokers {
		opt.Config["log.segment.delete.delay.ms"] = "200" // each run waits for the removal of its topics
	}
	if r.kind == brokers.Jocko {
		maps.Copy(opt.Config, r.h.opt.config)
	}
	maps.Copy(opt.Config, r.w.config)
	maps.Copy(opt.Config, brokerVariants[r.variant].config)
	opt.TLS = opt.TLS || brokerVariants[r.variant].tls
	if r.placement == pinned {
		opt.CPUs = "0"
	}
	if r.w.roundTrip > 0 {
		opt.PerNode = func(node int, o *brokers.Options) { configureDistance(r.kind, node, o) }
	}
	if r.w.configure != nil {
		r.w.configure(r.kind, &opt)
	}
	return opt
}

// runOnce measures the workload and adds the run to res.
func (r *runner) runOnce(ctx context.Context, res *result) error {
	began := time.Now()
	if r.w.ownBrokers {
		syscall.Sync()
	} else if err := prepareRun(ctx, r.brokers); err != nil {
		return err
	}
	before := readJVMTimes(r.brokers)
	v, err := r.measure(ctx, r.w, false)
	if err != nil {
		return err
	}
	_, hasJIT := v[jitPercent]
	if r.kind == brokers.Kafka && !hasJIT && !r.w.ownBrokers && !r.w.restartsBroker {
		v[jitPercent] = readJVMTimes(r.brokers).jitPercentSince(before)
	}
	maps.DeleteFunc(v, func(_ string, x float64) bool { return math.IsNaN(x) || math.IsInf(x, 0) }) // JSON has neither
	res.Runs[r.variant] = append(res.Runs[r.variant], v)
	fmt.Printf("   %d (%s)  %s\n", len(res.Runs[r.variant]), time.Since(began).Round(time.Second), v)
	return nil
}

func (r *runner) measure(ctx context.Context, w *workload, warming bool) (values, error) {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Minute)
	defer cancel()
	r.h.topics++
	e := &env{
		kind: r.kind, brokers: r.brokers, start: r.start, cluster: r.cluster, placement: r.placement, warming: warming,
		dir:   filepath.Join(r.dir, fmt.Sprintf("run-%d", r.h.topics)),
		topic: runTopicPrefix + itoa(r.h.topics),
		short: r.h.opt.short, seconds: r.seconds, bytes: r.bytes,
		steady: r.h.opt.steady, logBytes: r.h.opt.logBytes,
	}
	if r.brokers != nil {
		e.broker = r.brokers[0]
	}
	defer os.RemoveAll(e.dir)
	return w.run(ctx, e)
}

func (r *runner) close() {
	for _, b := range r.brokers {
		b.Kill()
	}
	r.brokers = nil
	_ = os.RemoveAll(r.dir)
	syscall.Sync()
}
