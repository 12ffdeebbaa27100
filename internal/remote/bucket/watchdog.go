package bucket

import (
	"context"
	"sync/atomic"
	"time"
)

const (
	// stallTimeout limits the time without progress. A limit on a whole request would fail on a slow link.
	stallTimeout = 20 * time.Second
	// drainTimeout is added for each MiB of an upload, because the socket's buffer hides its progress.
	drainTimeout = 2 * time.Second
	// maxBufferedBytes is how much of one upload a socket usually holds.
	maxBufferedBytes = 4 << 20
)

// A watchdog cancels a request that makes no progress.
type watchdog struct {
	timer   *time.Timer
	timeout time.Duration
	cancel  context.CancelCauseFunc
	// extension is by how much the current wait was prolonged.
	extension atomic.Int64
}

func startWatchdog(ctx context.Context, timeout time.Duration) (context.Context, *watchdog) {
	return startExtensibleWatchdog(ctx, timeout, func() time.Duration { return 0 })
}

// startExtensibleWatchdog returns a watchdog that prolongs each wait once, by the result of extend when the timeout has passed.
func startExtensibleWatchdog(ctx context.Context, timeout time.Duration, extend func() time.Duration) (context.Context, *watchdog) {
	ctx, cancel := context.WithCancelCause(ctx)
	w := &watchdog{timeout: timeout, cancel: cancel}
	w.timer = time.AfterFunc(time.Hour, func() {
		if extension := extend(); extension > 0 && w.extension.CompareAndSwap(0, int64(extension)) {
			w.timer.Reset(extension)
			return
		}
		cancel(NewTimeoutError(timeout + time.Duration(w.extension.Load())))
	})
	w.restart() // The timer's function must not run before w.timer is set.
	return ctx, w
}

func (w *watchdog) pause() { w.timer.Stop() }

func (w *watchdog) restart() {
	w.extension.Store(0)
	w.timer.Reset(w.timeout)
}

func (w *watchdog) end() {
	w.pause()
	w.cancel(nil)
}

// A link is the network path that the uploads of a store share. It is safe for concurrent use.
type link struct {
	// bufferedBytes is the most that the sockets of the running uploads can hold together.
	bufferedBytes atomic.Int64
}

// watchUpload starts the watchdog of an upload, and returns the function that ends it. The upload also gets the time in which the buffers
// of the other uploads drain. On a slow link, all of them would otherwise time out together, at every attempt.
func (l *link) watchUpload(ctx context.Context, size int64) (_ context.Context, _ *watchdog, end func()) {
	buffered := min(size, maxBufferedBytes)
	l.bufferedBytes.Add(buffered)
	ctx, w := startExtensibleWatchdog(ctx, stallTimeout+estimateDrain(size), func() time.Duration {
		return estimateDrain(l.bufferedBytes.Load() - buffered)
	})
	return ctx, w, func() {
		w.end()
		l.bufferedBytes.Add(-buffered)
	}
}

func estimateDrain(bytes int64) time.Duration { return time.Duration(bytes>>20) * drainTimeout }
