package node

import (
	"bytes"
	"io/fs"
	"os"
	"path"
	"runtime/debug"
	"strconv"
	"strings"

	"github.com/travisjeffery/jocko/internal/config"
)

// bufferSize returns the value of k if it is set, and otherwise its default capped at memory/divisor. This lets a
// broker with Kafka's defaults fit into a small container.
func bufferSize(memory, divisor int64, k config.Bytes, l config.Lookup) int64 {
	size := k.In(l)
	if k.IsSet(l) || memory <= 0 {
		return size
	}
	return min(size, memory/divisor)
}

// requestMemory returns the byte budget for in-flight requests.
func requestMemory(memory int64, l config.Lookup) int64 {
	if q := config.QueuedMaxRequestBytes.In(l); q > 0 {
		return q
	}
	return bufferSize(memory, 8, config.RequestMemoryMaxBytes, l)
}

// memorySize returns the lesser of the machine's memory and the cgroup's limit in bytes, or 0 if neither is known.
func memorySize(root fs.FS) (size int64) {
	for _, file := range memoryFiles(root) {
		text, err := fs.ReadFile(root, file)
		if err != nil {
			continue
		}
		if n := parseMemoryLimit(text); n > 0 && (size == 0 || n < size) {
			size = n
		}
	}
	return size
}

// memoryFiles lists the files that may limit this process's memory. Without a cgroup namespace (systemd's
// MemoryMax, for example) the limit is on the process's own cgroup or on any ancestor.
func memoryFiles(root fs.FS) []string {
	files := []string{"proc/meminfo"}
	addCgroup := func(dir string) {
		files = append(files, path.Join("sys/fs/cgroup", dir, "memory.max"), // v2
			path.Join("sys/fs/cgroup/memory", dir, "memory.limit_in_bytes")) // v1
	}
	addCgroup("/")
	cgroups, _ := fs.ReadFile(root, "proc/self/cgroup") // exists only on Linux
	for line := range strings.Lines(string(cgroups)) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3) // hierarchy:controllers:path
		if len(fields) == 3 && (fields[1] == "" || strings.Contains(fields[1], "memory")) {
			for dir := path.Join("/", fields[2]); dir != "/"; dir = path.Dir(dir) {
				addCgroup(dir)
			}
		}
	}
	return files
}

// setMemoryLimit sets the runtime's soft limit for a process that may use memory bytes (0 if unknown).
// The reserve is for what the runtime does not count: the executable, socket buffers and dirty pages.
func setMemoryLimit(memory int64) {
	if memory > 0 && os.Getenv("GOMEMLIMIT") == "" {
		reserve := min(max(memory/10, 48<<20), memory/2)
		debug.SetMemoryLimit(memory - reserve)
	}
}

// parseMemoryLimit parses a cgroup limit or /proc/meminfo. It returns bytes, or 0 if text is neither.
func parseMemoryLimit(text []byte) int64 {
	unit := int64(1)
	if rest, ok := bytes.CutPrefix(text, []byte("MemTotal:")); ok {
		text, unit = rest, 1024
	}
	words := bytes.Fields(text)
	if len(words) == 0 {
		return 0
	}
	n, err := strconv.ParseInt(string(words[0]), 10, 64)
	if err != nil || n > 1<<50 { // "max"
		return 0
	}
	return n * unit
}
