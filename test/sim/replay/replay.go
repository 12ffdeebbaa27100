// Package replay runs fault histories in virtual time so that a seed reproduces the same execution.
//
// Its main function is Test. The first history of a process is fully determined by its seed, provided that the test
// is built with test/overlay and runs on one processor, as .ci/seeds does. Otherwise the faults are the same
// but simultaneous events may be ordered differently.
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

var traces = flag.String("traces", "", "directory for execution traces, one file per seed")

// hasRun is set once a history has run and left garbage to collect.
var hasRun bool

// Test runs history for a seed in its own synctest bubble. The history writes its events to trace.
func Test(t *testing.T, seed uint64, history func(t *testing.T, trace io.Writer)) {
	t.Helper()
	if hasRun {
		runtime.GC()
	}
	hasRun = true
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

// trace buffers events in memory, because writing to a file would change goroutine scheduling.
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

// shuffle varies map and select order by seed. With the overlay, the runtime would otherwise draw the same numbers
// in every bubble. Maps and selects use separate generators.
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
