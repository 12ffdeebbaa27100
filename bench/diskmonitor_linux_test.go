package main

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
	"github.com/travisjeffery/jocko/internal/storage/diskmonitor"
)

// BenchmarkQuietPass measures the disk monitor pass that a broker runs every three seconds, with 10,000 partitions
// and nothing to delete. The goals are 20 ms of CPU time and no acknowledgement delayed by more than 5 ms.
// Acknowledgements wait for appends, so worst-append-ms reports the slowest append during passes, and worst-baseline-ms
// the slowest without them.
//
//	go test -run '^$' -bench QuietPass .
func BenchmarkQuietPass(b *testing.B) {
	monitor, l := newMonitor(b, 1000, 10)
	stopBaseline, stop := startAppends(b, l), time.Now().Add(time.Second)
	for time.Now().Before(stop) {
		time.Sleep(time.Millisecond)
	}
	baseline := stopBaseline()
	monitor.Pass(context.Background()) // the first pass builds state that later ones reuse
	stopAppends := startAppends(b, l)
	for b.Loop() {
		monitor.Pass(context.Background())
	}
	b.ReportMetric(baseline.Seconds()*1e3, "worst-baseline-ms")
	b.ReportMetric(stopAppends().Seconds()*1e3, "worst-append-ms")
	before := cpuTime()
	const passes = 20
	for range passes {
		monitor.Pass(context.Background())
	}
	b.ReportMetric((cpuTime()-before).Seconds()*1e3/passes, "cpu-ms/pass")
}

// cpuTime returns the CPU time used by this process.
func cpuTime() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u) // fails only for an invalid argument
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// newMonitor returns the disk monitor of a broker with the given topics and partitions, and one of its logs.
func newMonitor(b *testing.B, topics, partitions int32) (*diskmonitor.Monitor, *commitlog.Log) {
	b.Helper()
	fs := vfs.NewVolatile()
	fs.SetCapacity(64 << 30)
	dirs, err := commitlog.OpenDirs(fs, commitlog.DirsOptions{Paths: []string{"/data"}})
	if err != nil {
		b.Fatal(err)
	}
	var records []metadata.Record
	var log *commitlog.Log
	for n := range topics {
		id, name := protocol.UUID{1, byte(n), byte(n >> 8)}, fmt.Sprint("topic-", n)
		records = append(records, &protocol.TopicRecord{Name: name, TopicId: id})
		for p := range partitions {
			records = append(records, &protocol.PartitionRecord{TopicId: id, PartitionId: p, Leader: 1})
			if log, err = dirs.Create(commitlog.TP{Topic: name, Partition: p}, id, commitlog.DefaultLogConfig()); err != nil {
				b.Fatal(err)
			}
		}
	}
	img, delta, err := metadata.Empty().Apply(records)
	if err != nil {
		b.Fatal(err)
	}
	store := metadata.NewStore()
	store.Publish(img, delta, 1)
	broker := config.NewBroker(config.Map{"log.retention.disk.usage.percent": "85"})
	return diskmonitor.New(diskmonitor.Options{
		FS: fs, Store: store, Dirs: dirs, Now: time.Now, Logger: slog.New(slog.DiscardHandler),
		Broker: func(*metadata.Image) *config.Broker { return broker },
	}), log
}

// startAppends appends to a log every 100 µs. The returned function stops it and returns the longest append
// duration.
func startAppends(b *testing.B, l *commitlog.Log) (stop func() time.Duration) {
	var ended atomic.Bool
	worst := make(chan time.Duration)
	go func() {
		longest := time.Duration(0)
		for !ended.Load() {
			batch := record.NewBuilder(record.None, 0)
			batch.Append(time.Now().UnixMilli(), nil, make([]byte, 100))
			records := batch.Build()
			began := time.Now()
			if _, err := l.AppendLeader(records, 0, commitlog.AppendOptions{}); err != nil {
				b.Error(err)
				break
			}
			longest = max(longest, time.Since(began))
			time.Sleep(100 * time.Microsecond)
		}
		worst <- longest
	}()
	return func() time.Duration {
		ended.Store(true)
		return <-worst
	}
}
