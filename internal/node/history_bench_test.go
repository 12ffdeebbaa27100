//go:build unix

package node

import (
	"context"
	"fmt"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/monitor/history"
)

// BenchmarkHistory samples a broker with 10,000 partitions, all of which have traffic, and 1,000 groups that each lag in
// ten of them. It reports the heap that an hour of samples retains, and the CPU time of the whole process, including
// garbage collection, as a share of one core. It fails above 5 MiB or 0.5 %.
func BenchmarkHistory(b *testing.B) {
	const partitions, groups = 10_000, 1000
	for _, topics := range []int{10, 10_000} {
		b.Run(fmt.Sprint(topics, " topics"), func(b *testing.B) {
			n := run(b, Env{}, config.Map{})
			counters := createLaggingGroups(b, n, topics, partitions/topics, groups)
			recorder := history.New(history.Options{Metrics: n.metrics, MeasureLag: func(ctx context.Context) metrics.Lags {
				lags := n.lag.Load().Measure(ctx, false)
				if lags.Count != partitions {
					b.Errorf("measured %d partitions", lags.Count)
				}
				measured := lags.Partitions
				lags.Partitions = func(yield func(metrics.Lag) bool) {
					measured(func(l metrics.Lag) bool {
						l.Records += int64(1 + l.Partition%97) // cheaper than writing to every log
						return yield(l)
					})
				}
				return lags
			}})
			samples := 0
			began := cpuTime(b)
			for b.Loop() {
				for range time.Hour / history.Interval {
					for i, c := range counters {
						c.BytesIn.Add(1 + (i*7919+samples*104729)%10007)
					}
					recorder.Sample(b.Context(), time.Now(), history.Interval)
					samples++
				}
			}
			perSample := (cpuTime(b) - began) / time.Duration(samples)
			percent := 100 * float64(perSample) / float64(history.Interval)
			// A baseline from before the samples would include buffers that the creation of the topics has left behind.
			withHistory := liveHeap()
			runtime.KeepAlive(recorder)
			mib := (float64(withHistory) - float64(liveHeap())) / (1 << 20)
			b.ReportMetric(perSample.Seconds()*1000, "cpu-ms/sample")
			b.ReportMetric(percent, "%core")
			b.ReportMetric(mib, "MiB")
			if percent > 0.5 || mib > 5 {
				b.Errorf("the history costs %.2f %% of a core and %.1f MiB", percent, mib)
			}
		})
	}
}

// createLaggingGroups creates topics, divides their partitions among groups, and returns the topics' counters.
func createLaggingGroups(b *testing.B, n *runningNode, topics, partitionsEach, groups int) (counters []*metrics.Topic) {
	adm := kadm.NewClient(client(b, n))
	offsets := make([]kadm.Offsets, groups)
	var batch []string
	for i := range topics {
		name := fmt.Sprint("topic-", i)
		counters = append(counters, n.metrics.Topic(name))
		for p := range partitionsEach {
			offsets[(i*partitionsEach+p)%groups].AddOffset(name, int32(p), 0, -1)
		}
		batch = append(batch, name)
		if len(batch)*partitionsEach < 1000 {
			continue
		}
		created, err := adm.CreateTopics(b.Context(), int32(partitionsEach), 1, nil, batch...)
		if err != nil || created.Error() != nil {
			b.Fatal(err, created.Error())
		}
		batch = nil
	}
	for i := range offsets {
		if err := adm.CommitAllOffsets(b.Context(), fmt.Sprint("group-", i), offsets[i]); err != nil {
			b.Fatal(err)
		}
	}
	return counters
}

func cpuTime(b *testing.B) time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		b.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
