package commitlog

import (
	"bytes"
	"context"
	"maps"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/record"
	"github.com/travisjeffery/jocko/internal/vfs"
)

// checkpointKind is a set of offset checkpoints.
type checkpointKind uint8

const (
	recoveryPoints checkpointKind = 1 << iota
	highWatermarks
	logStarts
	cleanerOffsets
	allCheckpoints = recoveryPoints | highWatermarks | logStarts | cleanerOffsets
)

type checkpointFile struct {
	kind     checkpointKind
	file     string
	offsetOf func(*Log) record.Offset // negative if the log needs no entry
}

var checkpointFiles = [...]checkpointFile{
	{recoveryPoints, recoveryPointFile, func(l *Log) record.Offset { return l.RecoveryPoint() }},
	{highWatermarks, highWatermarkFile, func(l *Log) record.Offset { return l.HighWatermark() }},
	{logStarts, logStartFile, startCheckpoint},
	{cleanerOffsets, cleanerFile, func(l *Log) record.Offset {
		return record.Offset(l.cleanedTo.Load())
	}},
}

// startCheckpoint returns the log start offset to checkpoint, or -1 if the first segment's file name implies it. The
// name is not sufficient for an offline log, whose segments may not all be known, or for an empty log, whose first
// batch may start below the log start offset and rename the segment.
func startCheckpoint(l *Log) record.Offset {
	l.mu.Lock()
	defer l.mu.Unlock()
	if start := l.Start(); start > l.segments[0].base || start > 0 && (l.err != nil || start == l.End()) {
		return start
	}
	return -1
}

// minCheckpointInterval is the minimum time between two background writes of the recovery points or log start
// offsets.
const minCheckpointInterval = 100 * time.Millisecond

// checkpointer writes a log directory's offset checkpoints. Recovery points and log start offsets are written soon
// after they change, the others periodically. Unchanged files are not rewritten.
type checkpointer struct {
	dir  *logDir
	wake chan struct{}

	startChanges      atomic.Int64 // number of log start offset changes
	savedStartChanges atomic.Int64 // number of those changes that are durable

	purgeMu diskLock // held during purgeStale, so that concurrent callers wait for the write
	mu      diskLock // held while files are written
	written map[checkpointKind][]byte

	requested atomic.Int64             // number of writeNow calls
	completed map[checkpointKind]int64 // per file, the number of calls that its last write covered; guarded by mu
}

func newCheckpointer(d *logDir) *checkpointer {
	return &checkpointer{
		dir: d, wake: make(chan struct{}, 1), purgeMu: newDiskLock(), mu: newDiskLock(),
		written: make(map[checkpointKind][]byte), completed: make(map[checkpointKind]int64),
	}
}

// notifyChanged signals that a recovery point or log start offset has changed. The other checkpoints are only
// written periodically.
func (c *checkpointer) notifyChanged(k checkpointKind) {
	if k&logStarts != 0 {
		c.startChanges.Add(1)
	}
	signal(c.wake)
}

// run writes checkpoints until ctx ends. It ignores errors, which ioError has already handled.
func (c *checkpointer) run(ctx context.Context, interval time.Duration) {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			_ = c.writeNow(allCheckpoints)
		case <-c.wake:
			kinds := recoveryPoints
			if c.savedStartChanges.Load() < c.startChanges.Load() {
				kinds |= logStarts
			}
			_ = c.writeNow(kinds)
			backoff := time.NewTimer(minCheckpointInterval)
			select {
			case <-ctx.Done():
			case <-backoff.C:
			}
			backoff.Stop()
		}
	}
}

// flushStarts blocks until all log start offset changes are durable. One write covers all logs.
func (c *checkpointer) flushStarts() error {
	if c.savedStartChanges.Load() >= c.startChanges.Load() {
		return c.dir.Err()
	}
	return c.writeNow(logStarts)
}

// writeNow writes the given checkpoints and blocks until they are durable. One write covers all callers that are
// waiting when it starts. This matters because a returning broker may truncate thousands of logs at once, and each
// file has a line per log.
func (c *checkpointer) writeNow(kinds checkpointKind) error {
	ticket := c.requested.Add(1)
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := c.dir.Err(); err != nil {
		return err
	}
	for _, f := range checkpointFiles {
		if c.completed[f.kind] >= ticket {
			kinds &^= f.kind
		}
	}
	if kinds == 0 {
		return nil
	}
	waiting := c.requested.Load()
	if err := c.writeLocked(kinds); err != nil {
		return err
	}
	for _, f := range checkpointFiles {
		if kinds&f.kind != 0 {
			c.completed[f.kind] = waiting
		}
	}
	return nil
}

func (c *checkpointer) writeLocked(kinds checkpointKind) error {
	startChanges := c.startChanges.Load()
	logs := c.dir.list()
	var starts []record.Offset // per log, a lower bound on the value written below
	if kinds&logStarts != 0 {
		for _, l := range logs {
			starts = append(starts, l.Start())
		}
	}
	for _, f := range checkpointFiles {
		if kinds&f.kind == 0 {
			continue
		}
		lines := make([]tpOffset, 0, len(logs))
		for _, l := range logs {
			if f.kind != logStarts && l.logDir() != c.dir {
				continue // moving to another directory: its offsets describe the new files
			}
			if o := f.offsetOf(l); o >= 0 {
				lines = append(lines, tpOffset{l.tp, o})
			}
		}
		if f.kind == logStarts { // a future log's entry must be durable before it replaces the log
			lines = c.appendFutures(lines)
		}
		b := encodeOffsets(lines)
		if bytes.Equal(b, c.written[f.kind]) {
			continue
		}
		if err := vfs.WriteAtomic(c.dir.env.fs, filepath.Join(c.dir.path, f.file), b); err != nil {
			return c.dir.ioError("write "+f.file, err)
		}
		c.written[f.kind] = b
	}
	if kinds&logStarts != 0 {
		for i, start := range starts {
			logs[i].startSaved.Store(int64(start))
		}
		c.savedStartChanges.Store(startChanges)
	}
	return nil
}

// appendFutures appends the log start offsets of future logs, even if a segment name currently implies them: the
// first batch of an empty future log may start below its log start offset.
func (c *checkpointer) appendFutures(lines []tpOffset) []tpOffset {
	for _, l := range c.dir.futures() {
		if l.Err() == nil {
			lines = append(lines, tpOffset{l.tp, l.Start()})
		}
	}
	return lines
}

// purgeStale removes the checkpoint entries of a deleted partition before it is created again. Otherwise the new log
// would inherit them after a crash. One write covers all earlier deletions, and concurrent callers wait for it,
// because a topic's partitions are created in parallel.
func (c *checkpointer) purgeStale(tp TP) error {
	c.purgeMu.Lock()
	defer c.purgeMu.Unlock()
	d := c.dir
	d.mu.Lock()
	if !d.staleEntries[tp] {
		d.mu.Unlock()
		return nil
	}
	stale := d.staleEntries
	d.staleEntries = make(map[TP]bool)
	d.mu.Unlock()
	err := c.writeNow(allCheckpoints)
	if err != nil {
		d.mu.Lock()
		defer d.mu.Unlock()
		maps.Copy(d.staleEntries, stale)
	}
	return err
}

// load reads a checkpoint file. It returns nil if the file is missing or corrupt.
func (c *checkpointer) load(k checkpointKind) map[TP]record.Offset {
	for _, f := range checkpointFiles {
		if f.kind != k {
			continue
		}
		b, err := readIndexFile(c.dir.env.fs, filepath.Join(c.dir.path, f.file))
		if err != nil || b == nil {
			return nil
		}
		c.written[k] = b
		offsets, err := decodeOffsets(b)
		if err != nil {
			c.dir.env.opt.Logger.Warn("ignoring corrupt checkpoint", "dir", c.dir.path, "file", f.file,
				"error", err)
		}
		return offsets
	}
	return nil
}
