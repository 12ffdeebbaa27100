package main

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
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
	FileSystem                               string // of the brokers' data
}

// describeMachine describes this host. dataDir is the directory in which the brokers store their data.
func describeMachine(ctx context.Context, dataDir string) machine {
	m := machine{When: time.Now().UTC().Truncate(time.Second), Cores: itoa(runtime.NumCPU())}
	m.CPU = lineValue("/proc/cpuinfo", "model name")
	kib, _ := strconv.ParseFloat(strings.TrimSuffix(lineValue("/proc/meminfo", "MemTotal"), " kB"), 64) // 0 if unknown
	m.Memory = formatNumber(kib/mib) + " GiB"
	m.Kernel = output(ctx, "", "uname", "-sr")
	m.FileSystem = describeFileSystem(ctx, dataDir)
	m.Java, _, _ = strings.Cut(output(ctx, "", "java", "-version"), "\n")
	if root, err := brokers.Root(); err == nil {
		m.Commit = output(ctx, root, "git", "rev-parse", "--short", "HEAD")
		if output(ctx, root, "git", "status", "--porcelain", "--", "*.go") != "" { // new results do not count
			m.Commit += "-dirty"
		}
	}
	return m
}

// describeFileSystem returns the type of the file system that contains dir. It also says if ext4 has no journal, because waits
// for the journal are a major cause of slow appends.
func describeFileSystem(ctx context.Context, dir string) string {
	kind := output(ctx, "", "findmnt", "--noheadings", "--output", "FSTYPE", "--target", dir)
	device := output(ctx, "", "findmnt", "--noheadings", "--nofsroot", "--output", "SOURCE", "--target", dir)
	task, _ := os.ReadFile(filepath.Join("/sys/fs/ext4", filepath.Base(device), "journal_task")) // other file systems lack the file
	if strings.TrimSpace(string(task)) == "<none>" {
		return kind + " without a journal"
	}
	return kind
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
