package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"

	"github.com/travisjeffery/jocko/interop/brokers"
)

var (
	// The summary line of kafka-producer-perf-test: records and records/s. Progress lines have no percentiles.
	producerSummary = regexp.MustCompile(`(?m)^(\d+) records sent, ([\d.]+) records/sec .* 99th`)
	// The result line of kafka-consumer-perf-test: records, and records/s without the time to join the group.
	consumerSummary = regexp.MustCompile(`(?m)^\d{4}-[^,]+, [^,]+, [\d.]+, [\d.]+, (\d+), .*, ([\d.]+)$`)
)

// perfTools runs kafka-producer-perf-test with the settings of replicated-produce, and then kafka-consumer-perf-test.
// Throughput is as the tools report it, converted to MB of 10^6 bytes.
func perfTools(ctx context.Context, e *env) (values, error) {
	if err := e.create(ctx, partitions, nil); err != nil {
		return nil, err
	}
	// The offsets topic is created on first use, which must not count as consuming.
	if err := findCoordinator(ctx, e.broker.Addr, e.topic); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(e.dir, 0o755); err != nil {
		return nil, err
	}
	payloads := filepath.Join(e.dir, "payloads") // generating random ones would limit the producer
	if err := os.WriteFile(payloads, textLines(100), 0o644); err != nil {
		return nil, err
	}
	v := values{}
	err := runPerfTool(ctx, e, v, "produce", producerSummary, "perf-producer", "--throughput", "-1",
		"--payload-file", payloads, "--command-property", "acks=all", "linger.ms=5", "batch.size=131072")
	if err != nil {
		return nil, err
	}
	return v, runPerfTool(ctx, e, v, "consume", consumerSummary, "perf-consumer", "--group", e.topic, "--timeout", "60000")
}

// runPerfTool runs a tool for all records of the run, and adds its values to v with the given prefix.
func runPerfTool(ctx context.Context, e *env, v values, prefix string, summary *regexp.Regexp, tool string, args ...string) error {
	records := e.size() / sentValueBytes
	count := strconv.FormatInt(records, 10)
	cmd, err := brokers.Tool(ctx, tool,
		append([]string{"--bootstrap-server", e.broker.Addr, "--topic", e.topic, "--num-records", count}, args...)...)
	if err != nil {
		return err
	}
	cmd.Env = append(os.Environ(), "LC_ALL=C") // for the decimal point
	m, err := e.meter()
	if err != nil {
		return err
	}
	out, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s: %w\n%s", tool, err, out)
	}
	cpu, _, err := m.stop()
	if err != nil {
		return err
	}
	match := summary.FindSubmatch(out)
	if match == nil || string(match[1]) != count {
		return fmt.Errorf("VOID: %s did not report %s records:\n%s", tool, count, out)
	}
	perSecond, err := strconv.ParseFloat(string(match[2]), 64)
	size := float64(records*sentValueBytes) / gb
	v[prefix+" MB/s"], v[prefix+" CPU s/GB"] = perSecond*sentValueBytes/mb, cpu/size
	v[prefix+" client CPU s/GB"] = (cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()).Seconds() / size
	return err
}
