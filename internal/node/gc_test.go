package node

import "testing"

func TestGCPercent(t *testing.T) {
	for _, c := range []struct {
		name            string
		live, scannable int64 // MiB
		want            int
	}{
		{"before the first collection", 0, 0, 200},
		{"idle broker", 4, 3, 200},
		{"mostly record buffers", 64, 4, 25},
		{"huge requests", 1000, 4, 10},
		{"many partitions", 300, 240, 160},
	} {
		if got := (heapStats{live: c.live << 20, scannable: c.scannable << 20}).gcPercent(); got != c.want {
			t.Errorf("%s: got GOGC=%d, want %d", c.name, got, c.want)
		}
	}
}

func TestIdleDetector(t *testing.T) {
	d, s := idleDetector{floor: 20 << 20}, heapStats{}
	for i, step := range []struct {
		allocated, retained int64 // MiB
		want                bool
	}{
		{0, 20, false},
		{0, 24, false}, // too little to gain
		{50, 90, false},
		{0, 90, false},
		{50, 90, false}, // a pause is not idleness
		{0, 90, false},
		{0, 90, true},
		{0, 22, false},
	} {
		s.allocated, s.retained = s.allocated+step.allocated<<20, step.retained<<20
		if got := d.shouldRelease(s); got != step.want {
			t.Errorf("check %d: got %v, want %v", i, got, step.want)
		}
	}
}
