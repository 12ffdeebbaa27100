package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"syscall"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/travisjeffery/jocko/interop/wire"
	"github.com/travisjeffery/jocko/test/s3server"
)

// The goal for the memory is the largest cache, which a broker with 32 GiB has, and 200 MiB for everything else.
var tierGoals = []goal{lower("first record ms", 0, 0).atMost(500), lower("peak RSS MiB", 0, 0).atMost(1024 + 200)}

// tierRead reads one evicted partition from a store with 50 ms of latency, over a link of bytesPerSecond. Each step begins with a
// restarted broker.
func tierRead(bytesPerSecond int64) func(context.Context, *env) (values, error) {
	return func(ctx context.Context, e *env) (values, error) {
		r := &backupRun{env: e, delay: 50 * time.Millisecond}
		r.link.Set(bytesPerSecond)
		return r.run(ctx, time.Hour, r.compareTierReads)
	}
}

func (r *backupRun) compareTierReads(ctx context.Context) (values, error) {
	const consumers = 50
	v := values{}
	end, err := r.spill(ctx, v)
	if err != nil {
		return nil, err
	}
	if _, err := r.downloadObjects(ctx); err != nil { // it warms the server up
		return nil, err
	}

	for _, step := range []struct {
		name string
		run  func() (bytes int64, _ error)
	}{
		{"first record", func() (int64, error) { return r.consumeRange(ctx, end/3, end/3+1) }},
		{"download", func() (int64, error) { return r.downloadObjects(ctx) }},
		{"one consumer", func() (int64, error) { return r.fetchBatches(ctx, end) }},
		{"franz-go", func() (int64, error) { return r.consumeRange(ctx, 0, end) }},
		{"50 consumers", func() (int64, error) {
			// They start apart, so that each needs other blocks.
			var g errgroup.Group
			for i := range int64(consumers) {
				g.Go(func() error {
					from := i * end * 9 / 10 / consumers
					_, err := r.consumeRange(ctx, from, from+end/10)
					return err
				})
			}
			return consumers * r.env.bytes / 10, g.Wait()
		}},
	} {
		if err := r.restartBroker(ctx); err != nil {
			return nil, err
		}
		began := time.Now()
		bytes, err := step.run()
		if err != nil {
			return nil, err
		}
		took := time.Since(began)
		if step.name == "first record" {
			v["first record ms"] = took.Seconds() * 1000
		} else {
			v[step.name+" MB/s"] = float64(bytes) / mb / took.Seconds()
		}
	}
	v["one consumer %"] = 100 * v["one consumer MB/s"] / v["download MB/s"]
	usage, err := r.broker.Usage()
	v["peak RSS MiB"] = float64(usage.Peak) / mib
	return v, err
}

// spill returns the end of a partition that is entirely evicted. Before that, it measures franz-go on the local log.
func (r *backupRun) spill(ctx context.Context, v values) (end int64, _ error) {
	e := r.env
	if err := wire.CreateTopic(ctx, r.broker.Addr, e.topic, 1, map[string]string{"local.retention.bytes": "0"}); err != nil {
		return 0, err
	}
	sent, err := r.newLoad(e.topic, 1).produce(ctx, e.bytes)
	if err != nil {
		return 0, err
	}
	time.Sleep(10 * time.Second) // see compareCopies
	began := time.Now()
	bytes, err := r.consumeRange(ctx, 0, sent[0])
	if err != nil {
		return 0, err
	}
	v["franz-go local MB/s"] = float64(bytes) / mb / time.Since(began).Seconds()

	if err := r.enableTiering(ctx); err != nil {
		return 0, err
	}
	return sent[0], r.awaitEviction(ctx, sent)
}

// enableTiering makes the topic tiered, and restarts the broker so that it evicts every second.
func (r *backupRun) enableTiering(ctx context.Context) error {
	if err := runJocko(ctx, r.broker.Addr, "config", "set", "topic", r.env.topic, "remote.storage.enable=true"); err != nil {
		return err
	}
	r.broker.SetConfig("log.retention.check.interval.ms", "1000")
	return r.restartBroker(ctx)
}

// awaitEviction waits until the local log of each partition starts at that partition's offset in ends.
func (r *backupRun) awaitEviction(ctx context.Context, ends []int64) error {
	const earliestLocal = -4
	for deadline := time.Now().Add(5 * time.Minute); time.Now().Before(deadline); time.Sleep(time.Second) {
		_ = r.checkpoint(ctx) // it uploads the last records, unless it times out first
		local, err := wire.Offsets(ctx, r.broker.Addr, r.env.topic, int32(len(ends)), earliestLocal)
		if err != nil || slices.Equal(local, ends) {
			syscall.Sync()
			return err
		}
	}
	return errors.New("the topic was not evicted")
}

func (r *backupRun) restartBroker(ctx context.Context) error {
	if err := cmp.Or(r.broker.Stop(), r.broker.Restart(ctx)); err != nil {
		return err
	}
	_, err := wire.EndOffsets(ctx, r.broker.Addr, r.env.topic, 1)
	return err
}

// downloadObjects discards all objects with records, 16 at a time.
func (r *backupRun) downloadObjects(ctx context.Context) (bytes int64, _ error) {
	cl, err := s3server.ReadWrite.Connect(r.addr)
	if err != nil {
		return 0, err
	}
	var g errgroup.Group
	g.SetLimit(16)
	for o := range cl.ListObjectsIter(ctx, s3server.Bucket, minio.ListObjectsOptions{Prefix: "bench/records/", Recursive: true}) {
		bytes += o.Size
		g.Go(func() error {
			body, _, _, err := minio.Core{Client: cl}.GetObject(ctx, s3server.Bucket, o.Key, minio.GetObjectOptions{})
			if err != nil {
				return cmp.Or(o.Err, err)
			}
			defer body.Close()
			_, err = io.CopyBuffer(struct{ io.Writer }{io.Discard}, body, make([]byte, 256<<10))
			return err
		})
	}
	return bytes, g.Wait()
}

// fetchBatches reads the partition in fetches of 1 MiB, the clients' default. It verifies the checksums but, like a plain download,
// decodes no records.
func (r *backupRun) fetchBatches(ctx context.Context, end int64) (bytes int64, _ error) {
	reader, err := newReader(r.broker.Addr, r.env.topic, 1)
	if err != nil {
		return 0, err
	}
	defer reader.close()
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	err = reader.readTo(ctx, end)
	return reader.bytes, err
}

// consumeRange reads offsets with franz-go's defaults, and returns the size of their values.
func (r *backupRun) consumeRange(ctx context.Context, from, to int64) (bytes int64, _ error) {
	cl, err := kgo.NewClient(kgo.SeedBrokers(r.broker.Addr), kgo.ConsumeResetOffset(kgo.NoResetOffset()),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{r.env.topic: {0: kgo.NewOffset().At(from)}}))
	if err != nil {
		return 0, err
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	for from < to {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return 0, err
		}
		for record := range fetches.RecordsAll() {
			if record.Offset != from {
				return 0, fmt.Errorf("VOID: got offset %d, want %d", record.Offset, from)
			}
			from++
			bytes += int64(len(record.Value))
		}
	}
	return bytes, nil
}
