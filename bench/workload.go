package main

import (
	"context"
	"fmt"
	"maps"
	"time"

	"github.com/travisjeffery/jocko/interop/brokers"
	"github.com/travisjeffery/jocko/interop/wire"
)

// The CPU placements of broker and client.
const (
	pinned = "pinned" // broker on CPU 0, client on CPU 1
	free   = "free"   // no CPU affinity
)

// values holds the measurements of one run by name, such as "MB/s", "CPU s/GB" or "p99 ms".
type values map[string]float64

// workload is one benchmark with its goals. run measures it once.
type workload struct {
	name, title string
	placement   string            // the default
	brokers     int               // cluster size and replication factor; 0 means 1
	config      map[string]string // broker configuration
	tls         bool              // the measured requests use a TLS listener
	roundTrip   time.Duration     // between the brokers, or 0 for loopback
	long        bool              // skipped by -short unless selected explicitly
	ownBrokers  bool              // run starts and stops its own brokers
	run         func(ctx context.Context, e *env) (values, error)
	goals       []goal // for development; the benchmarks page does not show them

	configure func(brokers.Kind, *brokers.Options) // if set, has the last word on each broker's options

	smallHeap      bool // Kafka gets the heap that findSmallestHeap returns
	noWarmUp       bool // needs warmed brokers, but no warm-up runs of its own
	restartsBroker bool // leaves a broker that is not warmed up, so it runs last in its block
	diskLimit      bool // "MB/s" is compared with probeDiskLimit
}

// goal is a target for a value, either as a ratio to Kafka's or absolute.
type goal struct {
	value         string  // name of the value
	lowerIsBetter bool    // lower is better
	floor         float64 // ratio, 0 for none
	goal          float64 // ratio, 0 for none
	abs           float64 // upper bound on Jocko's value, 0 for none
}

func higher(value string, floor, target float64) goal {
	return goal{value: value, floor: floor, goal: target}
}

func lower(value string, floor, target float64) goal {
	return goal{value: value, lowerIsBetter: true, floor: floor, goal: target}
}

func (g goal) atMost(abs float64) goal { g.abs = abs; return g }

// env is the environment of one run.
type env struct {
	kind      brokers.Kind
	broker    *brokers.Broker // the first of brokers; nil if the workload starts its own
	brokers   []*brokers.Broker
	start     func(ctx context.Context, dir string) (*brokers.Broker, error)
	cluster   func(ctx context.Context, dir string) ([]*brokers.Broker, error)
	dir       string // new directory for this run
	topic     string // new topic name for this run
	placement string
	warming   bool // warm-up run whose result is discarded
	short     bool
	seconds   time.Duration
	bytes     int64
	steady    int64 // bytes written by a steady-state run
	logBytes  int64 // size of the offsets topic to load
}

// scaled returns full, or one tenth of it in the short form.
func (e *env) scaled(full int) int {
	if e.short {
		return full / 10
	}
	return full
}

func (e *env) size() int64 {
	if e.warming {
		return min(e.bytes/2, 512*mib)
	}
	return e.bytes
}

func (e *env) length() time.Duration {
	if e.warming {
		return min(e.seconds/2, 3*time.Second)
	}
	return e.seconds
}

// create creates the run's topic with a replica on each broker. With three brokers, it sets min.insync.replicas=2.
func (e *env) create(ctx context.Context, partitions int32, config map[string]string) error {
	if len(e.brokers) > 2 {
		config = maps.Clone(config)
		if config == nil {
			config = map[string]string{}
		}
		config["min.insync.replicas"] = "2"
	}
	return wire.CreateReplicated(ctx, e.broker.Addr, e.topic, partitions, int16(len(e.brokers)), config)
}

// meter measures the brokers' CPU time over a period.
type meter struct {
	brokers []*brokers.Broker
	cpu     time.Duration
	client  time.Duration
	began   time.Time
}

func (e *env) meter() (*meter, error) {
	cpu, err := totalCPU(e.brokers)
	return &meter{brokers: e.brokers, cpu: cpu, client: selfCPU(), began: time.Now()}, err
}

func totalCPU(all []*brokers.Broker) (sum time.Duration, err error) {
	for _, b := range all {
		cpu, err := processCPU(b.PID())
		if err != nil {
			return 0, fmt.Errorf("read the CPU time of the broker at %s: %w", b.Addr, err)
		}
		sum += cpu
	}
	return sum, nil
}

// stop returns the CPU time and wall time, in seconds, since the meter was created.
func (m *meter) stop() (cpu, wall float64, err error) {
	took := time.Since(m.began)
	now, err := totalCPU(m.brokers)
	return (now - m.cpu).Seconds(), took.Seconds(), err
}

const (
	mb  = 1e6
	gb  = 1e9
	mib = 1 << 20
)

// perSize returns the values of a run that transferred n bytes in the given number of records.
func perSize(m *meter, n int64, records int64) (values, error) {
	cpu, wall, err := m.stop()
	if err != nil {
		return nil, err
	}
	return values{
		"MB/s": float64(n) / wall / mb, "CPU s/GB": cpu / (float64(n) / gb),
		"records/s": float64(records) / wall, "CPU us/record": cpu * 1e6 / float64(records),
		"broker CPU %": cpu / wall * 100, "client CPU %": (selfCPU() - m.client).Seconds() / wall * 100,
	}, nil
}

func (e *env) String() string { return fmt.Sprintf("%s %s", e.kind, e.placement) }
