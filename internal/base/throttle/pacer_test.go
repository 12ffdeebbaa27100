package throttle

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestJobYieldsInProportionToProducers(t *testing.T) {
	const step = 10 * time.Millisecond
	for name, c := range map[string]struct{ step, appends, minPause, want time.Duration }{
		"without producers":       {step: step, want: step},
		"with a light load":       {step: step, appends: 10 * time.Microsecond, want: step},
		"with a moderate load":    {step: step, appends: 2 * time.Millisecond, want: step + producerWeight()*2*time.Millisecond},
		"with stalled appends":    {step: step, appends: time.Second, want: maxSlowdown * step},
		"with a lower rate limit": {step: step, appends: time.Millisecond, minPause: 5 * step, want: 6 * step},
		"after a stalled step":    {step: time.Minute, appends: time.Second, want: time.Minute + (maxSlowdown-1)*maxStep - timerResolution},
	} {
		synctest.Test(t, func(t *testing.T) {
			var p Pacer
			began := time.Now()
			job := p.NewJob()
			for range 100 {
				time.Sleep(c.step)
				if c.appends > 0 {
					p.RecordProduce(time.Now().Add(-c.appends))
				}
				if err := job.Yield(t.Context(), c.minPause); err != nil {
					t.Fatal(err)
				}
			}
			if got := (time.Since(began) / 100).Round(time.Millisecond); got != c.want {
				t.Errorf("%s: a step and its pause took %v, want %v", name, got, c.want)
			}
			time.Sleep(ProducerWindow)
			if pause := job.Charge(step); pause != 0 {
				t.Errorf("%s: paused for %v after the producers had stopped", name, pause)
			}
		})
	}
}

// A job that needs 90% of the time to keep up with its producers must still finish.
func TestBacklogEndsUnderHeavyLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p Pacer
		var backlog Backlog
		job := p.NewJob()
		began := time.Now()
		for done := time.Millisecond; time.Since(began) < 3*time.Second; done += time.Millisecond {
			time.Sleep(time.Millisecond)
			p.RecordProduce(time.Now().Add(-time.Second))
			remaining := 100*time.Millisecond + time.Since(began)*9/10 - done
			if remaining <= 0 {
				return
			}
			if backlog.AllowsPause(int64(remaining)) {
				time.Sleep(job.Charge(time.Millisecond))
			}
		}
		t.Error("the job did not finish")
	})
}
