package commitlog

import (
	"fmt"
	"runtime"
	"sync"
	"testing"

	"github.com/travisjeffery/jocko/internal/vfs"
)

// TestOneCheckpointServesAllWhoWait goes by the memory that is allocated. The disk wouldn't tell, because a file that
// stays the same is put together and not written.
func TestOneCheckpointServesAllWhoWait(t *testing.T) {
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
		waiting := c.asked.Load() + callers
		for range callers {
			all.Go(func() {
				if err := c.writeNow(allCheckpoints); err != nil {
					t.Error(err)
				}
			})
		}
		for c.asked.Load() < waiting {
			runtime.Gosched()
		}
		runtime.ReadMemStats(&before)
		c.mu.Unlock()
		all.Wait()
		runtime.ReadMemStats(&after)
		return after.TotalAlloc - before.TotalAlloc
	}
	if one, many := cost(1), cost(200); many > 20*one {
		t.Errorf("one caller took %d bytes, and 200 took %d", one, many)
	}
}
