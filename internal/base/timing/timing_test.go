package timing

import (
	"testing"
	"testing/synctest"
	"time"
)

// TestTimersAlign checks that periodic timers fire together regardless of when they started.
func TestTimersAlign(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var moments [3][]time.Time
		for i := range moments {
			time.Sleep(170 * time.Millisecond)
			go func() {
				for range 5 {
					time.Sleep(UntilNextTick(time.Second))
					moments[i] = append(moments[i], time.Now())
				}
			}()
		}
		time.Sleep(time.Minute)
		for i := range moments {
			for n, at := range moments[i] {
				if !at.Equal(moments[0][0].Add(time.Duration(n) * time.Second)) {
					t.Errorf("goroutine %d woke up at %v", i, at)
				}
			}
		}
	})
}

func TestUntilNextTick(t *testing.T) {
	for _, c := range []struct{ after, interval, want time.Duration }{
		{0, time.Second, time.Second},
		{300 * time.Millisecond, time.Second, 700 * time.Millisecond},
		{999 * time.Millisecond, time.Second, 1001 * time.Millisecond}, // not twice at once
		{700 * time.Millisecond, 500 * time.Millisecond, 300 * time.Millisecond},
		{7 * time.Second, 5 * time.Minute, 5 * time.Minute},
	} {
		synctest.Test(t, func(t *testing.T) {
			time.Sleep(c.after)
			if got := UntilNextTick(c.interval); got != c.want {
				t.Errorf("%v after the minute, %v is %v, want %v", c.after, c.interval, got, c.want)
			}
		})
	}
}
