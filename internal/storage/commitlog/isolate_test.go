package commitlog

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// orderedWaiter sends its name when it is marked.
type orderedWaiter struct {
	name   string
	marked chan string
}

func (w orderedWaiter) Mark() { w.marked <- w.name }

// On a slow disk every call is late. If its caller went first again, the others would never get a turn.
func TestIsolatorResumesLateCallerLast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in, dir := &Isolator{Timeout: time.Second}, &DirHealth{hasOtherDirs: true}
		slow := func(d time.Duration) bool { time.Sleep(d); return true }
		marked := make(chan string, 3)
		for _, name := range []string{"late", "second", "third", "late"} {
			if _, _, ok := Isolate(in, dir, orderedWaiter{name, marked}, slow, 2*time.Second); ok {
				t.Errorf("call of %s completed in time", name)
			}
		}
		got, want := []string{<-marked, <-marked, <-marked}, []string{"second", "third", "late"}
		if !slices.Equal(got, want) {
			t.Errorf("waiters were marked in the order %v, want %v", got, want)
		}
	})
}
