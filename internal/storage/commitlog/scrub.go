package commitlog

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/travisjeffery/jocko/internal/base/throttle"
	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// ScrubOptions configures the scrubber, which verifies the checksums of all batches in the background. It marks
// corrupt segments as a read does.
type ScrubOptions struct {
	Interval       time.Duration // between the starts of two passes; 0 disables the scrubber
	BytesPerSecond int64         // per log directory; must be positive
}

// scrubControl holds the options of all scrubbers.
type scrubControl struct {
	mu      sync.Mutex
	opt     ScrubOptions
	changed chan struct{} // closed when opt changes
}

// SetScrub changes the scrubber's options. It is disabled until the first call.
func (d *Dirs) SetScrub(opt ScrubOptions) {
	c := &d.scrub
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.opt != opt {
		c.opt = opt
		close(c.changed)
		c.changed = make(chan struct{})
	}
}

// options returns the current options, and a channel that is closed when they change.
func (c *scrubControl) options() (ScrubOptions, <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.opt, c.changed
}

const (
	// scrubFile holds a scrubState as JSON, so that restarts neither repeat nor postpone a pass.
	scrubFile = "jocko-scrub.json"
	// scrubStartDelay leaves the disk to recovery and replica catch-up after a restart.
	scrubStartDelay = 10 * time.Minute
	// scrubSaveInterval is how often the progress of a pass is saved.
	scrubSaveInterval = time.Minute
	// scrubFileCost is the number of bytes charged for opening a segment, which bounds the seeks on small logs.
	scrubFileCost = 64 << 10
)

// scrubState is the progress of a log directory's scrubber.
type scrubState struct {
	Started  int64 `json:"started"` // of the last pass, in Unix ms
	Finished bool  `json:"finished"`
	// The next segment of an unfinished pass.
	Log    TP            `json:"log"`
	Offset record.Offset `json:"offset"`
	// Corrupt lists the logs that were corrupt. Log.Corruption is not persistent, so they are scrubbed at startup.
	Corrupt []TP `json:"corrupt,omitempty"`
}

// scrubber verifies the logs of one directory. It holds no lock while it reads.
type scrubber struct {
	dirs  *Dirs
	dir   *logDir
	opt   ScrubOptions
	state scrubState
	saved time.Time // when state was last written

	buffer vfs.DirectBuffer
	pace   *throttle.Job
}

// run scrubs until ctx ends. Between passes it waits on a single timer. A change of the options restarts the work
// instead of updating it, so s.opt needs no lock. The pass then resumes at its current segment.
func (s *scrubber) run(ctx context.Context) {
	started := time.Now()
	for ctx.Err() == nil {
		var changed <-chan struct{}
		s.opt, changed = s.dirs.scrub.options()
		working, stop := context.WithCancel(ctx)
		var wg sync.WaitGroup
		if s.opt.Interval > 0 {
			wg.Go(func() { s.runPasses(working, started.Add(min(scrubStartDelay, s.opt.Interval))) })
		}
		select {
		case <-ctx.Done():
		case <-changed:
		}
		stop()
		wg.Wait()
	}
}

// runPasses runs passes, none of which starts before earliest, until ctx ends.
func (s *scrubber) runPasses(ctx context.Context, earliest time.Time) {
	if s.saved.IsZero() {
		s.loadState()
	}
	// These do not wait for earliest, so that a restart hides known corruption only briefly.
	for _, tp := range s.state.Corrupt {
		if l := s.dirs.Get(tp); l != nil && s.scrubLog(ctx, l, 0, func(record.Offset) {}) != nil {
			return
		}
	}
	for s.dir.Err() == nil {
		wait := time.Until(earliest)
		if s.state.Finished { // the wall clock may have been set back
			elapsed := time.Duration(max(s.dir.env.nowMs()-s.state.Started, 0)) * time.Millisecond
			wait = max(wait, s.opt.Interval-elapsed)
		}
		if !timing.Sleep(ctx, wait) || s.runPass(ctx) != nil {
			return
		}
		earliest = time.Now().Add(min(s.opt.Interval, time.Second))
	}
}

// runPass starts a pass or resumes an unfinished one. It returns an error only if ctx ends.
func (s *scrubber) runPass(ctx context.Context) error {
	if s.state.Finished || s.state.Started == 0 {
		s.state = scrubState{Started: s.dir.env.nowMs()}
	}
	logs := s.dir.list()
	// The logs are sorted, so a partition name and an offset identify the position even if logs come and go.
	for _, l := range logs {
		switch order := l.tp.Compare(s.state.Log); {
		case order < 0:
			continue
		case order > 0:
			s.state.Log, s.state.Offset = l.tp, 0
		}
		err := s.scrubLog(ctx, l, s.state.Offset, func(next record.Offset) {
			s.state.Offset = next
			if time.Since(s.saved) >= scrubSaveInterval {
				s.saveState()
			}
		})
		if err != nil {
			return err
		}
	}
	s.state = scrubState{Started: s.state.Started, Finished: true}
	s.buffer = vfs.DirectBuffer{} // not needed until the next pass
	if len(logs) > 0 {
		s.saveState()
	}
	s.dir.env.counters.ScrubPasses.Add(1)
	return nil
}

// loadState reads the saved state. Without one, a pass is due.
func (s *scrubber) loadState() {
	b, err := readIndexFile(s.dir.env.fs, filepath.Join(s.dir.path, scrubFile))
	if err != nil || json.Unmarshal(b, &s.state) != nil {
		s.state = scrubState{}
	}
	s.saved = time.Now()
}

// saveState writes the state. A failure only repeats work after a restart.
func (s *scrubber) saveState() {
	s.saved = time.Now()
	s.state.Corrupt = nil
	for _, l := range s.dir.list() {
		if l.Corruption() != nil {
			s.state.Corrupt = append(s.state.Corrupt, l.tp)
		}
	}
	if b, err := json.Marshal(s.state); err == nil && s.dir.Err() == nil {
		_ = vfs.WriteAtomic(s.dir.env.fs, filepath.Join(s.dir.path, scrubFile), b)
	}
}

// scrubLog verifies the segments of l from the one that holds offset from, up to the current log end offset.
// It calls progress after each segment, and returns an error only if ctx ends.
func (s *scrubber) scrubLog(ctx context.Context, l *Log, from record.Offset, progress func(next record.Offset)) error {
	var previous *segment // the segment of the last attempt, and the bytes of it that are valid
	var valid int64
	s.pace = s.dirs.Pacer().NewJob()
	for end := l.End(); from < end && l.logDir() == s.dir && l.Err() == nil; {
		v, file, err := openForScrub(l, from)
		if v.seg != previous {
			previous = v.seg
			valid = 0
		}
		if err == nil {
			valid, err = s.scrubSegment(ctx, &v, file, min(valid, v.size)) // a retry skips the verified prefix
		}
		if s.throttle(ctx, scrubFileCost) != nil {
			return ctx.Err()
		}
		if err != nil && !s.handleError(&v, err) {
			continue
		}
		// Records appended since the start are left to the next pass, or a busy log would never be finished.
		if v.last {
			from = end
		} else {
			from = max(v.next, from+1) // always advances, even past an empty segment
		}
		progress(from)
	}
	return ctx.Err()
}

// openForScrub opens the segment that holds offset from, or the first one. The file is nil if the segment is empty.
// It does not use the descriptor cache, because direct I/O would affect the other readers.
func openForScrub(l *Log, from record.Offset) (v view, file vfs.File, err error) {
	l.flushMu.Lock() // file names match the segments while it is held
	defer l.flushMu.Unlock()
	l.mu.Lock()
	v = l.viewLocked(max(l.segments.floor(max(from, l.Start())), 0), from)
	l.mu.Unlock()
	if v.size > 0 {
		file, err = l.env.failFastFS.Open(v.seg.file(v.logPath, logSuffix))
	}
	return v, file, err
}

// scrubSegment verifies a segment from position from, closes its file and returns the size of its valid prefix.
func (s *scrubber) scrubSegment(ctx context.Context, v *view, file vfs.File, from int64) (valid int64, err error) {
	if file == nil {
		if !v.last {
			err = v.checkEmpty()
		}
		return 0, err
	}
	defer file.Close()
	r := fileRange{from: from, to: v.size}
	err = v.verifyBatches(&throttledFile{File: s.buffer.Wrap(file), ctx: ctx, scrubber: s}, &r)
	v.recordCorruption(v.suspicion)
	if err == nil && v.sealed && v.entries == nil {
		_, err = v.readOffsetIndex() // it detects a file that lost whole batches, and rebuilds a corrupt index
	}
	if err == nil && v.seg.transactional.Load() {
		// It does not share the scan of a lookup, which would then wait for the throttle.
		throttle := func(f vfs.File) vfs.File { return &throttledFile{File: f, ctx: ctx, scrubber: s, reread: true} }
		verifier := txnVerifier{log: v.log, seg: v.seg, wrap: throttle}
		_, err = verifier.run()
	}
	return r.to, err
}

// handleError records corruption, and logs other errors. It returns false if the log changed during the read, which
// must then be repeated.
//
// An unreadable sector counts as corruption of one log. Taking the directory offline, as for a client's read, would
// turn a latent fault into an outage of all its partitions.
func (s *scrubber) handleError(v *view, err error) (done bool) {
	l := v.log
	corrupt := errors.Is(err, protocol.ErrCorruptMessage)
	if errors.Is(err, syscall.EIO) || errors.Is(err, fs.ErrNotExist) {
		corrupt = true
		err = fmt.Errorf("%w: %w", protocol.ErrCorruptMessage, err)
	}
	l.mu.Lock()
	// The read held no lock. If segments were truncated, replaced or removed meanwhile, its error proves nothing.
	changed := v.generation != l.generation.Load() || l.checkLocked() != nil
	if corrupt && !changed && v.seg.corruption == nil {
		l.env.counters.ScrubCorruptions.Add(1)
		markCorruptLocked(l, v.seg, "scrubber found corrupt data", err)
	}
	l.mu.Unlock()
	switch {
	case changed:
	case corrupt:
		s.saveState()
	default:
		l.env.opt.Logger.Warn("failed to scrub segment; skipping it", "topic", l.tp.Topic, "partition", l.tp.Partition,
			"segment", int64(v.seg.base), "error", err)
	}
	return !changed
}

// throttle pauses after a read of the given bytes, for the configured limit and for producers.
func (s *scrubber) throttle(ctx context.Context, bytes int) error {
	return s.pace.Yield(ctx, time.Duration(bytes)*time.Second/time.Duration(s.opt.BytesPerSecond))
}

// throttledFile sleeps after each read, to hold the scrubber to its limits.
type throttledFile struct {
	vfs.File
	ctx      context.Context
	scrubber *scrubber
	reread   bool // the bytes have already been counted as scrubbed
}

func (f *throttledFile) ReadAt(p []byte, off int64) (int, error) {
	s := f.scrubber
	n, err := f.File.ReadAt(p, off)
	if !f.reread {
		s.dir.env.counters.ScrubbedBytes.Add(int64(n))
	}
	if err := s.throttle(f.ctx, n); err != nil {
		return 0, err
	}
	return n, err
}
