package checkpoint

import (
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/remote/archive"
)

func TestSamplesAreSmallAndReachEveryObject(t *testing.T) {
	const objects = 100
	isSampled := make(map[int64]bool)
	for seed := range int64(100) {
		s := newSample(seed*7919, nil)
		for id := range int64(objects) {
			s.addCommitted(archive.Object{ID: id + 1})
		}
		if len(s.chosen) != maxSampledObjects {
			t.Fatalf("a sample has %d objects", len(s.chosen))
		}
		for _, o := range s.chosen {
			isSampled[o.ID] = true
		}
	}
	if len(isSampled) != objects {
		t.Errorf("100 samples have reached %d of %d objects", len(isSampled), objects)
	}
}

func TestSampleBudgetLastsForADay(t *testing.T) {
	var budget sampleBudget
	large := archive.Object{Size: sampleBytesPerDay / 2}
	for i, c := range []struct {
		clock time.Duration
		want  bool
	}{{0, true}, {time.Hour, true}, {23 * time.Hour, false}, {24 * time.Hour, true}} {
		if got := budget.spend(archive.Name{ClockMs: c.clock.Milliseconds()}, large); got != c.want {
			t.Errorf("object %d at %v: got %v", i, c.clock, got)
		}
	}
}
