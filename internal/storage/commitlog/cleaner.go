package commitlog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/base/throttle"
	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// CleanerOptions configures the compaction of logs with cleanup.policy=compact. The field comments name the config
// keys. The zero value means DefaultCleanerOptions.
type CleanerOptions struct {
	Enabled bool // log.cleaner.enable
	Threads int  // log.cleaner.threads: number of logs compacted concurrently
	// log.cleaner.dedupe.buffer.size: total memory for the offset maps of all threads
	DedupeBytes int64
	// log.cleaner.io.buffer.load.factor: maximum load factor of the offset map
	LoadFactor float64
	// log.cleaner.io.buffer.size: total size of the I/O buffers of all threads
	IOBytes int64
	// log.cleaner.io.max.bytes.per.second: limit on reads plus writes; 0 means unlimited
	MaxBytesPerSecond float64
	Backoff           time.Duration // log.cleaner.backoff.ms: sleep time when no log needs compaction
}

// DefaultCleanerOptions returns Kafka's default cleaner configuration.
func DefaultCleanerOptions() CleanerOptions {
	return CleanerOptions{
		Enabled: true, Threads: 1, DedupeBytes: 128 << 20, LoadFactor: 0.9, IOBytes: 512 << 10,
		MaxBytesPerSecond: math.MaxFloat64, Backoff: 15 * time.Second,
	}
}

func (o *CleanerOptions) setDefaults() {
	d := DefaultCleanerOptions()
	if *o == (CleanerOptions{}) {
		*o = d
	}
	setDefault(&o.DedupeBytes, d.DedupeBytes)
	setDefault(&o.IOBytes, d.IOBytes)
	if o.LoadFactor <= 0 || o.LoadFactor > 1 {
		o.LoadFactor = d.LoadFactor
	}
}

// CleanerCounters holds the cleaner's statistics since startup, for metrics and tests.
type CleanerCounters struct {
	Passes       atomic.Int64 // completed passes
	BytesRead    atomic.Int64
	BytesWritten atomic.Int64
	RecordsRead  atomic.Int64
	RecordsKept  atomic.Int64
	Nanos        atomic.Int64 // time spent compacting
	Failures     atomic.Int64 // passes that ended with an error
	Uncleanable  atomic.Int64 // logs excluded from compaction because they are corrupt
	MaxDirty     atomic.Int64 // highest dirty ratio in the last scan, in percent
	LastScan     atomic.Int64 // time of the last scan, in Unix ms; 0 before the first
}

// cleaner compacts logs, keeping the latest record for each key. A log consists of a clean section, which is already
// compacted, followed by a dirty section. The cleaner maps each key in the dirty section, up to a stable bound, to
// its latest offset. It then rewrites all segments below the bound without the superseded records.
type cleaner struct {
	dirs     *Dirs
	throttle throttle.Rate // combined I/O of all threads
	counters CleanerCounters
	wake     timing.Signal // ends the backoff of one thread

	mu      sync.Mutex
	opt     CleanerOptions
	changed chan struct{} // closed when opt changes
	busy    map[*Log]bool
	blocked map[*Log]blockedLog
	// candidates holds the remaining logs that the last scan selected, dirtiest first.
	candidates []cleanCandidate
}

type cleanCandidate struct {
	log   *Log
	ratio float64
}

// blockedLog is a log whose compaction failed.
type blockedLog struct {
	err   error
	until time.Time // zero if blocked until a repair
}

// cleanRetryBackoff is the delay before retrying a compaction that failed with a transient error, such as a full
// disk.
const cleanRetryBackoff = time.Minute

func newCleaner(d *Dirs, opt CleanerOptions) *cleaner {
	opt.setDefaults()
	c := &cleaner{
		dirs: d, opt: opt, changed: make(chan struct{}), busy: make(map[*Log]bool),
		blocked: make(map[*Log]blockedLog), wake: timing.NewSignal(),
	}
	c.resetThrottle(opt.MaxBytesPerSecond)
	return c
}

// SetCleaner changes the cleaner's options. Compactions in progress are restarted.
func (d *Dirs) SetCleaner(opt CleanerOptions) {
	opt.setDefaults()
	c := d.cleaner
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.opt != opt {
		c.opt = opt
		c.resetThrottle(opt.MaxBytesPerSecond)
		close(c.changed)
		c.changed = make(chan struct{})
	}
}

// CleanerCounters returns the cleaner's statistics since startup.
func (d *Dirs) CleanerCounters() *CleanerCounters { return &d.cleaner.counters }

// CleanNow compacts l regardless of its dirty ratio and blocks until done. It returns OPERATION_NOT_ATTEMPTED if l is
// already being compacted or salvaged. It also fails if ctx ends, or if truncation or retention changes the log
// concurrently; it can then be repeated. Corruption disables compaction of l (see Uncleanable), and a failed file
// operation returns a storage error.
func (d *Dirs) CleanNow(ctx context.Context, l *Log) error {
	c := d.cleaner
	if !c.tryAcquire(l) {
		return fmt.Errorf("%w: partition %s is being compacted", protocol.ErrOperationNotAttempted,
			l.tp)
	}
	defer c.release(l)
	return c.clean(ctx, l)
}

func (c *cleaner) options() (CleanerOptions, <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.opt, c.changed
}

// run compacts until ctx ends.
func (c *cleaner) run(ctx context.Context) {
	for ctx.Err() == nil {
		opt, changed := c.options()
		working, stop := context.WithCancel(ctx)
		var wg sync.WaitGroup
		for range opt.Threads {
			if opt.Enabled {
				wg.Go(func() { c.work(working, opt.Backoff) })
			}
		}
		select {
		case <-ctx.Done():
		case <-changed:
		}
		stop()
		wg.Wait()
	}
}

func (c *cleaner) work(ctx context.Context, backoff time.Duration) {
	for ctx.Err() == nil {
		l := c.next()
		if l == nil {
			select {
			case <-ctx.Done():
			case <-c.wake:
			case <-time.After(max(backoff, time.Millisecond)):
			}
			continue
		}
		_ = c.clean(ctx, l) // clean has handled and logged the error
		c.release(l)
	}
}

// logsPerCandidate bounds the cost of scans: one scan selects one log to compact per logsPerCandidate logs.
const logsPerCandidate = 1000

// next acquires and returns a log that is due for compaction, or nil if there is none. It prefers high dirty ratios.
func (c *cleaner) next() *Log {
	if l := c.nextCandidate(); l != nil {
		return l
	}
	c.scan()
	return c.nextCandidate()
}

// nextCandidate acquires and returns the next log from the last scan that is still due, or nil.
func (c *cleaner) nextCandidate() *Log {
	for {
		c.mu.Lock()
		if len(c.candidates) == 0 {
			c.candidates = nil
			c.mu.Unlock()
			return nil
		}
		l := c.candidates[0].log
		c.candidates = c.candidates[1:]
		c.mu.Unlock()
		if _, due := c.checkDue(l); due && c.tryAcquire(l) {
			return l
		}
	}
}

// scan replaces the candidates with the dirtiest logs that are due.
func (c *cleaner) scan() {
	logs := c.dirs.list()
	c.pruneBlocked(logs)
	var found []cleanCandidate
	var dirtiest float64
	for _, l := range logs {
		ratio, due := c.checkDue(l)
		dirtiest = max(dirtiest, ratio)
		if due {
			found = append(found, cleanCandidate{l, ratio})
		}
	}
	c.counters.MaxDirty.Store(int64(dirtiest * 100))
	c.counters.LastScan.Store(c.dirs.env.nowMs())
	slices.SortStableFunc(found, func(a, b cleanCandidate) int { return cmp.Compare(b.ratio, a.ratio) })
	c.mu.Lock()
	defer c.mu.Unlock()
	c.candidates = found[:min(len(found), 1+len(logs)/logsPerCandidate)]
}

// checkDue returns a log's dirty ratio and whether it is due for compaction, or 0 and false if it cannot be compacted.
func (c *cleaner) checkDue(l *Log) (ratio float64, due bool) {
	if !l.compact.Load() || l.Health().Stall() != 0 || l.Err() != nil || !c.available(l) {
		return 0, false
	}
	p, err := l.findDirtyPart()
	if err != nil {
		c.handleError(l, err)
		return 0, false
	}
	return p.ratio(), p.due()
}

// pruneBlocked drops the blocked state of logs that no longer exist.
func (c *cleaner) pruneBlocked(logs []*Log) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.blocked) == 0 {
		return
	}
	kept := make(map[*Log]blockedLog, len(c.blocked))
	uncleanable := int64(0)
	for _, l := range logs {
		if b, ok := c.blocked[l]; ok {
			kept[l] = b
			if b.until.IsZero() {
				uncleanable++
			}
		}
	}
	c.blocked = kept
	c.counters.Uncleanable.Store(uncleanable)
}

func (c *cleaner) available(l *Log) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	b, blocked := c.blocked[l]
	return !c.busy[l] && (!blocked || !b.until.IsZero() && time.Now().After(b.until))
}

func (c *cleaner) tryAcquire(l *Log) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.busy[l] {
		return false
	}
	c.busy[l] = true
	return true
}

// acquireBackoff is the interval at which an operation checks whether another one has released a log.
const acquireBackoff = 100 * time.Millisecond

// acquire waits until l is not being compacted, and keeps it from being compacted until release.
func (c *cleaner) acquire(ctx context.Context, l *Log) error {
	for !c.tryAcquire(l) {
		if !timing.Sleep(ctx, acquireBackoff) {
			return ctx.Err()
		}
	}
	return nil
}

func (c *cleaner) release(l *Log) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.busy, l)
}

// clean compacts a log that the caller has acquired, and handles any error.
func (c *cleaner) clean(ctx context.Context, l *Log) (err error) {
	begin := time.Now()
	changes := l.generation.Load()
	repairs := l.repairs.Load()
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("panic: %v", p)
			l.env.opt.Logger.Error("compaction panicked", "topic", l.tp.Topic, "partition", l.tp.Partition, "panic", p,
				"stack", string(debug.Stack()))
			c.block(l, err, time.Time{})
		}
		c.counters.Nanos.Add(int64(time.Since(begin)))
	}()
	opt, _ := c.options()
	job := newCleanJob(ctx, c, l, opt)
	if err = job.run(); err == nil {
		c.mu.Lock()
		delete(c.blocked, l)
		c.mu.Unlock()
		return nil
	}
	if errors.Is(err, fs.ErrNotExist) && l.generation.Load() != changes {
		err = fmt.Errorf("%w: %w", errSegmentsChanged, err)
	}
	if ctx.Err() != nil || errors.Is(err, errSegmentsChanged) || l.Err() != nil {
		// The log was truncated, trimmed or deleted, or the compaction was canceled. The next pass starts over.
		return err
	}
	l.recordMissingSegment(err)
	err = c.handleError(l, err)
	if l.repairs.Load() != repairs { // the repair has overtaken this compaction
		c.unblock(l)
	}
	return err
}

// handleError handles a compaction error. Corruption disables compaction of the log until its repair, a full disk
// disables it temporarily, and other file system errors take the directory offline.
func (c *cleaner) handleError(l *Log, err error) error {
	c.counters.Failures.Add(1)
	var code protocol.Error
	var bad *record.Error
	switch {
	case errors.As(err, &bad), errors.As(err, &code) && code == protocol.ErrCorruptMessage:
		l.env.opt.Logger.Error("compaction disabled for corrupt log", "topic", l.tp.Topic, "partition", l.tp.Partition,
			"dir", l.Dir(), "error", err)
		c.block(l, err, time.Time{})
		return err
	case vfs.IsNoSpace(err):
		l.env.opt.Logger.Warn("compaction failed; disk full", "topic", l.tp.Topic, "partition", l.tp.Partition,
			"dir", l.Dir(), "error", err)
		c.block(l, err, time.Now().Add(cleanRetryBackoff))
	}
	return l.logDir().ioError("compact "+l.tp.String(), err)
}

func (c *cleaner) block(l *Log, err error, until time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if was, ok := c.blocked[l]; until.IsZero() && (!ok || !was.until.IsZero()) {
		c.counters.Uncleanable.Add(1)
	}
	c.blocked[l] = blockedLog{err, until}
}

// unblock lets the cleaner compact a log again after its repair.
func (c *cleaner) unblock(l *Log) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if b, ok := c.blocked[l]; ok && b.until.IsZero() {
		c.counters.Uncleanable.Add(-1)
	}
	delete(c.blocked, l)
}

// Uncleanable returns the error that has disabled compaction of l until it is repaired, or nil.
func (d *Dirs) Uncleanable(l *Log) error {
	c := d.cleaner
	c.mu.Lock()
	defer c.mu.Unlock()
	if b, ok := c.blocked[l]; ok && b.until.IsZero() {
		return b.err
	}
	return nil
}
