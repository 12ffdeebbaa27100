package upload

import (
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/remote/transfer"
)

func TestPacedUploadCatchesUpWithFastProducers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		bytesPerSecond := int64(runtime.GOMAXPROCS(0)) << 28
		p := transfer.NewPacer(func() bool { return true })
		for range 20 {
			p.RecordAppends(bytesPerSecond/4, time.Second/4)
		}

		began := time.Now()
		for range bytesPerSecond / blockBytes {
			p.Wait(t.Context(), blockBytes+blockBytes/planDivisor+blockBytes/checksumDivisor)
		}
		if took := time.Since(began); took < 500*time.Millisecond || took > 900*time.Millisecond {
			t.Errorf("the records of one second took %v, want 500 to 900 ms", took)
		}
	})
}
