package commitlog

import (
	"syscall"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/vfs"
)

// BenchmarkScrub reports the share of a core and the throughput of a scrub of real files without a byte limit.
func BenchmarkScrub(b *testing.B) {
	d := openDirs(b, vfs.OS(), testOptions(b.TempDir()))
	defer d.Close()
	l := createLog(b, d, "t", DefaultLogConfig())
	for range 4096 {
		mustAppend(b, l, batch(16, 1000, 1))
	}
	if err := l.Flush(); err != nil {
		b.Fatal(err)
	}
	s := &scrubber{dirs: d, dir: d.dirs[0], opt: ScrubOptions{BytesPerSecond: 1 << 40}}
	b.SetBytes(l.Size())
	before := cpuTime()
	for b.Loop() {
		if err := s.runPass(b.Context()); err != nil || l.Corruption() != nil {
			b.Fatal(err, l.Corruption())
		}
	}
	b.ReportMetric(100*float64(cpuTime()-before)/float64(b.Elapsed()), "%core")
}

func cpuTime() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u) // it fails only for invalid arguments
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
