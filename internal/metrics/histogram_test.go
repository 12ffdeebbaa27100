package metrics

import (
	"math"
	"testing"
	"time"

	"pgregory.net/rapid"
)

// TestBoundsAreRound checks that bucket bounds are round numbers, since people read them and alert rules refer to
// them.
func TestBoundsAreRound(t *testing.T) {
	for i, b := range bounds {
		digits := int64(b)
		for digits%10 == 0 {
			digits /= 10
		}
		if digits != 1 && digits != 25 && digits != 5 && digits != 6 {
			t.Errorf("%v is not a round duration", b)
		}
		if i > 0 && b < 2*bounds[i-1] {
			t.Errorf("bound %v is less than twice %v, but bucket requires bounds to at least double", b, bounds[i-1])
		}
	}
}

// linearBucket is the reference implementation of bucket. It returns the first bound that is not below d.
func linearBucket(d time.Duration) int {
	for i, b := range bounds {
		if d <= b {
			return i
		}
	}
	return len(bounds)
}

func TestBucketAtBoundaries(t *testing.T) {
	durations := []time.Duration{0, 1, math.MaxInt64}
	for _, b := range bounds {
		durations = append(durations, b-1, b, b+1)
	}
	for bits := range 63 {
		durations = append(durations, 1<<bits-1, 1<<bits, 1<<bits+1)
	}
	for _, d := range durations {
		if got, want := bucket(d), linearBucket(d); got != want {
			t.Errorf("%d ns is in bucket %d, want %d", d, got, want)
		}
	}
}

func TestBucketMatchesLinearSearch(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		d := time.Duration(rapid.Int64Min(0).Draw(rt, "ns"))
		if got, want := bucket(d), linearBucket(d); got != want {
			rt.Fatalf("%d ns is in bucket %d, want %d", d, got, want)
		}
	})
}

func TestHistogramExposition(t *testing.T) {
	m := New(Options{})
	for _, d := range []time.Duration{
		-time.Second, 0, 25 * time.Microsecond, 25*time.Microsecond + 1,
		time.Millisecond, 60 * time.Second, 60*time.Second + 1, math.MaxInt64,
	} {
		m.Flush.Observe(d)
	}
	families, err := m.Gatherer().Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		if f.GetName() != LogFlushDuration.Name {
			continue
		}
		h := f.GetMetric()[0].GetHistogram()
		if h.GetSampleCount() != 8 {
			t.Errorf("count %d, want 8", h.GetSampleCount())
		}
		got := map[float64]uint64{}
		for _, b := range h.GetBucket() {
			got[b.GetUpperBound()] = b.GetCumulativeCount()
		}
		for bound, want := range map[float64]uint64{
			0.000025: 3, 0.00005: 4, 0.0005: 4, 0.001: 5, 0.0025: 5, 25: 5, 60: 6,
		} {
			if n, ok := got[bound]; !ok || n != want {
				t.Errorf("bucket %v holds %d, want %d (all: %v)", bound, n, want, got)
			}
		}
		return
	}
	t.Fatal("the histogram isn't exposed")
}

func BenchmarkObserve(b *testing.B) {
	var h Histogram
	b.ReportAllocs()
	for i := range b.N {
		h.Observe(time.Duration(i))
	}
}
