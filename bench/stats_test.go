package main

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func TestHistogramQuantilesAreWithinTwoPercent(t *testing.T) {
	rnd := rand.New(rand.NewPCG(3, 4))
	var h histogram
	var all []int64
	for range 100_000 {
		ns := int64(rnd.ExpFloat64() * 1e6)
		all = append(all, ns)
		h.add(ns)
	}
	slices.Sort(all)
	for _, q := range []float64{0.01, 0.5, 0.99, 0.999} {
		want := float64(all[int(q*float64(len(all)))-1])
		got := float64(h.quantile(q))
		if got < want*0.98 || got > want*1.02 {
			t.Errorf("quantile %v: got %v, want %v", q, got, want)
		}
	}
	if h.quantile(1) != all[len(all)-1] {
		t.Errorf("max: got %d, want %d", h.quantile(1), all[len(all)-1])
	}
}

func TestBucketsAreContiguous(t *testing.T) {
	last := -1
	for ns := int64(0); ns < 1<<20; ns++ {
		i := bucket(ns)
		if i != last && i != last+1 {
			t.Fatalf("%d ns is in bucket %d, want the previous bucket %d or the next", ns, i, last)
		}
		if ns > bucketEnd(i) {
			t.Fatalf("%d ns exceeds its bucket's upper bound %d", ns, bucketEnd(i))
		}
		last = i
	}
}
