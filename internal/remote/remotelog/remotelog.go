// Package remotelog reads the evicted records of tiered partitions from the bucket. docs/internals/backup-and-tiering.md has the context.
//
// A read needs the results of four downloads, each of which depends on the one before:
//
//  1. The outline (findPage) divides the chain into pages of objects. It comes from a listing up to the chain's committed end.
//  2. The page (findObject) has the object with the offset. It comes from a listing of that page alone.
//  3. The object's index (loadIndex) has the position of the block with the offset.
//  4. The block (requestBlock) has the batches. One ranged request downloads it together with the following blocks.
//
// For a small object, one request replaces the last two steps (loadWhole).
//
// All four are entries of one cache. An attempt to read takes them from the cache in that order. At the first entry that is absent, it
// queues the download, registers its Waker, and returns errPending. When the download ends, the caller is woken and makes a new attempt
// from the beginning, which gets one step further. A cold read therefore takes five attempts, and no attempt ever waits. A prefetch
// makes the same attempts in the background, so the read completes even if the fetch has responded with other partitions meanwhile.
//
// Invariants:
//
//   - Reader.Read never waits for the bucket. Downloads run in the background, and outlast the request that began them.
//   - An offset is either served from a verified block, or fails. No offset is skipped because of an error.
//   - A block that no consumer has read yet is dropped only for a consumer that is waiting, or after a long time; see priority.
//   - The cached blocks take at most Reader.blockBudget bytes, however many consumers there are, unless a single batch is larger.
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

	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/internal/remote/bucket"
)

// A Partition is the committed state of a tiered partition.
type Partition struct {
	Topic string
	ID    archive.ChainID
	Chain archive.Chain
	// Predecessors are the earlier backups that may have the chain's older objects; see archive.Checkpoint.Predecessors.
	Predecessors []string
}

// A Waker is notified when a download has ended, so that a read that needed the download can be repeated. A Waker must be
// comparable, because it is registered only once for each download.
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

	blockBudget   int64 // in bytes; see minBlockBudget
	downloadLimit int   // see budgetPerDownload

	// mu guards the following fields, and every entry and download. It is never held while waiting for the bucket.
	mu sync.Mutex
	// entries is the cache. Its keys have the types outlineKey, pageKey, indexKey, wholeKey and blockKey.
	entries map[any]*entry
	// blocks is the budget of the blocks, and metadata is the budget of the outlines, pages and indexes.
	blocks, metadata budget
	// The queues have the downloads that have not started, oldest first. running counts the downloads that have.
	urgentQueue, backgroundQueue []*download
	running                      int
	// latency is the moving average of the time from the start of a download to its first result.
	latency time.Duration
	// prefetches has the prefetches that wait for a download, and resumable has those of them whose download has ended.
	prefetches map[streamKey]*prefetch
	resumable  []*prefetch
	// generation is the last outline.generation.
	generation int64
	// timer calls tidy. It is nil while the cache is empty.
	timer   *time.Timer
	streams map[streamKey]stream
	// faults has the last failure of each partition.
	faults map[archive.ChainID]*Fault
}

// New returns a Reader, which calls getStore for each download. memory is what the process may use, in bytes, or 0 if that is
// unknown. The Reader uses no goroutine or timer while it is idle.
func New(getStore func() (bucket.Store, error), memory int64, logger *slog.Logger) *Reader {
	blockBudget := min(max(memory/blockBudgetDivisor, minBlockBudget), maxBlockBudget)
	r := &Reader{
		getStore: getStore, logger: logger, blockBudget: blockBudget, downloadLimit: min(int(blockBudget/budgetPerDownload), maxDownloads),
		entries: make(map[any]*entry), blocks: budget{limit: minBlockBudget}, metadata: budget{limit: metadataBudget},
		streams: make(map[streamKey]stream), prefetches: make(map[streamKey]*prefetch), faults: make(map[archive.ChainID]*Fault),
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

// errPending means that an attempt needs a download, at whose end the attempt's Waker is notified. It never leaves this
// package.
var errPending = errors.New("the download is in progress")

// errSlow replaces errPending for a download that has stalled, so that the client and the operator learn of the delay.
var errSlow = fmt.Errorf("a listing or download from the bucket has not finished within %s, and continues in the background", health.Patience)

// An attempt is one pass of a read or a lookup through the cache. Its methods require Reader.mu, and return errPending instead of
// waiting for a download.
type attempt struct {
	reader    *Reader
	partition *Partition
	priority  priority
	// waker is nil if the attempt only reads ahead, because no consumer waits for those downloads yet. isWaiting is set once the
	// attempt has registered its waker with a download.
	waker     Waker
	isWaiting bool
	now       time.Time
}

// A signal is the Waker of a goroutine that blocks in await.
type signal chan struct{}

func (s signal) Wake() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// await calls try with one attempt after the other, until the result is not errPending or ctx ends. A failure is recorded as
// a Fault at the given offset.
func (r *Reader) await(ctx context.Context, p *Partition, offset int64, try func(*attempt) error) error {
	woken := make(signal, 1)
	for {
		r.mu.Lock()
		a := &attempt{reader: r, partition: p, priority: urgent, waker: woken, now: time.Now()}
		err := try(a)
		a.recordFailure(offset, err)
		wasOutdated := a.forgetListingsAfter(err)
		r.startQueuedLocked()
		r.mu.Unlock()
		if wasOutdated {
			continue
		}
		if !errors.Is(err, errPending) {
			return err
		}
		select {
		case <-woken:
		case <-time.After(time.Second): // A download that stalls wakes no Waker, so another attempt has to notice that.
		case <-ctx.Done():
			return fmt.Errorf("the bucket did not deliver offset %d in time; the download continues: %w", offset, context.Cause(ctx))
		}
	}
}

// A Fault is an offset that cannot be read.
type Fault struct {
	Partition Partition
	Offset    int64
	Err       error

	// first and last are the times of the first and the last failed attempt.
	first, last time.Time
	// isReported is set once the fault is serious enough for the log and the health report.
	isReported bool
}

// If nothing reads its offset again, a fault is forgotten this long after its last failure. A corrupt object is remembered for longer,
// because it does not recover by itself.
const (
	outageMemory     = 30 * time.Second
	corruptionMemory = time.Hour
)

func (f *Fault) hasExpired(now time.Time) bool {
	if isCorrupt(f.Err) {
		return now.Sub(f.last) > corruptionMemory
	}
	return now.Sub(f.last) > outageMemory
}

// recordFailure updates the partition's Fault with the error of an attempt. It ignores nil and errPending.
func (a *attempt) recordFailure(offset int64, err error) {
	if err == nil || errors.Is(err, errPending) {
		return
	}
	r, p := a.reader, a.partition
	f := r.faults[p.ID]
	if f == nil || f.hasExpired(a.now) {
		f = &Fault{first: a.now}
		r.faults[p.ID] = f
	}
	f.Partition, f.Offset, f.Err, f.last = *p, offset, err, a.now
	hasLasted := errors.Is(err, errSlow) || a.now.Sub(f.first) > health.Patience
	if !f.isReported && (hasLasted || isCorrupt(err)) {
		f.isReported = true
		r.logger.Warn("cannot read tiered records; consumers wait until they are readable", "topic", p.Topic, "partition", p.ID.Partition, "offset", offset, "error", err)
	}
}

// recordSuccess ends the partition's Fault if its offset is among those from first up to next, which were just read.
func (a *attempt) recordSuccess(first, next int64) {
	if f := a.reader.faults[a.partition.ID]; f != nil && first <= f.Offset && f.Offset < next {
		delete(a.reader.faults, a.partition.ID)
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

// ForgetFault ends a fault whose cause is known to be gone, without waiting for a consumer to read its offset.
func (r *Reader) ForgetFault(f Fault) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.faults, f.Partition.ID)
}

func isCorrupt(err error) bool {
	_, ok := errors.AsType[*archive.CorruptError](err)
	return ok
}
