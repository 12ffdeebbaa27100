package main

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/interop/wire"
	"github.com/travisjeffery/jocko/test/s3server"
)

// The workloads in this file measure the downloads and requests that a consumer of evicted records causes. The store has 50 ms of
// latency, and its proxy does the counting.

// maxReadTime is the time after which a consumer stops, even if it has not read the whole topic.
const maxReadTime = 150 * time.Second

// tierSlowConsumers reads 400 MB from 200 evicted partitions: at full speed, at 5 MB/s and at 1 MB/s.
func tierSlowConsumers(ctx context.Context, e *env) (values, error) {
	r := &backupRun{env: e, delay: 50 * time.Millisecond}
	return r.run(ctx, time.Hour, r.compareConsumerSpeeds)
}

func (r *backupRun) compareConsumerSpeeds(ctx context.Context) (values, error) {
	const parts = 200
	if err := wire.CreateTopic(ctx, r.broker.Addr, r.env.topic, parts, map[string]string{"local.retention.bytes": "0"}); err != nil {
		return nil, err
	}
	ends, err := r.newLoad(r.env.topic, parts).produce(ctx, 400*mb)
	if err != nil {
		return nil, err
	}
	time.Sleep(10 * time.Second) // A new SeaweedFS rejects concurrent uploads.
	if err := r.enableTiering(ctx); err != nil {
		return nil, err
	}
	if err := r.awaitEviction(ctx, ends); err != nil {
		return nil, err
	}

	v := values{}
	for _, step := range []struct {
		name           string
		bytesPerSecond float64
	}{{"unpaced", 0}, {"5 MB/s", 5 * mb}, {"1 MB/s", 1 * mb}} {
		read, err := r.measureColdRead(ctx, ends, step.bytesPerSecond)
		if err != nil {
			return nil, err
		}
		v[step.name+" downloaded MB"] = float64(read.downloaded) / mb
		v[step.name+" fetched MB"] = float64(read.fetched) / mb
		v[step.name+" processed MB"] = float64(read.processed) / mb
		v[step.name+" downloaded/fetched"] = float64(read.downloaded) / float64(read.fetched)
		if step.bytesPerSecond == 0 {
			v[step.name+" MB/s"] = float64(read.processed) / mb / read.took.Seconds()
		}
	}
	return v, nil
}

// tierSmallObjects reads the history of a quiet partition, which consists of 10,000 objects of less than 1 KiB.
func tierSmallObjects(ctx context.Context, e *env) (values, error) {
	r := &backupRun{env: e, delay: 50 * time.Millisecond}
	return r.run(ctx, time.Hour, r.readSmallObjects)
}

func (r *backupRun) readSmallObjects(ctx context.Context) (values, error) {
	end, err := r.uploadSmallObjects(ctx, 10_000)
	if err != nil {
		return nil, err
	}
	if err := r.awaitEviction(ctx, []int64{end}); err != nil {
		return nil, err
	}
	objects, err := r.countObjects(ctx)
	if err != nil {
		return nil, err
	}
	read, err := r.measureColdRead(ctx, []int64{end}, 0)
	if err != nil {
		return nil, err
	}
	// A consumer that stops at maxReadTime has read only a share of the objects, which all have about the same number of records.
	share := float64(read.records) / float64(end)
	return values{
		"objects": float64(objects), "read %": 100 * share, "read s": read.took.Seconds(),
		"requests": float64(read.requests), "requests/object": float64(read.requests) / (share * float64(objects)),
	}, nil
}

// uploadSmallObjects creates a tiered partition, makes the broker upload the given number of objects, and returns the end offset.
// The broker uploads whenever a segment is sealed, so each segment has space for only one record.
func (r *backupRun) uploadSmallObjects(ctx context.Context, objects int64) (end int64, _ error) {
	r.skipsDelay.Store(true)
	defer r.skipsDelay.Store(false)
	config := map[string]string{"local.retention.bytes": "0", "internal.segment.bytes": "512"}
	if err := wire.CreateTopic(ctx, r.broker.Addr, r.env.topic, 1, config); err != nil {
		return 0, err
	}
	if err := r.enableTiering(ctx); err != nil {
		return 0, err
	}
	cl, err := kgo.NewClient(kgo.SeedBrokers(r.broker.Addr), kgo.DefaultProduceTopic(r.env.topic),
		kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		return 0, err
	}
	defer cl.Close()

	value := randomBody(256, 1)
	for r.uploads.Load() < objects {
		// The second record seals the segment of the first one. Further records would join the same object until its upload begins.
		var uploadsBefore int64
		for range 2 {
			uploadsBefore = r.uploads.Load()
			if err := cl.ProduceSync(ctx, &kgo.Record{Value: value}).FirstErr(); err != nil {
				return 0, err
			}
			end++
		}
		for r.uploads.Load() == uploadsBefore && ctx.Err() == nil {
			time.Sleep(time.Millisecond)
		}
	}
	return end, nil
}

// countObjects returns the number of objects with records in the bucket.
func (r *backupRun) countObjects(ctx context.Context) (objects int, _ error) {
	cl, err := s3server.ReadWrite.Connect(r.addr)
	if err != nil {
		return 0, err
	}
	for o := range cl.ListObjectsIter(ctx, s3server.Bucket, minio.ListObjectsOptions{Prefix: "bench/records/", Recursive: true}) {
		if o.Err != nil {
			return 0, o.Err
		}
		objects++
	}
	return objects, nil
}

// A coldRead is the result of one consumer that reads from a restarted broker.
type coldRead struct {
	took time.Duration
	// requests and downloaded count all requests of the broker to the store, including listings, and the bytes of the responses.
	requests, downloaded int64
	// fetched is the size of the batches that the client has received. The client may still buffer some of them when it stops.
	fetched int64
	// records and processed count the records that the application has polled, and the bytes of their values.
	records, processed int64
}

// measureColdRead restarts the broker, and reads each partition up to its offset in ends, for at most maxReadTime. The client has the
// default limits of the Java consumer. The application processes bytesPerSecond, or is not paced if that is 0.
func (r *backupRun) measureColdRead(ctx context.Context, ends []int64, bytesPerSecond float64) (read coldRead, _ error) {
	const maxPollRecords = 500
	if err := r.restartBroker(ctx); err != nil {
		return read, err
	}
	began := time.Now()
	requestsBefore, downloadedBefore := r.requests.Load(), r.downloaded.Load()
	var fetched fetchCounter
	cl, err := kgo.NewClient(kgo.SeedBrokers(r.broker.Addr), kgo.ConsumeTopics(r.env.topic), kgo.WithHooks(&fetched),
		kgo.FetchMaxPartitionBytes(mib), kgo.FetchMaxBytes(50*mib), kgo.FetchMaxWait(500*time.Millisecond))
	if err != nil {
		return read, err
	}
	defer cl.Close()

	reading, cancel := context.WithTimeout(ctx, maxReadTime)
	defer cancel()
	next := make([]int64, len(ends))
	for total := sumOf(ends); read.records < total && reading.Err() == nil; {
		fetches := cl.PollRecords(reading, maxPollRecords)
		if err := fetches.Err(); err != nil && !errors.Is(err, reading.Err()) {
			return read, err
		}
		var bytes int64
		for record := range fetches.RecordsAll() {
			if want := next[record.Partition]; record.Offset != want {
				return read, fmt.Errorf("VOID: got offset %d in partition %d, want %d", record.Offset, record.Partition, want)
			}
			next[record.Partition]++
			read.records++
			bytes += int64(len(record.Value))
		}
		read.processed += bytes
		if bytesPerSecond > 0 { // A real application does not work faster after it has waited for the broker.
			time.Sleep(time.Duration(float64(bytes) / bytesPerSecond * float64(time.Second)))
		}
	}
	read.took = time.Since(began)
	read.requests = r.requests.Load() - requestsBefore
	read.downloaded = r.downloaded.Load() - downloadedBefore
	read.fetched = fetched.bytes.Load()
	if read.records == 0 {
		return read, fmt.Errorf("the consumer received no record within %s", maxReadTime)
	}
	return read, ctx.Err()
}

// A fetchCounter is a franz-go hook that adds up the sizes of the batches in fetch responses, without their headers.
type fetchCounter struct{ bytes atomic.Int64 }

func (c *fetchCounter) OnFetchBatchRead(_ kgo.BrokerMetadata, _ string, _ int32, batch kgo.FetchBatchMetrics) {
	c.bytes.Add(int64(batch.CompressedBytes))
}
