package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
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
	runners map[string]*runner // the running clusters, by job.clusterKey
}

// job is one workload with the settings of its runs.
type job struct {
	w          *workload
	placement  string
	variants   []string
	pairs      int
	extraPairs int // limits the pairs of the variants other than Kafka and Jocko; 0 for no limit
	seconds    time.Duration
	bytes      int64
}

// clusterKey is equal for jobs that can share a variant's brokers.
func (j job) clusterKey(variant string) string {
	if j.w.ownBrokers {
		return variant + " " + j.w.name
	}
	return fmt.Sprint(variant, " ", j.placement, j.w.brokers, j.w.tls, j.w.config)
}

// maxFailures is the number of failed runs after which a variant is left out of a workload's remaining pairs.
const maxFailures = 2

// maxSuspension is how long brokers may wait for the warm-up of other variants without being warmed up again. After
// five minutes, Kafka's first two runs were up to 40% slower than its later ones.
const maxSuspension = 2 * time.Minute

// runJob runs the pairs of one job. A variant that fails does not stop the others; its errors are in the result.
func (h *harness) runJob(ctx context.Context, j job) (*result, error) {
	fmt.Printf("== %s %s (%s)\n", j.w.name, j.w.title, j.placement)
	res := &result{
		Workload: j.w.name, Placement: j.placement, Machine: h.machine, Heap: h.opt.heap, Config: h.opt.config,
		Seconds: j.seconds.Seconds(), Bytes: j.bytes, Short: h.opt.short, WarmUps: map[string][]warmUp{},
	}
	restore, err := place(j.placement)
	if err != nil {
		return res, err
	}
	defer restore()
	var runners []*runner
	for _, name := range j.variants {
		r := h.runnerFor(j, name)
		err := r.open(ctx)
		if err != nil { // retry with the same brokers, whose warm-up is expensive
			res.addError(name, err)
			err = r.open(ctx)
		}
		if err != nil {
			res.addError(name, err)
			r.close()
			continue
		}
		runners = append(runners, r)
	}
	for _, r := range slices.Backward(runners) {
		if time.Since(r.suspended) > maxSuspension {
			if err := r.open(ctx); err != nil {
				res.addError(r.variant, err)
			}
		}
		res.WarmUps[r.variant] = slices.Clone(r.warmUps)
	}
	last, err := probe(h.opt.dir)
	for i := 0; i < j.pairs && err == nil && len(runners) > 0; i++ {
		p := pair{Before: last}
		err = h.runPair(ctx, j, runners, res, &p)
		last = p.After
		if h.opt.strict && p.noisy() {
			fmt.Printf("   pair dropped: the machine's probes differ by %.0f %%\n", 100*p.Before.maxDifference(p.After))
		} else if err == nil && len(p.Runs) > 0 {
			res.Pairs = append(res.Pairs, p)
		}
		runners = slices.DeleteFunc(runners, func(r *runner) bool {
			extra := r.variant != kafka && r.variant != jocko
			return len(res.Errors[r.variant]) >= maxFailures || extra && i+1 == j.extraPairs
		})
		slices.Reverse(runners)
	}
	return res, err
}

// runPair runs each variant once.
func (h *harness) runPair(ctx context.Context, j job, runners []*runner, res *result, p *pair) (err error) {
	if j.w.diskLimit {
		if p.Disk, err = probeDiskLimit(h.opt.dir, j.w.brokers, j.bytes); err != nil {
			return err
		}
		fmt.Printf("   %d %-15s %s\n", len(res.Pairs)+1, "disk limit", p.Disk)
	}
	p.Runs = map[string]values{}
	for _, r := range runners {
		v, err := r.runOnce(ctx)
		if err != nil {
			res.addError(r.variant, err)
			continue
		}
		if p.Disk != nil {
			v[ofDiskLimit] = 100 * v["MB/s"] / p.Disk["MB/s"]
		}
		maps.DeleteFunc(v, func(_ string, x float64) bool { return math.IsNaN(x) || math.IsInf(x, 0) })
		fmt.Printf("   %d %-15s %s\n", len(res.Pairs)+1, r.variant, v)
		p.Runs[r.variant] = v
	}
	p.After, err = probe(h.opt.dir)
	return errors.Join(err, ctx.Err())
}

// runnerFor returns the runner of a variant, which keeps the brokers of an earlier job if they match.
func (h *harness) runnerFor(j job, variant string) *runner {
	key := j.clusterKey(variant)
	if h.runners[key] == nil {
		h.runners[key] = &runner{
			h: h, variant: variant, kind: brokerVariants[variant].kind,
			dir: filepath.Join(h.opt.dir, j.w.name+"-"+j.placement+"-"+variant),
		}
	}
	h.runners[key].job = j
	return h.runners[key]
}

// closeUnused stops the brokers that none of the remaining jobs needs.
func (h *harness) closeUnused(remaining []job) {
	for key, r := range h.runners {
		if !slices.ContainsFunc(remaining, func(j job) bool {
			return slices.Contains(j.variants, r.variant) && j.clusterKey(r.variant) == key
		}) {
			r.close()
			delete(h.runners, key)
		}
	}
}

// String lists the values by name.
func (v values) String() string {
	var parts []string
	for _, k := range slices.Sorted(maps.Keys(v)) {
		parts = append(parts, fmt.Sprintf("%s=%s", k, formatNumber(v[k])))
	}
	return strings.Join(parts, "  ")
}

// runner runs jobs on the brokers of one variant. The brokers are suspended between its calls.
type runner struct {
	job     // the current one
	h       *harness
	variant string
	kind    brokers.Kind
	dir     string
	brokers []*brokers.Broker // nil if the workload starts its own
	warmUps []warmUp          // since the brokers started
	runs    int

	suspended time.Time // when the brokers were last suspended
}

// open starts the brokers, unless they are running or the workload starts its own, and warms them up.
func (r *runner) open(ctx context.Context) error {
	if r.w.ownBrokers {
		return nil
	}
	if r.brokers == nil {
		var err error
		if r.w.brokers > 1 {
			r.brokers, err = r.cluster(ctx, r.dir)
		} else {
			r.brokers = make([]*brokers.Broker, 1)
			r.brokers[0], err = r.start(ctx, r.dir)
		}
		if err != nil {
			r.brokers = nil
		} else {
			err = checkConfig(ctx, r.brokers[0].Addr, brokerVariants[r.variant].config)
		}
		if err != nil {
			r.close()
			return err
		}
	}
	return r.whileResumed(ctx, func() error { return r.warmUp(ctx) })
}

func (r *runner) start(ctx context.Context, dir string) (*brokers.Broker, error) {
	return brokers.Start(ctx, r.kind, r.options(dir))
}

func (r *runner) cluster(ctx context.Context, dir string) ([]*brokers.Broker, error) {
	return brokers.StartCluster(ctx, r.kind, r.w.brokers, r.options(dir))
}

func (r *runner) options(dir string) brokers.Options {
	opt := brokers.Options{Dir: dir, Heap: r.h.opt.heap, TLS: r.w.tls, Config: map[string]string{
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
	switch {
	case r.kind == brokers.Jocko:
		maps.Copy(opt.Config, r.h.opt.config)
	case !r.w.ownBrokers:
		// A suspended broker sends no heartbeats to its controller. Workloads that restart a broker need the
		// default, because the broker waits for its previous session to expire.
		opt.Config["broker.session.timeout.ms"] = "3600000"
	}
	maps.Copy(opt.Config, r.w.config)
	maps.Copy(opt.Config, brokerVariants[r.variant].config)
	opt.TLS = opt.TLS || brokerVariants[r.variant].tls
	if r.placement == pinned {
		opt.CPUs = "0"
	}
	if r.w.configure != nil {
		r.w.configure(r.kind, &opt)
	}
	return opt
}

// runOnce measures the workload once.
func (r *runner) runOnce(ctx context.Context) (v values, err error) {
	if r.brokers == nil {
		defer syscall.Sync()
		return r.measure(ctx, r.w, false)
	}
	if r.w.restartsBroker {
		r.warmUps = nil
	}
	err = r.whileResumed(ctx, func() (err error) {
		v, err = r.measure(ctx, r.w, false)
		return err
	})
	return v, err
}

// whileResumed calls f once the brokers have recovered from their suspension. It then removes f's topics and suspends
// the brokers again, so that their background work does not affect the other variants.
func (r *runner) whileResumed(ctx context.Context, f func() error) (err error) {
	if err := r.signal(syscall.SIGCONT); err != nil {
		return err
	}
	defer func() {
		err = errors.Join(err, r.signal(syscall.SIGSTOP))
		r.suspended = time.Now()
		syscall.Sync()
	}()
	if err := awaitRecovery(ctx, r.brokers); err != nil {
		return fmt.Errorf("recover from suspension: %w", err)
	}
	return errors.Join(f(), removeRunTopics(ctx, r.brokers))
}

func (r *runner) measure(ctx context.Context, w *workload, warming bool) (values, error) {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Minute)
	defer cancel()
	r.runs++
	r.h.topics++
	e := &env{
		kind: r.kind, brokers: r.brokers, start: r.start, cluster: r.cluster, placement: r.placement, warming: warming,
		dir:   filepath.Join(r.dir, fmt.Sprintf("run-%d", r.runs)),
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

func (r *runner) signal(s syscall.Signal) error {
	var errs []error
	for _, b := range r.brokers {
		if b.Running() {
			errs = append(errs, syscall.Kill(b.PID(), s))
		} else {
			errs = append(errs, fmt.Errorf("the broker at %s has exited", b.Addr))
		}
	}
	return errors.Join(errs...)
}

func (r *runner) close() {
	for _, b := range r.brokers {
		b.Kill()
	}
	r.brokers, r.warmUps = nil, nil
	_ = os.RemoveAll(r.dir)
}
