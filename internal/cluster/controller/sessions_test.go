package controller

import (
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
)

// TestPausedControllerDoesNotExpireSessions pauses the controller, so that heartbeats sent meanwhile are still
// unread.
func TestPausedControllerDoesNotExpireSessions(t *testing.T) {
	img := imageWithRacks(t, "", "")
	s, now := newSessions(testSession), time.Unix(0, 0)
	expired := func() bool { return s.fenceReason(img, img.Broker(1), now) != "" }
	advance := func(d, every time.Duration) {
		for end := now.Add(d); now.Before(end); {
			now = now.Add(every)
			s.check(img, now)
		}
	}
	advance(time.Second, minCheckInterval)
	s.recordHeartbeat(img, img.Broker(1), 1, now)
	advance(2*time.Second, minCheckInterval)
	advance(10*time.Second, 10*time.Second)
	if expired() {
		t.Error("the pause counted against the session")
	}
	advance(900*time.Millisecond, minCheckInterval)
	if expired() {
		t.Error("session expired before queued heartbeats could be read")
	}
	advance(testSession, minCheckInterval)
	if !expired() {
		t.Error("session of a silent broker did not expire")
	}
	// Slightly late checks on a busy host must not keep a dead broker's session alive.
	s.recordHeartbeat(img, img.Broker(1), 1, now)
	advance(testSession+time.Second, 3*minCheckInterval)
	if !expired() {
		t.Error("session of a silent broker did not expire on a busy controller")
	}
}

// TestInFlightHeartbeatDoesNotClearSuspicion covers a heartbeat that was in flight when its sender died.
func TestInFlightHeartbeatDoesNotClearSuspicion(t *testing.T) {
	img := imageWithRacks(t, "")
	b := img.Broker(1)
	s, now := newSessions(testSession), time.Unix(0, 0)
	probes := func() int {
		suspects, _ := s.check(img, now)
		return len(suspects)
	}
	s.suspect(img, b, now)
	s.recordHeartbeat(img, b, 1, now)
	if probes() != 1 {
		t.Fatal("heartbeat cleared the suspicion before a probe")
	}
	s.recordProbe(b, true)
	s.recordHeartbeat(img, b, 1, now)
	if reason := s.fenceReason(img, b, now); reason != "" {
		t.Errorf("fenced despite a later heartbeat: %s", reason)
	}
	now = now.Add(minCheckInterval)
	if probes() != 1 {
		t.Error("no new probe after a heartbeat contradicted the last one")
	}
	s.recordProbe(b, false)
	s.recordHeartbeat(img, b, 1, now)
	now = now.Add(time.Minute)
	if probes() != 0 {
		t.Error("live broker is still suspected")
	}
	other := &metadata.Broker{ID: 1, Epoch: 9}
	s.suspect(img, other, now)
	s.recordProbe(b, true)
	if s.fenceReason(img, other, now) != "" {
		t.Error("probe of the previous registration affected the new one")
	}
}

// TestIdleControllerWakesOnlyWhenDue checks that checks are infrequent but not late.
func TestIdleControllerWakesOnlyWhenDue(t *testing.T) {
	img := imageWithRacks(t, "", "")
	s, now, checks := newSessions(testSession), time.Unix(0, 0), 0
	lastHeartbeat := now
	next := now
	for end := now.Add(time.Minute); now.Before(end); now = earlier(next, lastHeartbeat.Add(testSession/6)) {
		if !now.Before(next) {
			_, next = s.check(img, now)
			checks++
		}
		if now.Sub(lastHeartbeat) >= testSession/6 {
			lastHeartbeat = now
			s.recordHeartbeat(img, img.Broker(1), 1, now)
			s.recordHeartbeat(img, img.Broker(2), 1, now)
		}
	}
	if limit := int(5 * time.Minute / testSession); checks > limit {
		t.Errorf("%d checks in a minute, want at most %d", checks, limit)
	}
	for s.fenceReason(img, img.Broker(1), now) == "" {
		_, now = s.check(img, now)
	}
	if late := now.Sub(lastHeartbeat) - testSession; late > minCheckInterval {
		t.Errorf("session expiry was detected %v late", late)
	}
	s.recordHeartbeat(img, img.Broker(1), 1, now)
	s.recordProbe(img.Broker(1), true)
	if _, next = s.check(img, now); next.Sub(now) > minCheckInterval {
		t.Errorf("unfenced dead broker is rechecked after %v", next.Sub(now))
	}
}
