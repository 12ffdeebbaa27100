package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// resultsFile holds the results of the published set, by workload.
const resultsFile = "bench/results/published.json"

// publication is one workload of the published set.
type publication struct {
	workload, title string
	values          []string // shown on the page; nil shows all
	variants        []string // nil means Kafka and Jocko
	pairs           int
	seconds         time.Duration // 0 means 3 s
	bytes           int64         // 0 means 512 MiB
}

var jockoOnly = []string{jocko}

// published lists the workloads of the benchmarks page in the order in which they run. Those that share brokers are
// adjacent.
var published = []publication{
	{
		workload: "replicated-produce", title: "RF 3: idempotent produce", pairs: 6,
		variants: []string{kafka, jocko, kafkaSSL, jockoPlaintext},
		values:   []string{"MB/s", ofDiskLimit, "CPU s/GB", "client CPU s/GB"},
	},
	{
		workload: "replicated-unbatched", title: "RF 3: 32 unbatched producers", pairs: 6,
		values: []string{"records/s", "CPU us/record", "p99 ms", "client CPU %"},
	},
	{
		workload: "replicated-low-rate", title: "RF 3: 1,000 records/s, no linger", pairs: 6,
		values: []string{"broker CPU %", "p50 ms", "p99 ms", "client CPU %"},
	},
	{
		workload: "replicated-consume", title: "RF 3: catch-up consume", pairs: 6, bytes: 384 * mib,
		values: []string{"MB/s", "CPU s/GB", "client CPU %"},
	},
	{workload: "replicated-memory", title: "RF 3: largest broker after the workloads above", pairs: 1, seconds: 15 * time.Second},
	{
		workload: "replicated-load", title: "RF 3: latency against load", pairs: 3, seconds: 1500 * time.Millisecond,
		values: []string{atRate("p99 ms", 5000), atRate("p99 ms", 20_000), atRate("p99 ms", 40_000), atRate("p99 ms", 80_000)},
	},
	{
		workload: "replicated-perf-tools", title: "RF 3: Kafka's perf tools", pairs: 3, bytes: 384 * mib,
		values: []string{"produce MB/s", "produce CPU s/GB", "produce client CPU s/GB", "consume MB/s", "consume CPU s/GB"},
	},
	{
		workload: "replica-catchup", title: "RF 3: follower catch-up", pairs: 3, variants: jockoOnly,
		values: []string{"MB/s", "usual p99 ms", "ack p99 ms", "ack p99 over usual", "ack samples"},
	},
	{workload: "scale-partitions-1000", title: "1,000 partitions", pairs: 1},
	{workload: "scale-partitions-10000", title: "10,000 partitions", pairs: 1},
	{workload: "scale-partitions-100000", title: "100,000 partitions", pairs: 1, variants: jockoOnly},
	{
		workload: "produce-1kib", title: "Produce, `acks=1`", pairs: 3, bytes: 1 << 30,
		values: []string{"MB/s", "CPU s/GB", "PSS MiB", "client CPU s/GB"},
	},
	{workload: "unbatched-produce", title: "64 unbatched producers", pairs: 3, values: []string{"records/s", "CPU us/record"}},
	{
		workload: "consumer-catchup-4", title: "Catch-up consume, 4 consumers", pairs: 3, bytes: 1 << 30,
		values: []string{"MB/s", "CPU s/GB"},
	},
	{workload: "startup-standalone", title: "Startup to first acknowledgement", pairs: 3},
	{workload: "import-kafka", title: "Import from Kafka, 1,000 partitions", pairs: 1, variants: jockoOnly},
	{workload: "idle-memory", title: "Idle broker, 10 topics", pairs: 3, seconds: 4 * time.Second, values: []string{"PSS MiB"}},
	{workload: "scale-connections", title: "10,000 connections", pairs: 1, variants: jockoOnly},
	{workload: "scale-brokers-3", title: "3 brokers", pairs: 1, variants: jockoOnly},
	{workload: "scale-brokers-9", title: "9 brokers", pairs: 1, variants: jockoOnly},
	{workload: "scale-brokers-25", title: "25 brokers", pairs: 1, variants: jockoOnly},
	{workload: "scale-replicas-30000", title: "RF 3: 30,000 partitions", pairs: 1, variants: jockoOnly},
	{workload: "console", title: "Console: 10,000 partitions, 1,000 groups", pairs: 1, variants: jockoOnly},
	{workload: "hostile-tenant", title: "A tenant during an attack by two others", pairs: 2, seconds: 20 * time.Second},
}

// publishedJobs returns the jobs of the picked workloads that are published. Flags on the command line override the
// published settings.
func publishedJobs(opt options, picked []*workload) ([]job, error) {
	var jobs []job
	for _, p := range published {
		w := findWorkload(p.workload)
		if w == nil && opt.only == "" {
			return nil, fmt.Errorf("unknown workload %q in the published set; select the others with -only", p.workload)
		}
		if !slices.Contains(picked, w) {
			continue
		}
		j := job{
			w: w, placement: w.placement, variants: slices.Clone(p.variants), pairs: p.pairs,
			seconds: cmp.Or(p.seconds, 3*time.Second), bytes: cmp.Or(p.bytes, 512*mib),
			extraPairs: 3,
		}
		if j.variants == nil {
			j.variants = []string{kafka, jocko}
		}
		if opt.set["brokers"] {
			j.variants = slices.DeleteFunc(j.variants, func(name string) bool { return !slices.Contains(opt.variants, name) })
		}
		if opt.set["pairs"] {
			j.pairs = opt.pairs
		}
		if opt.set["time"] {
			j.seconds = opt.seconds
		}
		if opt.set["bytes"] {
			j.bytes = opt.bytes
		}
		jobs = append(jobs, j)
	}
	if len(jobs) == 0 {
		return nil, errors.New("none of the selected workloads is published")
	}
	return jobs, nil
}

// resultSet holds the published results by workload.
type resultSet map[string]*result

func loadResults(root string) (resultSet, error) {
	data, err := os.ReadFile(filepath.Join(root, resultsFile))
	if err != nil {
		return nil, err
	}
	set := resultSet{}
	if err := json.Unmarshal(data, &set); err != nil {
		return nil, fmt.Errorf("%s: %w", resultsFile, err)
	}
	return set, nil
}

// publish replaces the stored results of the given workloads, and regenerates the documentation.
func publish(root string, results ...*result) error {
	exiting.Lock()
	defer exiting.Unlock()
	set, err := loadResults(root)
	if err != nil {
		return err
	}
	for _, res := range results {
		set[res.Workload] = res
	}
	data, err := json.MarshalIndent(set, "", " ")
	if err != nil {
		return err
	}
	name := filepath.Join(root, resultsFile)
	if err := os.WriteFile(name+".tmp", append(data, '\n'), 0o644); err != nil {
		return err
	}
	if err := os.Rename(name+".tmp", name); err != nil {
		return err
	}
	pages, err := set.renderPages(root)
	for page, text := range pages {
		err = errors.Join(err, os.WriteFile(filepath.Join(root, page), []byte(text), 0o644))
	}
	return errors.Join(err, set.writeCharts(root))
}
