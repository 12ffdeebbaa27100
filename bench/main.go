// Command bench runs Jocko and Apache Kafka with the same workloads and client, and prints the median and range of each
// value. docs/benchmarks.md describes the method.
//
//	go run . -list
//	go run . -publish                                # the published set; updates the results and the documentation
//	go run . -only produce-1kib,unbatched-produce -short
//	go run . -only produce-1kib -brokers jocko -warm 0 -config admin.listener=127.0.0.1:9680   # to take a profile
//
// JOCKO_BINARY names a prebuilt broker. Without it, the command builds one from this repository.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/travisjeffery/jocko/interop/brokers"
)

const defaultWarmUp = 4 * time.Minute

type options struct {
	only      string
	runs      int
	short     bool
	placement string
	variants  []string
	warm      time.Duration
	seconds   time.Duration
	bytes     int64
	logBytes  int64
	steady    int64
	dir       string
	heap      string
	smallHeap string
	config    map[string]string
	publish   bool
	generate  bool
	set       map[string]bool // the flags given on the command line
	overrides []string        // those of them that change a measurement, with their values
}

func main() {
	brokers.StopTimeout = 5 * time.Minute // for 100,000 partitions
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

func run() error {
	if plan := os.Getenv(attackVariable); plan != "" {
		return runAttacker(plan)
	}
	opt, list, err := parse()
	if err != nil {
		return err
	}
	if list {
		for _, w := range workloads {
			fmt.Printf("%-28s %-7s %s\n", w.name, w.placement, w.title)
		}
		return nil
	}
	root, err := brokers.Root()
	if err != nil {
		return err
	}
	if opt.generate {
		return publish(root)
	}
	jobs, err := planJobs(opt)
	if err != nil {
		return err
	}
	if opt.dir, err = os.MkdirTemp(opt.dir, "jocko-bench-"); err != nil {
		return err
	}
	defer os.RemoveAll(opt.dir)
	ctx := exitOnSignal(opt.dir)
	h := &harness{opt: opt, machine: describeMachine(ctx, opt.dir)}
	hasOwnNetwork := os.Getenv(namespaceVariable) != ""
	if hasOwnNetwork {
		if err := startDelay(jobs[0].w.roundTrip); err != nil {
			return err
		}
	}
	began := time.Now()
	var errs []error
	for _, group := range groupJobs(jobs) {
		if group[0].w.roundTrip > 0 && !hasOwnNetwork {
			errs = append(errs, runInNamespace(ctx, opt.dir, group))
			continue
		}
		results, err := h.runGroup(ctx, group)
		if ctx.Err() != nil {
			select {} // until exitOnSignal has cleaned up
		}
		errs = append(errs, err)
		h.results = append(h.results, results...)
		for i, res := range results {
			errs = append(errs, res.err())
			if opt.publish && res.completes(group[i]) {
				errs = append(errs, publish(root, res))
			}
		}
		fmt.Printf("   %s since the start\n", time.Since(began).Round(time.Second))
	}
	if len(h.results) == 0 {
		return errors.Join(errs...)
	}
	h.print(os.Stdout)
	return errors.Join(errs...)
}

// exitOnSignal makes SIGINT, SIGTERM and SIGHUP kill the child processes, remove dir and exit. It does not wait for the
// current run, which may take minutes. The returned context ends first.
func exitOnSignal(dir string) context.Context {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	if !signal.Ignored(syscall.SIGHUP) {
		signal.Notify(signals, syscall.SIGHUP)
	}
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		s := <-signals
		exiting.Lock()
		cancel()
		for range 50 { // a broker may create files until it has exited
			if killed := killChildren(); os.RemoveAll(dir) == nil && killed == 0 {
				break
			}
			time.Sleep(100 * time.Millisecond)
		}
		fmt.Fprintln(os.Stderr, "bench:", s)
		os.Exit(1)
	}()
	return ctx
}

// exiting is held while results are written, and from a signal until the process exits.
var exiting sync.Mutex

// killChildren sends SIGKILL to the children of this process and returns their number.
func killChildren() (n int) {
	files, _ := filepath.Glob("/proc/[0-9]*/status") // the pattern is valid
	for _, name := range files {
		pid, err := strconv.Atoi(filepath.Base(filepath.Dir(name)))
		if err == nil && lineValue(name, "PPid") == itoa(os.Getpid()) && syscall.Kill(pid, syscall.SIGKILL) == nil {
			n++
		}
	}
	return n
}

// planJobs returns the jobs that the options select, in order.
func planJobs(opt options) ([]job, error) {
	picked, err := selectWorkloads(opt.only, opt.short)
	if err != nil {
		return nil, err
	}
	var jobs []job
	for _, w := range picked {
		settings, isPublished := published[w.name]
		if opt.publish && !isPublished {
			continue
		}
		for _, p := range placements(w, opt.placement) {
			j := job{w: w, placement: p, variants: opt.variants, runs: opt.runs, seconds: opt.seconds, bytes: opt.bytes}
			if !opt.short {
				settings.apply(&j, opt.set)
			}
			if opt.publish && !opt.set["brokers"] && w.brokers > 1 && !w.ownBrokers { // These rows write records while they measure.
				j.variants = []string{jocko, jockoCaching, kafka}
			}
			jobs = append(jobs, j)
		}
	}
	if len(jobs) == 0 {
		return nil, errors.New("none of the selected workloads is published")
	}
	return jobs, nil
}

func parse() (opt options, list bool, err error) {
	opt.config = map[string]string{}
	var variantList string
	flag.BoolVar(&opt.publish, "publish", false,
		"run the published set, and update "+resultsFile+" and the documentation after each set of blocks")
	flag.BoolVar(&opt.generate, "generate", false, "only regenerate the documentation from "+resultsFile)
	flag.BoolVar(&list, "list", false, "list the workloads")
	flag.StringVar(&opt.only, "only", "", "run these comma-separated workloads or name prefixes, such as produce-1kib,fanout")
	flag.IntVar(&opt.runs, "runs", 4, "runs per kind of broker; a published workload may have its own default")
	flag.BoolVar(&opt.short, "short", false, "2 runs, less data, a short warm-up, one placement")
	flag.StringVar(&opt.placement, "placement", "",
		"pinned (broker on CPU 0, client on CPU 1), free, or both; each workload has its own default")
	flag.StringVar(&variantList, "brokers", "jocko,kafka",
		"which of jocko, jocko-caching, jocko-plaintext, kafka, kafka-flushing and kafka-ssl to run; with one there are no ratios")
	flag.DurationVar(&opt.warm, "warm", defaultWarmUp,
		"warm-up of a Kafka cluster; the other warm-ups are fractions of it, and 0 disables them")
	flag.DurationVar(&opt.seconds, "time", 20*time.Second, "duration of a time-based run; a published workload has its own default")
	flag.Int64Var(&opt.bytes, "bytes", 2<<30, "bytes written by a size-based run; a published workload has its own default")
	flag.Int64Var(&opt.steady, "steady-bytes", 20e9,
		"bytes written by each steady-* workload")
	flag.Int64Var(&opt.logBytes, "log-bytes", 5e9, "bytes of the internal topic in the load-offsets-* workloads")
	flag.StringVar(&opt.dir, "dir", "",
		"directory for broker data (default: the system's temporary directory)")
	flag.StringVar(&opt.heap, "heap", defaultHeap, "JVM heap size for Kafka")
	flag.StringVar(&opt.smallHeap, "small-heap", "", "JVM heap size for Kafka in loaded-memory (default: search for the smallest)")
	flag.Func("config", "Jocko config as key=value; may be repeated",
		func(s string) error {
			k, v, ok := strings.Cut(s, "=")
			if !ok {
				return errors.New("want key=value")
			}
			opt.config[k] = v
			opt.overrides = append(opt.overrides, "-config="+s)
			return nil
		})
	flag.Parse()
	opt.set = map[string]bool{}
	flag.Visit(func(f *flag.Flag) {
		opt.set[f.Name] = true
		shortWarmUp := f.Name == "warm" && opt.warm < defaultWarmUp // a slow machine may need a longer one
		if shortWarmUp || slices.Contains([]string{"short", "placement", "brokers", "time", "bytes", "heap"}, f.Name) {
			opt.overrides = append(opt.overrides, fmt.Sprintf("-%s=%s", f.Name, f.Value))
		}
	})
	if opt.short {
		applyShortDefaults(&opt, opt.set)
	}
	opt.variants = strings.Split(variantList, ",")
	for _, name := range opt.variants {
		if _, ok := brokerVariants[name]; !ok {
			return opt, list, fmt.Errorf("unknown broker variant %q", name)
		}
	}
	if opt.runs < 1 {
		return opt, list, errors.New("-runs must be 1 or more")
	}
	return opt, list, nil
}

// applyShortDefaults applies the -short defaults to the options not set on the command line.
func applyShortDefaults(opt *options, set map[string]bool) {
	if !set["runs"] {
		opt.runs = 2
	}
	if !set["warm"] {
		opt.warm = 20 * time.Second
	}
	if !set["time"] {
		opt.seconds = 8 * time.Second
	}
	if !set["bytes"] {
		opt.bytes = 1 << 30
	}
	if !set["log-bytes"] {
		opt.logBytes = 5e8
	}
}

func selectWorkloads(only string, short bool) ([]*workload, error) {
	if only == "" {
		return slices.DeleteFunc(slices.Clone(workloads), func(w *workload) bool {
			return short && w.long
		}), nil
	}
	var picked []*workload
	for name := range strings.SplitSeq(strings.ToLower(only), ",") {
		found := false
		for _, w := range workloads {
			// A prefix selects a family: "fanout" selects fanout-20 and fanout-100.
			if w.name != name && !strings.HasPrefix(w.name, name+"-") {
				continue
			}
			found = true
			if !slices.Contains(picked, w) {
				picked = append(picked, w)
			}
		}
		if !found {
			return nil, fmt.Errorf("unknown workload %q; see -list", name)
		}
	}
	return picked, nil
}

// findWorkload returns the named workload, or nil.
func findWorkload(name string) *workload {
	if i := slices.IndexFunc(workloads, func(w *workload) bool { return w.name == name }); i >= 0 {
		return workloads[i]
	}
	return nil
}

func placements(w *workload, requested string) []string {
	switch requested {
	case "":
		return []string{w.placement}
	case "both":
		return []string{pinned, free}
	default:
		return []string{requested}
	}
}
