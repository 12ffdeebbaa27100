// Package replay plays histories of faults in virtual time, so that a seed does the same again.
//
// Its main function is Test. The invariant: all that happens in the first history of a process follows from
// the seed. That holds for tests that are built with the overlay of the command below this package and run on
// one processor: .ci/seeds does so. In others the faults are the same ones, and what happens at the same time
// may come in another order.
package replay

import (
	"flag"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strconv"
	"sync"
	"testing"
	"testing/cryptotest"
	"testing/synctest"
)

var traces = flag.String("traces", "", "directory for files of all that happened, one for each seed")

// played says that there is garbage of another history.
var played bool

// Test plays the history of a seed in a bubble of its own. The history writes all that happens to trace.
func Test(t *testing.T, seed uint64, history func(t *testing.T, trace io.Writer)) {
	t.Helper()
	if played {
		runtime.GC()
	}
	played = true
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // a history is short, and most of it is garbage
	cryptotest.SetGlobalRandom(t, seed)
	var all trace
	synctest.Test(t, func(t *testing.T) {
		shuffle(seed)
		if *traces == "" {
			history(t, io.Discard)
		} else {
			history(t, &all)
		}
	})
	if *traces != "" {
		if err := os.WriteFile(filepath.Join(*traces, strconv.FormatUint(seed, 10)), all.text, 0o644); err != nil {
			t.Error(err)
		}
	}
}

// trace is what happened, in memory: a write to a file would let other goroutines go first.
type trace struct {
	mu   sync.Mutex
	text []byte
}

func (t *trace) Write(b []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.text = append(t.text, b...)
	return len(b), nil
}

// shuffle makes maps and selects take another order with each seed: with the overlay, the runtime draws the
// same numbers in each bubble. Those for maps are other ones than those for selects.
func shuffle(seed uint64) {
	ready := make(chan struct{})
	close(ready)
	for range seed % 1009 {
		rand.Uint64()
		select {
		case <-ready:
		case <-ready:
		}
	}
}
