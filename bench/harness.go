package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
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
	results []result
	topics  int
}

// result is one workload in one placement.
type result struct {
	w         *workload
	placement string
	pairs     []pair
}

// pair is one run of each broker, with the machine probes taken before and after.
type pair struct {
	jocko, kafka  values
	before, after probes
}

func (p pair) noisy() bool { return p.before.maxDifference(p.after) > 0.15 }

// runWorkload runs the configured number of pairs of one workload in one placement.
func (h *harness) runWorkload(ctx context.Context, w *workload, placement string) error {
	fmt.Printf("== %s %s (%s)\n", w.name, w.title, placement)
	restore, err := place(placement)
	if err != nil {
		return err
	}
	defer restore()
	runners := map[brokers.Kind]*runner{}
	defer func() {
		for _, r := range runners {
			r.close()
		}
	}()
	for _, kind := range h.opt.kinds {
		r := &runner{h: h, w: w, kind: kind, placement: placement, dir: filepath.Join(h.opt.dir,
			w.name+"-"+string(kind))}
		runners[kind] = r
		if err := r.open(ctx); err != nil {
			return err
		}
	}
	res := result{w: w, placement: placement}
	for i := range h.opt.pairs {
		p, err := h.runPair(ctx, runners, i)
		if err != nil {
			return errors.Join(err, h.addResult(res))
		}
		if h.opt.strict && p.noisy() {
			fmt.Printf("   pair %d dropped: the machine's probes differ by %.0f %%\n", i+1,
				100*p.before.maxDifference(p.after))
			continue
		}
		res.pairs = append(res.pairs, p)
	}
	return h.addResult(res)
}

func (h *harness) addResult(res result) error {
	if len(res.pairs) > 0 {
		h.results = append(h.results, res)
	}
	return nil
}

// runPair runs each broker once, alternating which goes first.
func (h *harness) runPair(ctx context.Context, runners map[brokers.Kind]*runner, i int) (pair, error) {
	var p pair
	var err error
	if p.before, err = probe(h.opt.dir); err != nil {
		return p, err
	}
	order := slices.Clone(h.opt.kinds)
	if i%2 == 1 {
		slices.Reverse(order)
	}
	for _, kind := range order {
		v, err := runners[kind].runOnce(ctx, false)
		if err != nil {
			return p, fmt.Errorf("%s: %w", kind, err)
		}
		fmt.Printf("   %d %-5s %s\n", i+1, kind, v)
		if kind == brokers.Jocko {
			p.jocko = v
		} else {
			p.kafka = v
		}
	}
	p.after, err = probe(h.opt.dir)
	return p, err
}

// String lists the values by name.
func (v values) String() string {
	var parts []string
	for _, k := range slices.Sorted(maps.Keys(v)) {
		parts = append(parts, fmt.Sprintf("%s=%s", k, formatNumber(v[k])))
	}
	return strings.Join(parts, "  ")
}

// runner runs one workload on one broker.
type runner struct {
	h         *harness
	w         *workload
	kind      brokers.Kind
	placement string
	dir       string
	brokers   []*brokers.Broker // nil if the workload starts its own
	runs      int
}

// open starts the broker, unless the workload starts its own, and warms it up.
func (r *runner) open(ctx context.Context) error {
	if r.w.ownBrokers {
		return nil
	}
	var err error
	if r.w.brokers > 1 {
		r.brokers, err = r.cluster(ctx, r.dir)
	} else {
		r.brokers = make([]*brokers.Broker, 1)
		r.brokers[0], err = r.start(ctx, r.dir)
	}
	if err != nil {
		r.brokers = nil
		return err
	}
	if err := awaitReady(ctx, r.brokers); err != nil {
		return err
	}
	return r.warmUp(ctx)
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
	switch {
	case r.kind == brokers.Jocko:
		maps.Copy(opt.Config, r.h.opt.config)
	case !r.w.ownBrokers:
		// A suspended broker sends no heartbeats to its controller. Workloads that restart a broker need the
		// default, because the broker waits for its previous session to expire.
		opt.Config["broker.session.timeout.ms"] = "3600000"
	}
	maps.Copy(opt.Config, r.w.config)
	if r.placement == pinned {
		opt.CPUs = "0"
	}
	return opt
}

// warmUp repeats the workload for the warm-up period, so that the JVM can JIT-compile.
func (r *runner) warmUp(ctx context.Context) error {
	length := r.h.opt.warm
	if r.kind == brokers.Jocko {
		length /= 10
	}
	if length <= 0 {
		return r.pause()
	}
	began := time.Now()
	for time.Since(began) < length {
		if _, err := r.measure(ctx, true); err != nil {
			return fmt.Errorf("warm up %s: %w", r.kind, err)
		}
	}
	fmt.Printf("   warmed %s for %.0f s\n", r.kind, time.Since(began).Seconds())
	return r.pause()
}

// runOnce runs the workload once while the other broker is suspended.
func (r *runner) runOnce(ctx context.Context, warming bool) (values, error) {
	if r.brokers == nil {
		return r.measure(ctx, warming)
	}
	if err := r.resume(ctx); err != nil {
		return nil, err
	}
	v, err := r.measure(ctx, warming)
	return v, errors.Join(err, r.pause())
}

func (r *runner) measure(ctx context.Context, warming bool) (values, error) {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Minute)
	defer cancel()
	r.runs++
	r.h.topics++
	e := &env{
		kind: r.kind, brokers: r.brokers, start: r.start, cluster: r.cluster, placement: r.placement, warming: warming,
		dir:   filepath.Join(r.dir, fmt.Sprintf("run-%d", r.runs)),
		topic: fmt.Sprintf("bench-%d", r.h.topics),
		short: r.h.opt.short, seconds: r.h.opt.seconds, bytes: r.h.opt.bytes,
		steady: r.h.opt.steady, logBytes: r.h.opt.logBytes,
	}
	if r.brokers != nil {
		e.broker = r.brokers[0]
	}
	defer os.RemoveAll(e.dir)
	return r.w.run(ctx, e)
}

// pause suspends the broker processes, so that their background work does not affect the other broker.
func (r *runner) pause() error { return r.signal(syscall.SIGSTOP) }

// resume continues the broker processes and waits until they are ready. A suspended broker's controller session may
// have expired, in which case it registers again.
func (r *runner) resume(ctx context.Context) error {
	if err := r.signal(syscall.SIGCONT); err != nil {
		return err
	}
	return awaitReady(ctx, r.brokers)
}

func (r *runner) signal(s syscall.Signal) error {
	var errs []error
	for _, b := range r.brokers {
		errs = append(errs, syscall.Kill(b.PID(), s))
	}
	return errors.Join(errs...)
}

func (r *runner) close() {
	_ = r.signal(syscall.SIGCONT) // they may have exited
	for _, b := range r.brokers {
		b.Kill()
	}
	_ = os.RemoveAll(r.dir)
}
