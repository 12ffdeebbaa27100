package main

import (
	"context"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
	"time"

	"github.com/travisjeffery/jocko/interop/brokers"
)

// machine describes the host on which the results were measured.
type machine struct {
	When                                     time.Time
	CPU, Cores, Memory, Kernel, Java, Commit string
}

func describeMachine(ctx context.Context) machine {
	m := machine{When: time.Now().UTC().Truncate(time.Second), Cores: itoa(runtime.NumCPU())}
	m.CPU = lineValue("/proc/cpuinfo", "model name")
	kib, _ := strconv.ParseFloat(strings.TrimSuffix(lineValue("/proc/meminfo", "MemTotal"), " kB"), 64) // 0 if unknown
	m.Memory = formatNumber(kib/mib) + " GiB"
	m.Kernel = output(ctx, "", "uname", "-sr")
	m.Java, _, _ = strings.Cut(output(ctx, "", "java", "-version"), "\n")
	if root, err := brokers.Root(); err == nil {
		m.Commit = output(ctx, root, "git", "rev-parse", "--short", "HEAD")
		if output(ctx, root, "git", "status", "--porcelain", "--", "*.go") != "" { // new results do not count
			m.Commit += "-dirty"
		}
	}
	return m
}

func output(ctx context.Context, dir, name string, args ...string) string {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "unknown"
	}
	return strings.TrimSpace(string(out))
}

// lineValue returns the value for key in a file of "key: value" lines.
func lineValue(name, key string) string {
	data, err := os.ReadFile(name)
	if err != nil {
		return "unknown"
	}
	for line := range strings.SplitSeq(string(data), "\n") {
		if k, v, ok := strings.Cut(line, ":"); ok && strings.TrimSpace(k) == key {
			return strings.TrimSpace(v)
		}
	}
	return "unknown"
}
