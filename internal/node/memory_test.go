package node

import (
	"math"
	"runtime/debug"
	"testing"
	"testing/fstest"

	"github.com/travisjeffery/jocko/internal/config"
)

// The inputs are the formats that Linux uses.
func TestParseMemoryLimit(t *testing.T) {
	for text, want := range map[string]int64{
		"536870912\n": 512 << 20, "max\n": 0, "9223372036854771712\n": 0, "": 0,
		"MemTotal:       24576000 kB\nMemFree:        100 kB\n": 24_576_000 << 10,
	} {
		if got := parseMemoryLimit([]byte(text)); got != want {
			t.Errorf("%q: %d, want %d", text, got, want)
		}
	}
}

// Buffers shrink to fit a small container unless their size is configured.
func TestBuffersFitSmallMemory(t *testing.T) {
	small, large := int64(512<<20), int64(64<<30)
	for _, test := range []struct {
		memory int64
		set    config.Map
		want   int64
	}{
		{small, nil, 64 << 20},
		{large, nil, 256 << 20},
		{0, nil, 256 << 20},
		{small, config.Map{"request.memory.max.bytes": "300000000"}, 300_000_000},
		{small, config.Map{"queued.max.request.bytes": "400000000"}, 400_000_000},
	} {
		if got := requestMemory(test.memory, test.set); got != test.want {
			t.Errorf("%d for requests of %d bytes of memory and %v, want %d", got, test.memory, test.set, test.want)
		}
	}
	if got := cleanerOptions(config.Map{}, small).DedupeBytes; got != 32<<20 {
		t.Errorf("cleaner DedupeBytes: got %d, want 32 MiB", got)
	}
}

func TestMemorySizeFromCgroup(t *testing.T) {
	for file, cgroup := range map[string]string{
		"memory.max":                       "0::/\n",
		"a/b/memory.max":                   "0::/a/b\n",
		"a/memory.max":                     "0::/a/b\n",
		"memory/memory.limit_in_bytes":     "4:memory:/docker/c\n",
		"memory/a/b/memory.limit_in_bytes": "5:cpu:/c\n4:memory:/a/b\n",
	} {
		if got := memorySize(fstest.MapFS{
			"proc/meminfo":          {Data: []byte("MemTotal: 24576000 kB\n")},
			"proc/self/cgroup":      {Data: []byte(cgroup)},
			"sys/fs/cgroup/" + file: {Data: []byte("134217728\n")},
		}); got != 128<<20 {
			t.Errorf("%s: got %d bytes, want 128 MiB", file, got)
		}
	}
}

func TestSetMemoryLimit(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(math.MaxInt64))
	for _, c := range []struct {
		env          string
		memory, want int64
	}{
		{"", 64 << 20, 32 << 20},
		{"", 128 << 20, 80 << 20},
		{"", 10 << 30, 9 << 30},
		{"", 0, math.MaxInt64},
		{"off", 128 << 20, math.MaxInt64},
	} {
		t.Setenv("GOMEMLIMIT", c.env)
		setMemoryLimit(c.memory)
		if got := debug.SetMemoryLimit(math.MaxInt64); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}

func TestReplicationLimits(t *testing.T) {
	got := replicationLimits(128<<20, 0, config.Map{"replica.fetch.wait.max.ms": "0", "replica.fetch.max.bytes": "0"})
	if got.Wait.Milliseconds() != 1 || got.PartitionBytes != 1 || got.BytesPerLeader != 4<<20 {
		t.Errorf("got %+v, want 1 ms, 1 byte per partition and 4 MiB per leader", got)
	}
}
