package bucket

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestUploadWaitsForTheBuffersOfOtherUploads(t *testing.T) {
	for others, want := range map[int]time.Duration{0: 22 * time.Second, 11: 44 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			var l link
			_, _, endEarlier := l.watchUpload(t.Context(), 64<<20)
			endEarlier()

			began := time.Now()
			ctx, _, end := l.watchUpload(t.Context(), 1<<20)
			defer end()
			for range others {
				_, _, end := l.watchUpload(t.Context(), 1<<20)
				defer end()
			}
			<-ctx.Done()
			if got := time.Since(began); got != want {
				t.Errorf("beside %d uploads, an upload was canceled after %v, want %v", others, got, want)
			}
		})
	}
}
