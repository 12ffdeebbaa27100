// Command bench runs Jocko and Apache Kafka alternately with the same workload and client. It prints the ratios with
// their 95% confidence intervals, along with the machine's baseline performance.
//
//	go run . -list
//	go run . -only produce-1kib,unbatched-produce -pairs 3 -short
//	go run . -only produce-1kib -brokers jocko -config admin.listener=127.0.0.1:8080   # to take a profile
//
// Both brokers run on the same machine and file system, with a new topic for each run. The machine is probed before
// and after every pair of runs, and Kafka is warmed up first. Every run reads back its records and verifies count,
// order and checksums. Any mismatch invalidates the run.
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
	"strings"
	"syscall"
	"time"

	"github.com/travisjeffery/jocko/interop/brokers"
)

type options struct {
	only      string
	pairs     int
	short     bool
	placement string
	kinds     []brokers.Kind
	warm      time.Duration
	seconds   time.Duration
	bytes     int64
	logBytes  int64
	steady    int64
	dir       string
	out       string
	heap      string
	config    map[string]string
	strict    bool
}

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

func run() error {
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
	picked, err := selectWorkloads(opt.only, opt.short)
	if err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if opt.dir, err = os.MkdirTemp(opt.dir, "jocko-bench-"); err != nil {
		return err
	}
	defer os.RemoveAll(opt.dir)
	h := &harness{opt: opt, machine: describeMachine(ctx)}
	var errs []error
	for _, w := range picked {
		for _, p := range placements(w, opt.placement) {
			if err := h.runWorkload(ctx, w, p); err != nil {
				errs = append(errs, fmt.Errorf("%s: %w", w.name, err))
			}
			if ctx.Err() != nil {
				return errors.Join(append(errs, ctx.Err())...)
			}
		}
	}
	h.print(os.Stdout)
	if opt.out != "" {
		errs = append(errs, h.appendTo(opt.out))
	}
	return errors.Join(errs...)
}

func parse() (opt options, list bool, err error) {
	opt.config = map[string]string{}
	var kinds string
	flag.BoolVar(&list, "list", false, "list the workloads")
	flag.StringVar(&opt.only, "only", "", "run these comma-separated workloads or name prefixes, such as produce-1kib,fanout")
	flag.IntVar(&opt.pairs, "pairs", 7, "pairs of runs")
	flag.BoolVar(&opt.short, "short", false, "3 pairs, less data, a short warm-up, one placement")
	flag.StringVar(&opt.placement, "placement", "",
		"pinned (broker on CPU 0, client on CPU 1), free, or both; each workload has its own default")
	flag.StringVar(&kinds, "brokers", "kafka,jocko",
		"which brokers to run; with one there are no ratios")
	flag.DurationVar(&opt.warm, "warm", 60*time.Second,
		"warm-up time for Kafka; Jocko gets a tenth of it")
	flag.DurationVar(&opt.seconds, "time", 20*time.Second, "duration of a time-based run")
	flag.Int64Var(&opt.bytes, "bytes", 2<<30, "bytes written by a size-based run")
	flag.Int64Var(&opt.steady, "steady-bytes", 20e9,
		"bytes written by each steady-* workload")
	flag.Int64Var(&opt.logBytes, "log-bytes", 5e9, "bytes of the internal topic in the load-offsets-* workloads")
	flag.StringVar(&opt.dir, "dir", "",
		"directory for broker data (default: the system's temporary directory)")
	flag.StringVar(&opt.out, "out", "",
		"append the table to this file; default bench/results/history.md when all pairs have both brokers, - for none")
	flag.StringVar(&opt.heap, "heap", "1g", "JVM heap size for Kafka")
	flag.BoolVar(&opt.strict, "strict", false,
		"drop a pair when the probes around it differ by more than 15 %")
	flag.Func("config", "Jocko config as key=value; may be repeated",
		func(s string) error {
			k, v, ok := strings.Cut(s, "=")
			if !ok {
				return errors.New("want key=value")
			}
			opt.config[k] = v
			return nil
		})
	flag.Parse()
	set := map[string]bool{}
	flag.Visit(func(f *flag.Flag) { set[f.Name] = true })
	if opt.short {
		applyShortDefaults(&opt, set)
	}
	for k := range strings.SplitSeq(kinds, ",") {
		opt.kinds = append(opt.kinds, brokers.Kind(k))
	}
	switch {
	case opt.out == "-" || (opt.out == "" && len(opt.kinds) < 2):
		opt.out = ""
	case opt.out == "":
		root, err := brokers.Root()
		if err != nil {
			return opt, list, err
		}
		opt.out = filepath.Join(root, "bench", "results", "history.md")
	}
	if opt.pairs < 1 {
		return opt, list, errors.New("-pairs must be 1 or more")
	}
	return opt, list, nil
}

// applyShortDefaults applies the -short defaults to the options not set on the command line.
func applyShortDefaults(opt *options, set map[string]bool) {
	if !set["pairs"] {
		opt.pairs = 3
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
		n := len(picked)
		for _, w := range workloads {
			// A prefix selects a family: "fanout" selects fanout-20 and fanout-100.
			if w.name == name || strings.HasPrefix(w.name, name+"-") {
				picked = append(picked, w)
			}
		}
		if len(picked) == n {
			return nil, fmt.Errorf("unknown workload %q; see -list", name)
		}
	}
	return picked, nil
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
