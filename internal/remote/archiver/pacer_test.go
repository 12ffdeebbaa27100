package archiver

import (
	"runtime"
	"testing"
	"testing/synctest"
	"time"
)

func TestPacedUploadCatchesUpWithFastProducers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		bytesPerSecond := int64(runtime.GOMAXPROCS(0)) << 28
		p := newPacer(func() bool { return true })
		for range 20 {
			p.recordAppends(bytesPerSecond/4, time.Second/4)
		}

		began := time.Now()
		for range bytesPerSecond / blockBytes {
			p.wait(t.Context(), blockBytes+blockBytes/planDivisor+blockBytes/checksumDivisor)
		}
		if took := time.Since(began); took < 500*time.Millisecond || took > 900*time.Millisecond {
			t.Errorf("the records of one second took %v, want 500 to 900 ms", took)
		}
	})
}
