// Package remotelog reads the records of tiered partitions from the bucket (decision 0080).
//
// Invariants:
//
//   - Read never waits for the bucket. Downloads run in the background, and outlast the request that began them.
//   - An offset is either served from verified blocks, or fails. None is skipped because of an error.
//   - Downloaded blocks take at most blockBudget bytes, however many consumers there are.
package remotelog

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/archive"
	"github.com/travisjeffery/jocko/internal/bucket"
	"github.com/travisjeffery/jocko/internal/health"
)

// A Partition is the committed state of a tiered partition.
type Partition struct {
	Topic        string
	ID           archive.ChainID
	Chain        archive.Chain
	Predecessors []string // of the backup
}

// A Waker is notified when a call that had to wait for a download should be repeated. It must be comparable.
type Waker interface {
	// Wake must neither block nor call the Reader.
	Wake()
}

// A Reader caches and downloads for all partitions of a broker. It is safe for concurrent use.
type Reader struct {
	// DownloadedBytes counts the bytes of verified blocks, and FailedDownloads the requests that have failed.
	DownloadedBytes, FailedDownloads atomic.Int64

	getStore func() (bucket.Store, error)
	logger   *slog.Logger
	ctx      context.Context
	cancel   context.CancelFunc

	mu       sync.Mutex
	entries  map[any]*entry
	blocks   budget
	metadata budget      // listings and indexes
	queue    []*download // not started, oldest first
	running  int
	timer    *time.Timer // nil while nothing is cached
	streams  map[streamKey]stream
	faults   map[archive.ChainID]*Fault
}

// New returns a Reader, which calls getStore for each download. It uses no goroutine or timer while it is idle.
func New(getStore func() (bucket.Store, error), logger *slog.Logger) *Reader {
	r := &Reader{
		getStore: getStore, logger: logger,
		entries: make(map[any]*entry), blocks: budget{limit: blockBudget}, metadata: budget{limit: metadataBudget},
		streams: make(map[streamKey]stream), faults: make(map[archive.ChainID]*Fault),
	}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	return r
}

// Close cancels the downloads, and fails later ones. It does not wait, because a network file system may hang.
func (r *Reader) Close() {
	r.cancel()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.timer != nil {
		r.timer.Stop()
	}
}

// errPending means that a call's Waker will be notified.
var errPending = errors.New("the download is in progress")

var errSlow = fmt.Errorf("the bucket has not delivered an object within %s", health.Patience)

// A call is one attempt to read from the cache. Its methods require Reader.mu, and return errPending instead of waiting.
type call struct {
	reader    *Reader
	partition *Partition
	waker     Waker // nil if nothing waits for the result
	now       time.Time
}

type signal chan struct{}

func (s signal) Wake() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// await repeats an attempt to read at an offset until it is no longer pending, or ctx ends.
func (r *Reader) await(ctx context.Context, p *Partition, offset int64, attempt func(*call) error) error {
	woken := make(signal, 1)
	for {
		r.mu.Lock()
		c := &call{reader: r, partition: p, waker: woken, now: time.Now()}
		err := attempt(c)
		c.recordFailure(offset, err)
		r.startQueuedLocked()
		r.mu.Unlock()
		if !errors.Is(err, errPending) {
			return err
		}
		select {
		case <-woken:
		case <-time.After(time.Second): // it may have become slow
		case <-ctx.Done():
			return errSlow
		}
	}
}

// A Fault is an offset that cannot be read.
type Fault struct {
	Partition Partition
	Offset    int64
	Err       error

	first, last time.Time // failures
	isReported  bool
}

// The times after its last failure at which a fault is forgotten, if nothing reads the offset again.
const (
	outageMemory     = 30 * time.Second
	corruptionMemory = time.Hour
)

func (f *Fault) hasExpired(now time.Time) bool {
	return now.Sub(f.last) > corruptionMemory || now.Sub(f.last) > outageMemory && !isCorrupt(f.Err)
}

func (c *call) recordFailure(offset int64, err error) {
	if err == nil || errors.Is(err, errPending) {
		return
	}
	r, p := c.reader, c.partition
	f := r.faults[p.ID]
	if f == nil || f.hasExpired(c.now) {
		f = &Fault{first: c.now}
		r.faults[p.ID] = f
	}
	f.Partition, f.Offset, f.Err, f.last = *p, offset, err, c.now
	if !f.isReported && (isCorrupt(err) || errors.Is(err, errSlow) || c.now.Sub(f.first) > health.Patience) {
		f.isReported = true
		r.logger.Warn("cannot read tiered records; clients retry", "topic", p.Topic, "partition", p.ID.Partition, "offset", offset, "error", err)
	}
}

// recordSuccess ends a fault among the offsets from first up to next.
func (c *call) recordSuccess(first, next int64) {
	if f := c.reader.faults[c.partition.ID]; f != nil && first <= f.Offset && f.Offset < next {
		delete(c.reader.faults, c.partition.ID)
	}
}

// Faults returns the failures that a retry has not ended, at most one for each partition, in the order of their topics.
func (r *Reader) Faults() (faults []Fault) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(r.faults, func(_ archive.ChainID, f *Fault) bool { return f.hasExpired(now) })
	for _, f := range r.faults {
		if f.isReported {
			faults = append(faults, *f)
		}
	}
	slices.SortFunc(faults, func(a, b Fault) int { return strings.Compare(a.Partition.Topic, b.Partition.Topic) })
	return faults
}

func isCorrupt(err error) bool {
	_, ok := errors.AsType[*archive.CorruptError](err)
	return ok
}
