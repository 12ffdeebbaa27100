package main

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/commitlog"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/diskmonitor"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/record"
	"github.com/travisjeffery/jocko/internal/vfs"
)

// BenchmarkQuietPass is the look that a broker takes at its disks every three seconds, with 10,000
// partitions and nothing to delete. Its goals: 20 ms of processor time, and no acknowledgement that
// waits for more than 5 ms. An append is what an acknowledgement waits for; worst-append-ms is the
// longest while passes are made, and worst-alone-ms without them.
//
//	go test -run '^$' -bench QuietPass .
func BenchmarkQuietPass(b *testing.B) {
	k, l := newMonitor(b, 1000, 10)
	alone, stop := appends(b, l), time.Now().Add(time.Second)
	for time.Now().Before(stop) {
		time.Sleep(time.Millisecond)
	}
	quiet := alone()
	k.Pass(context.Background()) // the first one makes what the next ones use again
	beside := appends(b, l)
	for b.Loop() {
		k.Pass(context.Background())
	}
	b.ReportMetric(quiet.Seconds()*1e3, "worst-alone-ms")
	b.ReportMetric(beside().Seconds()*1e3, "worst-append-ms")
	before := processorTime()
	const passes = 20
	for range passes {
		k.Pass(context.Background())
	}
	b.ReportMetric((processorTime()-before).Seconds()*1e3/passes, "cpu-ms/pass")
}

// processorTime is what this process has used.
func processorTime() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u) // it has no other error than a wrong argument
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// newMonitor returns the disk monitor of a broker with so many topics, and one of its logs.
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
	broker := config.NewBroker(nil)
	return diskmonitor.New(diskmonitor.Options{
		FS: fs, Store: store, Dirs: dirs, Now: time.Now, Logger: slog.New(slog.DiscardHandler),
		Broker: func(*metadata.Image) *config.Broker { return broker },
	}), log
}

// appends writes to a log every 100 µs, until the function it returns is called, which tells the longest
// time that one append took.
func appends(b *testing.B, l *commitlog.Log) (stop func() time.Duration) {
	var ended atomic.Bool
	worst := make(chan time.Duration)
	go func() {
		most := time.Duration(0)
		for !ended.Load() {
			batch := record.NewBuilder(record.None, 0)
			batch.Append(time.Now().UnixMilli(), nil, make([]byte, 100))
			records := batch.Build()
			began := time.Now()
			if _, err := l.AppendLeader(records, 0, commitlog.AppendOptions{}); err != nil {
				b.Error(err)
				break
			}
			most = max(most, time.Since(began))
			time.Sleep(100 * time.Microsecond)
		}
		worst <- most
	}()
	return func() time.Duration {
		ended.Store(true)
		return <-worst
	}
}
