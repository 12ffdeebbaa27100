package retention

import (
	"testing"
	"time"
)

func TestShare(t *testing.T) {
	for _, c := range []struct {
		name                      string
		rules                     Rules
		localReplicas, partitions int
		want                      int64
	}{
		{"no rule", Rules{Unlimited, Unlimited}, 1, 1, Unlimited},
		{"a percentage of the broker's budget", Rules{12.5, Unlimited}, 0, 4, 1250},
		{"nothing", Rules{0, Unlimited}, 1, 1, 0},
		{"topic limit, all partitions local", Rules{Unlimited, 800}, 4, 4, 800},
		{"topic limit, some partitions local", Rules{Unlimited, 800}, 1, 4, 200},
		{"the smaller of both", Rules{1, 800}, 4, 4, 100},
	} {
		if got := c.rules.Share(10_000, c.localReplicas, c.partitions); got != c.want {
			t.Errorf("%s: %d, want %d", c.name, got, c.want)
		}
	}
}

func TestSegmentBytes(t *testing.T) {
	for _, c := range []struct {
		limit int64
		logs  int
		want  int64
	}{
		{Unlimited, 4, 0},
		{64 << 20, 4, 4 << 20},
		{8 << 20, 4, 1 << 20}, // never less than Kafka allows
	} {
		if got := SegmentBytes(c.limit, c.logs); got != c.want {
			t.Errorf("limit %d, %d logs: %d, want %d", c.limit, c.logs, got, c.want)
		}
	}
}

// TestSpeculationFitsAboveCeiling checks that producers are not throttled if the file system preallocates a whole segment for
// every log at the same moment.
func TestSpeculationFitsAboveCeiling(t *testing.T) {
	for _, logs := range []int{1, 30, 1000, 10_000} {
		d := Disk{Total: 100 << 30, Reserve: 512 << 20, Ceiling: 85, Speculates: true}
		size := d.Thresholds().Ceiling
		d.Others = int64(logs) * d.SegmentBytes(0, logs, size/int64(logs))
		if throttle := d.Thresholds().Throttle; size > throttle {
			t.Errorf("%d logs preallocate %d bytes, which lowers the throttle threshold to %d, below their size of %d", logs, d.Others, throttle, size)
		}
	}
}

// TestRamp checks that a lower limit is approached from the topic's current size over the grace period, and that a
// higher one applies immediately.
func TestRamp(t *testing.T) {
	var r Ramp
	for _, c := range []struct {
		at, limit, size, want int64
	}{
		{0, 100, 400, 400}, // the first limit also ramps, so a restart causes no sudden loss
		{500, 100, 300, 250},
		{1000, 100, 250, 100},
		{2000, 50, 90, 90}, // partitions were added
		{2500, 50, 90, 70},
		{2500, 20, 90, 70}, // and again
		{3500, 20, 90, 20},
		{3600, 200, 20, 200},
		{3700, Unlimited, 200, Unlimited},
		{3800, 100, 900, 900},
	} {
		if got := r.At(c.at, c.limit, c.size, time.Second); got != c.want {
			t.Errorf("at %d ms, limit %d, %d held: %d, want %d", c.at, c.limit, c.size, got, c.want)
		}
	}
}

// TestThrottle checks that throttling starts halfway between the ceiling and the reserve, and without
// early deletion in the last 5% before the reserve.
func TestThrottle(t *testing.T) {
	d := Disk{Total: 1000, Reserve: 50, Ceiling: 85}
	for used, want := range map[int64]float64{0: 0, 850: 0, 900: 0, 925: 0.5, 950: 1, 999: 1} {
		if got := d.Thresholds().throttle(used); got != want {
			t.Errorf("%d of 1000 bytes used: %v, want %v", used, got, want)
		}
	}
	d.Ceiling = 100
	d.Total = 1050
	for used, want := range map[int64]float64{0: 0, 950: 0, 975: 0.5, 1000: 1} {
		if got := d.Thresholds().throttle(used); got != want {
			t.Errorf("%d of 1050 bytes used without early deletion: %v, want %v", used, got, want)
		}
	}
}

func TestHeavyWriterIsThrottledFirst(t *testing.T) {
	for size, want := range map[int64][2]float64{925: {0.5, 0}, 950: {1, 1}} {
		o := Decide(&State{
			Disks:  []Disk{{Total: 1000, Reserve: 50, Ceiling: 85, Growth: map[int]int64{0: 100, 1: 1}}},
			Topics: []Topic{{Limit: Unlimited}, {Limit: Unlimited}}, Logs: []Log{{Bytes: size}, {Topic: 1}},
		}).Disks[0]
		if got := [2]float64{o.TopicThrottle(0), o.TopicThrottle(1)}; got != want {
			t.Errorf("size %d: got %v, want %v", size, got, want)
		}
	}
}

// TestNewReplicaMustFitItsShare covers retention.percent, which is smaller on a smaller broker.
func TestNewReplicaMustFitItsShare(t *testing.T) {
	for lag, want := range map[int64]int{100 * mb: 0, 200 * mb: 1} {
		p := Decide(&State{
			Disks:  []Disk{{Total: 1000 * mb, Ceiling: 85}},
			Topics: []Topic{{Limit: 100 * mb, LimitIsLocal: true}}, Logs: []Log{{Role: New, Lag: lag}},
		})
		if len(p.Paused) != want {
			t.Errorf("lag %d: got %+v", lag, p.Paused)
		}
	}
}
