package perf

import (
	"context"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestHistogramError(t *testing.T) {
	for name, draw := range map[string]func(*rand.Rand) time.Duration{
		"uniform": func(r *rand.Rand) time.Duration {
			return time.Duration(r.Int64N(int64(time.Second)))
		},
		"exponential": func(r *rand.Rand) time.Duration {
			return time.Duration(r.ExpFloat64() * float64(time.Millisecond))
		},
		"wide": func(r *rand.Rand) time.Duration {
			return time.Duration(r.Uint64() >> (1 + r.IntN(62)))
		},
	} {
		t.Run(name, func(t *testing.T) {
			rnd := rand.New(rand.NewPCG(1, 2))
			var h histogram
			all := make([]time.Duration, 100_000)
			for i := range all {
				all[i] = draw(rnd)
				h.record(all[i])
			}
			slices.Sort(all)
			for _, q := range []float64{0.001, 0.1, 0.5, 0.9, 0.99, 0.999, 0.9999, 1} {
				exact := all[max(int(q*float64(len(all))+0.5), 1)-1]
				got := h.quantile(q)
				if diff := float64(got-exact) / max(float64(exact), 1); diff < -0.01 ||
					diff > 0.01 {
					t.Errorf("quantile %v is %v; want %v within 1 %%, not %.2f %%", q, got, exact,
						100*diff)
				}
			}
			if h.max != all[len(all)-1] || h.quantile(1) > h.max {
				t.Errorf("max is %v, quantile 1 is %v; want %v", h.max, h.quantile(1),
					all[len(all)-1])
			}
		})
	}
}

func TestHistogramBuckets(t *testing.T) {
	last := -1
	for v := uint64(0); v < 1<<20; v++ {
		b := bucketOf(v)
		if b != last && b != last+1 {
			t.Fatalf("bucketOf(%d) = %d, want the previous bucket %d or the next", v, b, last)
		}
		last = b
		if got := bucketOf(bucketMiddle(b)); got != b {
			t.Fatalf("midpoint of bucket %d (%d) maps to bucket %d", b, bucketMiddle(b), got)
		}
	}
	var h histogram
	if got := bucketOf(1<<63 - 1); got >= len(h.counts) {
		t.Errorf("maximum duration maps to bucket %d, want less than %d", got, len(h.counts))
	}
}

func TestHistogramMergeAndEmpty(t *testing.T) {
	var a, b, both histogram
	if a.quantile(0.5) != 0 || a.mean() != 0 {
		t.Error("empty histogram has a nonzero median or mean")
	}
	for i := range 1000 {
		d := time.Duration(i) * time.Microsecond
		both.record(d)
		if i%2 == 0 {
			a.record(d)
		} else {
			b.record(d)
		}
	}
	a.record(-1)
	both.record(-1)
	a.merge(&b)
	if a != both {
		t.Error("merged histogram differs from the histogram of all values")
	}
}

func TestPacerDueTimes(t *testing.T) {
	p := pacer{start: time.Unix(1000, 0), rate: 3}
	for i, want := range map[int64]time.Duration{
		0: 0, 1: 333333333, 2: 666666666, 3: time.Second,
		3_000_000_000: 1_000_000_000 * time.Second,
	} {
		if got := p.due(i).Sub(p.start); got != want {
			t.Errorf("record %d is due after %v; want %v", i, got, want)
		}
	}
}

// TestPacerKeepsScheduleAfterStall checks that a stall does not shift the due times of later records.
func TestPacerKeepsScheduleAfterStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := pacer{start: time.Now(), rate: 100, sleep: time.Sleep}
		var late histogram
		for i := range int64(200) {
			due, err := p.wait(t.Context(), i)
			if err != nil {
				t.Fatal(err)
			}
			if want := p.start.Add(time.Duration(i) * 10 * time.Millisecond); !due.Equal(want) {
				t.Fatalf("record %d is due at %v; want %v", i, due, want)
			}
			late.record(time.Since(due))
			if i == 49 {
				time.Sleep(500 * time.Millisecond)
			}
		}
		if got := time.Since(p.start); got != 1990*time.Millisecond {
			t.Errorf("took %v; want 1.99s, because the pacer catches up after the stall", got)
		}
		if got := late.max; got != 490*time.Millisecond {
			t.Errorf("the latest record was %v late; want 490ms", got)
		}
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, cancel)
		if _, err := p.wait(ctx, 1000); err == nil || time.Since(p.start) != 2990*time.Millisecond {
			t.Errorf("interrupted wait returned %v after %v", err, time.Since(p.start))
		}
	})
}

// TestPreciseSleep would fail with Go's timers, which can be a millisecond late.
func TestPreciseSleep(t *testing.T) {
	sleep, done := preciseSleeper()
	defer done()
	var overshoot histogram
	for range 200 {
		began := time.Now()
		sleep(100 * time.Microsecond)
		overshoot.record(time.Since(began) - 100*time.Microsecond)
	}
	// The 10th percentile reflects the timer's precision; the rest reflects machine load.
	if slept := overshoot.quantile(0.1); runtime.GOOS == "linux" && slept > 500*time.Microsecond {
		t.Errorf("nine in ten sleeps overshoot by more than %v", slept)
	}
}
