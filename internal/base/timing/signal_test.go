package timing

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestSleep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for _, c := range []struct {
			d, elapsed time.Duration
			result     bool
		}{{-time.Second, 0, true}, {time.Second, time.Second, true}, {time.Hour, 59 * time.Second, false}, {0, 0, false}} {
			start := time.Now()
			if result := Sleep(ctx, c.d); result != c.result || time.Since(start) != c.elapsed {
				t.Errorf("%+v: got %v after %v", c, result, time.Since(start))
			}
		}
	})
}
