package throttle

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestJobYieldsOnlyToProducers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p Pacer
		run := func(step, minPause time.Duration, withProducers bool) time.Duration {
			began := time.Now()
			job := p.NewJob()
			for range 100 {
				time.Sleep(step)
				if withProducers {
					p.RecordProduce(time.Now())
				}
				if err := job.Yield(t.Context(), minPause); err != nil {
					t.Fatal(err)
				}
			}
			return (time.Since(began) / 100).Round(time.Millisecond)
		}
		expect := func(name string, got, want time.Duration) {
			if got != want {
				t.Errorf("%s: a step and its pause took %v, want %v", name, got, want)
			}
		}
		expect("without producers", run(time.Millisecond, 0, false), time.Millisecond)
		expect("with producers", run(time.Millisecond, 0, true), slowdown*time.Millisecond)
		expect("with a lower rate limit", run(time.Millisecond, 50*time.Millisecond, true), 51*time.Millisecond)
		expect("after a stall", run(time.Minute, 0, true), time.Minute+(slowdown-1)*maxStep-timerResolution)
		time.Sleep(ProducerWindow)
		expect("after the producers", run(time.Millisecond, 0, false), time.Millisecond)
	})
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
			p.RecordProduce(time.Now())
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
