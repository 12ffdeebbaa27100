package replica

import "testing"

// TestStats checks a healthy partition and one whose log has failed. Stats reports the failure immediately, before
// the next request changes the role.
func TestStats(t *testing.T) {
	f := newFixture(t, fixtureOptions{})
	f.create("t", 1)
	p := f.partition("t", 0)
	f.mustAppend(p, 3, 10)
	s := p.Stats()
	if !s.Leading || s.Offline || s.Leader != self || s.HighWatermark != 3 || s.Log != p.Log() ||
		s.Replicas != 1 || len(s.ISRState.ISR) != 1 || s.MinISR != 1 || s.Waiting != 0 {
		t.Errorf("unexpected stats for an online partition: %+v", s)
	}
	if err := f.dirs.Delete(p.Log()); err != nil {
		t.Fatal(err)
	}
	if s := p.Stats(); s.Leading || !s.Offline || s.Leader != self {
		t.Errorf("unexpected stats for an offline partition: %+v", s)
	}
}
