package throttle

import (
	"testing"
	"testing/synctest"
	"time"
)

// transfer records chunks as fast as the rate allows and returns the elapsed time.
func transfer(r *Rate, chunks, bytes int) time.Duration {
	began := time.Now()
	for range chunks {
		for d := r.Delay(); d > 0; d = r.Delay() {
			time.Sleep(d)
		}
		r.Record(bytes)
	}
	return time.Since(began)
}

func TestRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r Rate
		if d := transfer(&r, 100, 1<<30); d != 0 {
			t.Errorf("100 GiB without a rate limit took %v, want 0", d)
		}
		r.Set(1000)
		if d := transfer(&r, 11, 5000); d != 50*time.Second {
			t.Errorf("50 kB at 1 kB/s took %v, want 50s", d)
		}
		time.Sleep(time.Hour) // idle time earns no credit
		if d := transfer(&r, 11, 100); d != time.Second {
			t.Errorf("1 kB at 1 kB/s took %v, want 1s", d)
		}
		r.Record(1 << 40)
		r.Set(0)
		if r.Delay() <= 0 {
			t.Error("got no delay at a rate of 0")
		}
		r.Set(Unbounded)
		if d := r.Delay(); d != 0 {
			t.Errorf("delay after the rate change: got %v, want 0", d)
		}
	})
}

func TestReserve(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r Rate
		check := func(name string, bytes int, want time.Duration) {
			t.Helper()
			if got := r.Reserve(bytes, time.Second); got != want {
				t.Errorf("%s: got a delay of %v, want %v", name, got, want)
			}
		}
		r.Reset(1000)
		check("within the burst", 1000, 0)
		check("beyond the burst", 5000, 5*time.Second)
		time.Sleep(time.Hour)
		check("after idle time", 3000, 2*time.Second)
		r.Reset(1000)
		check("after a reset to the same limit", 1000, 0)
		r.Reset(0.5)
		check("fractional limit", 2, 3*time.Second)
		r.Reset(Unbounded)
		check("no limit", 1<<30, 0)
	})
}
