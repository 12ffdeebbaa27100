package replication

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/vfs"
)

func TestFetchWaitsForQuickFlushUnlessCatchingUp(t *testing.T) {
	const flushTime = 100 * time.Microsecond
	synctest.Test(t, func(t *testing.T) {
		f := newFetcherFixtureOn(t, vfs.NewFault(vfs.NewMem(), func(op vfs.Op) error {
			if op.Kind == vfs.OpDatasync {
				time.Sleep(flushTime)
			}
			return nil
		}), "1")
		// measureHold delivers a new record of partition 0, beside one of partition 1, which then has the given lag.
		measureHold := func(lag int64) time.Duration {
			end := f.stateOf(0).partition.Log().End()
			f.deliver(partitionData(0, batch(1, end, 3), int64(end)), partitionData(1, batch(1, end, 3), int64(end)+1+lag))
			began := time.Now()
			f.awaitQuickFlushes(t.Context())
			defer time.Sleep(time.Second)
			return time.Since(began)
		}
		for range 2 { // The first append is flushed in place, and the second one creates the journal.
			measureHold(0)
		}
		if held := measureHold(0); held < flushTime || held >= maxHold {
			t.Errorf("the fetch of replicas that are in sync waited for %v, want the flush's %v", held, flushTime)
		}
		if held := measureHold(1000); held != 0 {
			t.Errorf("the fetch of a replica that is catching up waited for %v", held)
		}
	})
}
