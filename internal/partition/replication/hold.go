package replication

import (
	"context"
	"time"
)

// maxHold bounds the time for which awaitQuickFlushes delays a fetch.
const maxHold = 5 * time.Millisecond

// awaitQuickFlushes waits until the records that were just appended are flushed, if their disks are quick. The next fetch can then
// report the new positions, which would otherwise need a request of their own. On a slower disk, that request costs less than the
// delay of the other partitions' records.
func (f *fetcher) awaitQuickFlushes(ctx context.Context) {
	var hold context.Context
	for _, fs := range f.dirty {
		log := fs.partition.Log()
		if !fs.awaited || log == nil || !log.AwaitsQuickFlush() {
			continue
		}
		if hold == nil {
			var cancel context.CancelFunc
			hold, cancel = context.WithTimeout(ctx, maxHold)
			defer cancel()
		}
		if log.WaitFlushed(hold, log.End()) != nil {
			return
		}
	}
}
