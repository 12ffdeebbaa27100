package sim

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"iter"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/remote/bucket"
	"github.com/travisjeffery/jocko/test/chaos"
)

const (
	bucketURL = "file:///bucket"
	// maxLateWrite is how long after its failure a write may still succeed. It spans several checkpoints.
	maxLateWrite = 15 * time.Second
)

var errBucket = errors.New("the bucket does not respond")

// agedBucket is the directory store of an aged cluster, and its faults.
type agedBucket struct {
	disk   *vfs.Mem
	direct bucket.Store // without faults
	late   sync.WaitGroup
	// downloads counts the calls of Get.
	downloads atomic.Int64

	mu          sync.Mutex
	r           *rand.Rand
	maxLatency  time.Duration
	failureRate float64
	outageEnd   time.Time
}

func (h *aged) newBucket(disk *vfs.Mem) *agedBucket { return newAgedBucket(h.t, disk, h.newRand()) }

func newAgedBucket(t *testing.T, disk *vfs.Mem, r *rand.Rand) *agedBucket {
	direct, err := bucket.Open(bucketURL, bucket.Options{FS: disk, Create: true})
	chaos.Must(t, err)
	return &agedBucket{disk: disk, direct: direct, r: r, maxLatency: 200 * time.Millisecond, failureRate: 0.02}
}

func (b *agedBucket) setFaults(maxLatency time.Duration, failureRate float64, outage time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.maxLatency = maxLatency
	b.failureRate = failureRate
	b.outageEnd = time.Now().Add(outage)
}

func (b *agedBucket) heal() { b.setFaults(50*time.Millisecond, 0, 0) }

// mayFail reports whether the current faults can make a request fail with errBucket.
func (b *agedBucket) mayFail() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.failureRate > 0 || time.Now().Before(b.outageEnd)
}

func (h *aged) disturbBucket() {
	latency := []time.Duration{50 * time.Millisecond, 500 * time.Millisecond, 3 * time.Second}[h.r.IntN(3)]
	failureRate := []float64{0.02, 0.1, 0.3}[h.r.IntN(3)]
	outage := max(0, upTo(h.r, 2*time.Minute)-time.Minute)
	h.Note("the bucket is down for %v, then takes up to %v and fails %v of the requests", outage, latency, failureRate)
	h.bucket.setFaults(latency, failureRate, outage)
}

// A bucketFault is what happens to one request.
type bucketFault struct {
	latency time.Duration
	err     error
	lateBy  time.Duration // if positive, a failed write succeeds that much later
}

func (b *agedBucket) chooseFault() bucketFault {
	b.mu.Lock()
	defer b.mu.Unlock()
	f := bucketFault{latency: upTo(b.r, b.maxLatency), lateBy: upTo(b.r, 2*maxLateWrite) - maxLateWrite}
	if time.Now().Before(b.outageEnd) || b.r.Float64() < b.failureRate {
		f.err = errBucket
	}
	return f
}

// openFor returns the node.Env.OpenBucket of a process.
func (b *agedBucket) openFor(p *nodeProcess) func(string, bool) (bucket.Store, error) {
	return func(string, bool) (bucket.Store, error) { return faultyStore{b, p}, nil }
}

// faultyStore is one process's view of an agedBucket.
type faultyStore struct {
	bucket  *agedBucket
	process *nodeProcess
}

func (s faultyStore) send(ctx context.Context) bucketFault {
	if err := cmp.Or(ctx.Err(), s.process.alive()); err != nil {
		return bucketFault{err: err}
	}
	f := s.bucket.chooseFault()
	wait(ctx, f.latency)
	f.err = cmp.Or(ctx.Err(), f.err)
	return f
}

func (s faultyStore) write(ctx context.Context, apply func(context.Context) error) error {
	f := s.send(ctx)
	if f.err == nil {
		return apply(ctx)
	}
	if f.lateBy > 0 {
		s.bucket.late.Go(func() {
			time.Sleep(f.lateBy)
			_ = apply(context.WithoutCancel(ctx)) // the caller already has an error
		})
	}
	return f.err
}

// Put implements bucket.Store, and fails at random.
func (s faultyStore) Put(ctx context.Context, key string, size int64, open func() io.Reader) error {
	body, err := io.ReadAll(open())
	if err != nil {
		return err
	}
	if int64(len(body)) != size {
		return errors.New("the body does not have the declared size")
	}
	return s.write(ctx, func(ctx context.Context) error {
		return s.bucket.direct.Put(ctx, key, size, func() io.Reader { return bytes.NewReader(body) })
	})
}

// Delete implements bucket.Store, and fails at random.
func (s faultyStore) Delete(ctx context.Context, key string) error {
	return s.write(ctx, func(ctx context.Context) error { return s.bucket.direct.Delete(ctx, key) })
}

// Get implements bucket.Store, and fails at random.
func (s faultyStore) Get(ctx context.Context, key string) (io.ReadCloser, error) {
	s.bucket.downloads.Add(1)
	if f := s.send(ctx); f.err != nil {
		return nil, f.err
	}
	return s.bucket.direct.Get(ctx, key)
}

// GetRange implements bucket.Store, and fails at random.
func (s faultyStore) GetRange(ctx context.Context, key string, position, size int64) (io.ReadCloser, error) {
	if f := s.send(ctx); f.err != nil {
		return nil, f.err
	}
	return s.bucket.direct.GetRange(ctx, key, position, size)
}

// List implements bucket.Store. Each page is a request that may fail, so a listing is no snapshot.
func (s faultyStore) List(ctx context.Context, dir, after string) iter.Seq2[bucket.Entry, error] {
	const pageSize = 200
	return func(yield func(bucket.Entry, error) bool) {
		if f := s.send(ctx); f.err != nil {
			yield(bucket.Entry{}, f.err)
			return
		}
		count := 0
		for e, err := range s.bucket.direct.List(ctx, dir, after) {
			count++
			if err == nil && count%pageSize == 0 {
				err = s.send(ctx).err
			}
			if !yield(e, err) || err != nil {
				return
			}
		}
	}
}

// Close implements bucket.Store.
func (faultyStore) Close() {}
