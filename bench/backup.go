package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/minio/minio-go/v7"
	"golang.org/x/sync/errgroup"

	"github.com/travisjeffery/jocko/internal/base/throttle"
	"github.com/travisjeffery/jocko/interop/brokers"
	"github.com/travisjeffery/jocko/interop/wire"
	"github.com/travisjeffery/jocko/test/s3server"
)

// A backupRun has a broker that backs up to SeaweedFS. Its topic is excluded until enable is called.
type backupRun struct {
	env    *env
	addr   string // of the S3 API or its proxy
	broker *brokers.Broker

	share float64       // of the full load
	delay time.Duration // of each request
	link  throttle.Rate // limits all responses together
	// discards makes the proxy acknowledge records without storing them. A real store does not use the broker's CPUs and disk.
	discards  bool
	discarded atomic.Int64 // bytes

	// skipsDelay makes the proxy ignore delay, so that a workload can fill the bucket quickly.
	skipsDelay atomic.Bool
	// The proxy counts all requests, the requests that upload records, and the bytes in the bodies of all responses.
	requests, uploads, downloaded atomic.Int64
}

// run has no values for Kafka.
func (r *backupRun) run(ctx context.Context, interval time.Duration, measure func(context.Context) (values, error)) (values, error) {
	if r.env.kind != brokers.Jocko {
		return values{}, nil
	}
	if err := os.MkdirAll(r.env.dir, 0o700); err != nil {
		return nil, err
	}
	server, err := s3server.New(r.env.dir)
	if err != nil {
		return nil, err
	}
	defer server.Stop()
	r.addr = server.Addr
	if r.delay > 0 || r.discards {
		proxy := r.startProxy(server.Addr)
		defer proxy.Close()
		r.addr = proxy.Listener.Addr().String()
	}

	r.broker, err = brokers.Start(ctx, brokers.Jocko, brokers.Options{
		Dir: filepath.Join(r.env.dir, "broker"), Env: s3server.ReadWrite.Env(),
		Config: map[string]string{
			"remote.storage.url": strings.Replace(server.URL("bench"), server.Addr, r.addr, 1),
			"backup.interval.ms": fmt.Sprint(interval.Milliseconds()), "log.backup.enable": "false", "log.segment.delete.delay.ms": "0",
		},
	})
	if err != nil {
		return nil, err
	}
	defer r.broker.Kill()
	return measure(ctx)
}

// withBackedUpCluster measures three brokers that back up to SeaweedFS, and write checkpoints only on request. It has no values for Kafka.
func withBackedUpCluster(ctx context.Context, e *env, measure func(addr, bucketURL string) (values, error)) (values, error) {
	if e.kind != brokers.Jocko {
		return values{}, nil
	}
	if err := os.MkdirAll(e.dir, 0o700); err != nil {
		return nil, err
	}
	server, err := s3server.New(e.dir)
	if err != nil {
		return nil, err
	}
	defer server.Stop()
	url := server.URL("bench")
	cluster, err := brokers.StartCluster(ctx, brokers.Jocko, 3, brokers.Options{
		Dir: filepath.Join(e.dir, "brokers"), Env: s3server.ReadWrite.Env(),
		Config: map[string]string{"remote.storage.url": url, "backup.interval.ms": "3600000", "min.insync.replicas": "2"},
	})
	if err != nil {
		return nil, err
	}
	for _, b := range cluster {
		defer b.Kill()
	}
	return measure(cluster[0].Addr, url)
}

func (r *backupRun) startProxy(target string) *httptest.Server {
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: target})
	return httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		r.requests.Add(1)
		isUpload := req.Method == http.MethodPut && strings.Contains(req.URL.Path, "/records/")
		if isUpload {
			r.uploads.Add(1)
		}
		if !r.skipsDelay.Load() {
			time.Sleep(r.delay)
		}
		if !r.discards || !isUpload {
			forward.ServeHTTP(limitedWriter{w, &r.link, &r.downloaded}, req)
			return
		}
		n, _ := io.CopyBuffer(struct{ io.Writer }{io.Discard}, req.Body, make([]byte, mib)) // the broker retries
		r.discarded.Add(n)
		// Without this proof, the broker would read the object back.
		w.Header().Set(minio.ChecksumCRC32.Key(), req.Header.Get(minio.ChecksumCRC32.Key()))
		w.Header().Set("ETag", "discarded")
	}))
}

type limitedWriter struct {
	http.ResponseWriter
	link    *throttle.Rate
	written *atomic.Int64
}

func (w limitedWriter) Write(b []byte) (int, error) {
	const burst = 10 * time.Millisecond // covers the timer's inaccuracy
	time.Sleep(w.link.Reserve(len(b), burst))
	n, err := w.ResponseWriter.Write(b)
	w.written.Add(int64(n))
	return n, err
}

func (r *backupRun) enable(ctx context.Context, topic string) error {
	return runJocko(ctx, r.broker.Addr, "config", "set", "topic", topic, "backup.enable=true")
}

func (r *backupRun) checkpoint(ctx context.Context) error {
	return runJocko(ctx, r.broker.Addr, "backup", "checkpoint")
}

func (r *backupRun) newLoad(topic string, parts int) bulk {
	return bulk{addr: r.broker.Addr, topic: topic, parts: parts, valueSize: 1 << 10, batchBytes: 128 << 10}
}

// backupCopy compares the backup and the restore of 12 partitions with a copy of their segment files, 16 at a time and
// without checksums.
func backupCopy(delay time.Duration) func(context.Context, *env) (values, error) {
	return func(ctx context.Context, e *env) (values, error) {
		r := &backupRun{env: e, delay: delay}
		return r.run(ctx, time.Hour, r.compareCopies)
	}
}

func (r *backupRun) compareCopies(ctx context.Context) (values, error) {
	const parts = 12
	e := r.env
	if err := wire.CreateTopic(ctx, r.broker.Addr, e.topic, parts, map[string]string{"segment.bytes": itoa(64 * mib)}); err != nil {
		return nil, err
	}
	if _, err := r.newLoad(e.topic, parts).produce(ctx, e.bytes); err != nil {
		return nil, err
	}
	time.Sleep(10 * time.Second) // a new SeaweedFS does not add volumes yet, and rejects concurrent uploads
	cl, err := s3server.ReadWrite.Connect(r.addr)
	if err != nil {
		return nil, err
	}
	upload := func(key, path string) error {
		_, err := cl.FPutObject(ctx, s3server.Bucket, key, path, minio.PutObjectOptions{DisableMultipart: true, DisableContentSha256: true})
		return err
	}
	download := func(key, _ string) error {
		return cl.FGetObject(ctx, s3server.Bucket, key, filepath.Join(e.dir, key), minio.GetObjectOptions{})
	}
	// The first upload warms the server up. The checkpoint lets the broker finish its one-time checks of the bucket, which a starting
	// SeaweedFS delays. The backup does not include the topic yet, so no background round can upload it during the plain copy.
	if err := cmp.Or(r.forEachSegment(upload), r.checkpoint(ctx)); err != nil {
		return nil, err
	}

	v := values{}
	for _, step := range []struct {
		name string
		run  func() error
	}{
		{"upload", func() error { return r.forEachSegment(upload) }},
		{"backup", func() error { return cmp.Or(r.enable(ctx, e.topic), r.checkpoint(ctx)) }},
		{"download", func() error { return r.forEachSegment(download) }},
		{"restore", func() error {
			return runJocko(ctx, r.broker.Addr, "backup", "restore", "--topic", e.topic, "--as", "restored")
		}},
	} {
		syscall.Sync()
		began := time.Now()
		if err := step.run(); err != nil {
			return nil, err
		}
		syscall.Sync()
		v[step.name+" MB/s"] = float64(e.bytes) / mb / time.Since(began).Seconds()
	}
	v["backup %"] = 100 * v["backup MB/s"] / v["upload MB/s"]
	v["restore %"] = 100 * v["restore MB/s"] / v["download MB/s"]
	return v, nil
}

func (r *backupRun) forEachSegment(f func(key, path string) error) error {
	paths, err := filepath.Glob(filepath.Join(r.broker.DataDir, r.env.topic+"-*", "*.log"))
	var g errgroup.Group
	g.SetLimit(16)
	for i, path := range paths {
		g.Go(func() error { return f("plain/"+itoa(i), path) })
	}
	return cmp.Or(err, g.Wait())
}

// backupLatency measures acknowledgements without and with the backup, at a share of the rate at which the broker gets records
// onto its disk without it.
func backupLatency(share float64) func(context.Context, *env) (values, error) {
	return func(ctx context.Context, e *env) (values, error) {
		r := &backupRun{env: e, discards: true, share: share}
		return r.run(ctx, 10*time.Second, r.compareLatencies)
	}
}

func (r *backupRun) compareLatencies(ctx context.Context) (values, error) {
	for _, topic := range []string{"full", "off", "on", "off-probe", "on-probe"} {
		config := map[string]string{"backup.enable": fmt.Sprint(strings.HasPrefix(topic, "on"))}
		if err := wire.CreateTopic(ctx, r.broker.Addr, topic, partitions, config); err != nil {
			return nil, err
		}
	}
	began := time.Now()
	if _, err := r.newLoad("full", partitions).produce(ctx, 2*r.env.bytes); err != nil {
		return nil, err
	}
	syscall.Sync()
	rate := r.share * float64(2*r.env.bytes) / time.Since(began).Seconds()

	v := values{"load MB/s": rate / mb}
	for _, step := range [][2]string{{"full", "off"}, {"off", "on"}} {
		if err := wire.DeleteTopic(ctx, r.broker.Addr, step[0]); err != nil {
			return nil, err
		}
		if err := r.checkpoint(ctx); err != nil { // a topic's uploads begin with its first checkpoint
			return nil, err
		}
		time.Sleep(settleTime)
		syscall.Sync()
		if err := r.probeLatency(ctx, step[1], rate, v); err != nil {
			return nil, err
		}
	}
	v["p99 ratio"] = v["on p99 ms"] / v["off p99 ms"]
	return v, nil
}

// probeLatency adds the latencies of single records beside a load, and the rate of the uploads meanwhile.
func (r *backupRun) probeLatency(ctx context.Context, topic string, rate float64, v values) error {
	f, err := newFleet(ctx, r.broker.Addr, topic+"-probe", partitions, partitions, 1, 1024)
	if err != nil {
		return err
	}
	defer f.close()
	loading, stop := context.WithCancel(ctx)
	var load errgroup.Group
	load.Go(func() error { return bulkLoad(loading, r.broker.Addr, topic, rate) })
	time.Sleep(settleTime)

	length := 2 * r.env.seconds
	before := r.discarded.Load()
	start := time.Now()
	h, err := f.run(func(i int, s *singleProducer, h *histogram) error {
		return s.openLoop(ctx, start.Add(time.Duration(i)*time.Millisecond), start.Add(length), 5*time.Millisecond, h)
	})
	v["backup MB/s"] = float64(r.discarded.Load()-before) / mb / length.Seconds()
	stop()
	h.fill(v, topic+" ")
	return errors.Join(err, load.Wait())
}

// backupPartitions measures the memory that the backup adds to a broker whose 1,000 partitions all receive records.
func backupPartitions(ctx context.Context, e *env) (values, error) {
	r := &backupRun{env: e}
	return r.run(ctx, 10*time.Second, r.compareMemory)
}

func (r *backupRun) compareMemory(ctx context.Context) (values, error) {
	const parts = 1000
	if err := wire.CreateTopic(ctx, r.broker.Addr, r.env.topic, parts, nil); err != nil {
		return nil, err
	}
	load := r.newLoad(r.env.topic, parts)
	load.rate = 20 * mb
	var peaks []float64
	for range 2 {
		if _, err := load.produce(ctx, int64(load.rate*3*r.env.seconds.Seconds())); err != nil {
			return nil, err
		}
		if err := r.checkpoint(ctx); err != nil {
			return nil, err
		}
		usage, err := r.broker.Usage()
		if err = cmp.Or(err, r.enable(ctx, r.env.topic)); err != nil {
			return nil, err
		}
		peaks = append(peaks, float64(usage.Peak)/mib)
	}
	return values{"base peak RSS MiB": peaks[0], "extra peak RSS MiB": peaks[1] - peaks[0]}, nil
}
