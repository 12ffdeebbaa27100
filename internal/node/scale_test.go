package node

import (
	"runtime"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/travisjeffery/jocko/internal/base/vfs"
)

// liveHeap returns the bytes of reachable objects. The second collection empties the pools.
func liveHeap() int64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

// The files already exist in memory when the node restarts, so they are not counted.
func TestHeapPerPartition(t *testing.T) {
	const partitions, limit = 4000, 3000
	restartCost := func(partitions int32) int64 {
		env := Env{FS: vfs.NewVolatile()}
		n := run(t, env, nil)
		admin := client(t, n)
		if _, err := kadm.NewClient(admin).CreateTopic(testContext(t), partitions, 1, nil, "t"); err != nil {
			t.Fatal(err)
		}
		admin.Close()
		if err := n.Stop(); err != nil {
			t.Fatal(err)
		}
		before := liveHeap()
		restarted := run(t, env, nil)
		defer runtime.KeepAlive(n)
		defer restarted.Stop()
		return liveHeap() - before
	}
	// Memory of earlier tests can be freed during a measurement, which lowers its result.
	fixed := max(restartCost(1), restartCost(1), restartCost(1))
	got := (restartCost(partitions) - fixed) / partitions
	t.Logf("%d bytes per partition, and %d for the node", got, fixed)
	if got > limit {
		t.Errorf("an empty partition holds %d bytes of heap, want at most %d", got, limit)
	}
}
