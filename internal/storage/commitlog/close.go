package commitlog

import (
	"path/filepath"
	"sync"
	"sync/atomic"
)

// closeWorkers is the number of logs flushed concurrently at shutdown. A disk can process several fsyncs at once.
const closeWorkers = 16

func (d *logDir) close(brokerEpoch int64) error {
	ok := d.flushAll() // all logs match the checkpoints written next
	if err := d.checkpointer.writeNow(allCheckpoints); err != nil {
		return err
	}
	if !ok {
		return nil // without the clean shutdown marker, the next startup runs recovery
	}
	return d.markCleanShutdown(brokerEpoch)
}

// flushAll flushes all logs in the directory and reports whether every flush succeeded. With many logs it syncs the
// whole file system. That also waits for unrelated writes, so a small number of logs is synced individually.
func (d *logDir) flushAll() (ok bool) {
	logs := d.list()
	all := make([]*flushOp, len(logs))
	for i, l := range logs {
		all[i] = &flushOp{log: l, closing: true}
	}
	if len(logs) >= d.env.opt.SyncAllFrom {
		d.forEachParallel(all, func(s *flushOp) error {
			s.deferSync = s.log.isOnDeviceOf(d)
			return nil
		})
	}
	var individual, grouped []*flushOp
	for _, s := range all {
		if s.deferSync {
			grouped = append(grouped, s)
		} else {
			individual = append(individual, s)
		}
	}
	flushed := d.forEachParallel(individual, func(s *flushOp) error { return s.run(s.allFlushLocked) })
	return len(flushed)+d.flushWithSyncAll(grouped) == len(logs)
}

// flushWithSyncAll is equivalent to allFlushLocked on each log, but syncs the file system instead of individual
// files: once for contents and once for directory entries. If that fails or is unsupported, it falls back to per-log
// fsyncs, because the error may concern an unrelated file. It returns the number of logs flushed.
//
// Indexes and snapshots may reach the disk before the records they describe. This is safe because no recovery point
// has advanced yet, so recovery after a crash trusts only the records.
func (d *logDir) flushWithSyncAll(saves []*flushOp) int {
	if len(saves) == 0 {
		return 0
	}
	all := saves
	for _, s := range all {
		s.log.flushMu.Lock()
	}
	saves = d.forEachParallel(saves, (*flushOp).writeUnsynced)
	if d.lock.SyncAll() != nil {
		saves = d.forEachParallel(saves, (*flushOp).syncWritten)
	}
	saves = d.forEachParallel(saves, (*flushOp).renameReplacements)
	if d.lock.SyncAll() != nil {
		saves = d.forEachParallel(saves, func(s *flushOp) error { return s.syncEntries(s.unsynced) })
	}
	var callbacks []func()
	for _, s := range saves {
		callbacks = append(callbacks, s.commit())
		extendManifestFlushLocked(s.log)
	}
	for _, s := range all {
		s.log.flushMu.Unlock()
	}
	for _, after := range callbacks {
		after()
	}
	return len(saves)
}

// forEachParallel calls fn concurrently for each log and returns those for which it succeeded.
func (d *logDir) forEachParallel(saves []*flushOp, fn func(*flushOp) error) (done []*flushOp) {
	failed := make([]bool, len(saves))
	runParallel(closeWorkers, len(saves), func(i int) {
		if err := fn(saves[i]); err != nil {
			failed[i] = true
			d.env.opt.Logger.Warn("failed to flush partition at shutdown",
				"topic", saves[i].log.tp.Topic, "partition", saves[i].log.tp.Partition, "error", err)
		}
	})
	for i, s := range saves {
		if !failed[i] {
			done = append(done, s)
		}
	}
	return done
}

// runParallel calls fn for each index below n, on up to the given number of goroutines, and waits for all calls.
func runParallel(workers, n int, fn func(i int)) {
	var next atomic.Int64
	var wg sync.WaitGroup
	for range min(workers, n) {
		wg.Go(func() {
			for i := next.Add(1) - 1; i < int64(n); i = next.Add(1) - 1 {
				fn(int(i))
			}
		})
	}
	wg.Wait()
}

// writeUnsynced writes all pending state without syncing it.
func (s *flushOp) writeUnsynced() error {
	if err := s.collect(); err != nil {
		return err
	}
	if err := s.write(); err != nil {
		return s.handleError(err)
	}
	return nil
}

// syncWritten syncs the files that writeUnsynced wrote.
func (s *flushOp) syncWritten() error {
	for i := range s.pending {
		if err := s.syncLogFile(s.pending[i].seg); err != nil {
			return s.handleError(err)
		}
	}
	for _, name := range s.written {
		if err := syncFile(s.log.env.fs, name); err != nil {
			return s.handleError(&syncError{err})
		}
	}
	return nil
}

// renameReplacements renames temporary files into place. Their contents must be durable.
func (s *flushOp) renameReplacements() error {
	for _, file := range s.replaced {
		name := filepath.Join(s.logPath, file)
		if err := s.log.env.fs.Rename(name+tmpSuffix, name); err != nil {
			return s.handleError(err)
		}
		s.markUnsynced(unsyncedEntries{contents: true})
	}
	s.unsynced = s.takeUnsynced()
	return nil
}
