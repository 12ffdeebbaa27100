package commitlog

import (
	"fmt"
	"runtime"
	"sync"
	"testing"

	"github.com/travisjeffery/jocko/internal/vfs"
)

// TestCheckpointWritesAreCoalesced measures allocations rather than disk writes, because an unchanged file is
// encoded but not written.
func TestCheckpointWritesAreCoalesced(t *testing.T) {
	opt := testOptions("/data")
	d := openDirs(t, vfs.NewVolatile(), opt)
	for i := range 200 {
		createLog(t, d, fmt.Sprint("t", i), opt.Config)
	}
	c := d.dirs[0].checkpointer
	cost := func(callers int64) uint64 {
		var before, after runtime.MemStats
		var all sync.WaitGroup
		c.mu.Lock()
		waiting := c.requested.Load() + callers
		for range callers {
			all.Go(func() {
				if err := c.writeNow(allCheckpoints); err != nil {
					t.Error(err)
				}
			})
		}
		for c.requested.Load() < waiting {
			runtime.Gosched()
		}
		runtime.ReadMemStats(&before)
		c.mu.Unlock()
		all.Wait()
		runtime.ReadMemStats(&after)
		return after.TotalAlloc - before.TotalAlloc
	}
	if one, many := cost(1), cost(200); many > 20*one {
		t.Errorf("1 caller cost %d bytes and 200 callers cost %d, want at most 20x", one, many)
	}
}
