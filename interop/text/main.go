// Text pipes real text through a broker and compares the output with the input, byte for byte.
//
// The text consists of some edge-case lines followed by the Go source files on this machine (see text). Each line
// becomes a record. Every writer produces it with every codec to a single-partition topic with acks=all, and raw
// requests check what was stored. Three readers from other code bases then consume the partition. A reader passes
// only if the SHA-256, length and line count of its output match the input.
//
//	go run ./text                       15 runs of 500 MB and one of 10 GB
//	go run ./text -mb 2 -big-mb 0       a quick check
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

// options are the flags.
type options struct {
	mb, bigMB       int64
	writers, codecs string
	readers         string
	big             string
	sources         string
	target          string
	dir             string
	concurrentReads bool
	concurrency     int
	timeout         time.Duration
}

func main() {
	var o options
	flag.Int64Var(&o.mb, "mb", 500, "size of each run in `MB` (1,000,000 bytes); 0 skips them")
	flag.Int64Var(&o.bigMB, "big-mb", 10_000, "size of the big run in `MB`; 0 skips it")
	flag.StringVar(&o.big, "big", "jocko produce/lz4", "the big run's `writer/codec`")
	flag.StringVar(&o.writers, "writers", "kcat,jocko produce,Java producer",
		"comma-separated writers: `writer` or writer/codec")
	flag.StringVar(&o.codecs, "codecs", strings.Join(codecs, ","),
		"comma-separated codecs")
	flag.StringVar(&o.readers, "readers", "", "comma-separated readers (default all)")
	flag.StringVar(&o.sources, "sources", "",
		"comma-separated directories of .go files (default GOROOT/src and the module cache)")
	flag.StringVar(&o.target, "target", string(brokers.Jocko), "broker: jocko or kafka")
	flag.StringVar(&o.dir, "dir", "",
		"directory for the text and the broker's data (default a temporary one)")
	flag.BoolVar(&o.concurrentReads, "together", false, "run each topic's readers concurrently")
	flag.IntVar(&o.concurrency, "at-once", 1, "number of concurrent runs")
	flag.DurationVar(&o.timeout, "timeout", 30*time.Minute, "timeout of one write or read")
	flag.Parse()
	if o.concurrency < 1 {
		fmt.Fprintln(os.Stderr, "-at-once: want 1 or more")
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := o.run(ctx); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func (o *options) run(ctx context.Context) (err error) {
	runs, pool, err := o.plan()
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp(o.dir, "jocko-text-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	c := &campaign{dir: dir, pool: pool, log: os.Stderr, timeout: o.timeout, concurrentReads: o.concurrentReads}
	if err := o.prepare(ctx, c); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.broker.Stop()) }()
	began := time.Now()
	results := c.runAll(ctx, runs, o.concurrency)
	for _, r := range results {
		err = errors.Join(err, r.combinedErr())
	}
	fmt.Print(o.report(c.text, results, began))
	if len(results) < len(runs) {
		err = errors.Join(err, fmt.Errorf("%d of %d runs did not complete", len(runs)-len(results),
			len(runs)))
	}
	return err
}

// prepare generates the text and starts the broker.
func (o *options) prepare(ctx context.Context, c *campaign) error {
	sources, err := defaultSources()
	if o.sources != "" {
		sources, err = strings.Split(o.sources, ","), nil
	}
	if err != nil {
		return err
	}
	if c.text, err = makeText(c.dir, sources, max(o.mb, o.bigMB)*1_000_000); err != nil {
		return err
	}
	if err := c.compileJava(ctx); err != nil {
		return err
	}
	c.broker, err = startBroker(ctx, brokers.Kind(o.target), c.dir)
	return err
}

// startBroker starts a broker of the given kind. It always builds Jocko, whose commands are used as clients.
func startBroker(ctx context.Context, kind brokers.Kind, dir string) (*brokers.Broker, error) {
	if _, err := brokers.BuildJocko(ctx); err != nil {
		return nil, err
	}
	return brokers.Start(ctx, kind, brokers.Options{
		Dir: filepath.Join(dir, "broker"),
		Config: map[string]string{
			"log.segment.delete.delay.ms": "1000", // free disk space for the next run
		},
	})
}

// plan returns the runs selected by the flags, the big one first, and the available readers.
func (o *options) plan() ([]run, []*reader, error) {
	var runs []run
	if o.bigMB > 0 {
		name, codec, _ := strings.Cut(o.big, "/")
		r, err := newRun(name, codec, o.bigMB)
		if err != nil {
			return nil, nil, err
		}
		runs = append(runs, r)
	}
	for _, name := range strings.Split(o.writers, ",") {
		name, only, ok := strings.Cut(name, "/")
		if !ok {
			only = o.codecs
		}
		for _, codec := range strings.Split(only, ",") {
			if o.mb == 0 {
				continue
			}
			r, err := newRun(name, codec, o.mb)
			if err != nil {
				return nil, nil, err
			}
			runs = append(runs, r)
		}
	}
	pool := readers
	if o.readers != "" {
		pool = nil
		for _, name := range strings.Split(o.readers, ",") {
			i := slices.IndexFunc(readers, func(r *reader) bool { return r.name == name })
			if i < 0 {
				return nil, nil, fmt.Errorf("unknown reader %q", name)
			}
			pool = append(pool, readers[i])
		}
	}
	return runs, pool, nil
}

// newRun returns a run whose readers depend only on its writer and codec, not on which other runs are selected.
func newRun(name, codec string, mb int64) (run, error) {
	i := slices.IndexFunc(writers, func(w *writer) bool { return w.name == name })
	if i < 0 {
		return run{}, fmt.Errorf("unknown writer %q", name)
	}
	j := slices.Index(codecs, codec)
	if j < 0 {
		return run{}, fmt.Errorf("unknown codec %q", codec)
	}
	return run{writer: writers[i], codec: codec, size: mb * 1_000_000, readerRotation: i + j}, nil
}
