package renewal_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/security/renewal"
)

// service issues the number of each request as its credential.
type service struct {
	t     *testing.T
	cache renewal.Cache[int]

	mu       sync.Mutex
	version  string
	lifetime time.Duration // 0 if it is unknown
	err      error
	isSilent bool
	requests int
}

func withService(t *testing.T, test func(s *service)) {
	synctest.Test(t, func(t *testing.T) {
		test(&service{t: t, lifetime: time.Hour})
		time.Sleep(time.Minute) // until the last request has ended
	})
}

func (s *service) change(f func()) {
	synctest.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *service) request() renewal.Request[int] {
	return renewal.Request[int]{Service: "the service", Timeout: 10 * time.Second, Version: s.version, Send: s.send}
}

func (s *service) send(ctx context.Context) (_ int, expiry time.Time, _ error) {
	s.mu.Lock()
	s.requests++
	number, lifetime, err, isSilent := s.requests, s.lifetime, s.err, s.isSilent
	s.mu.Unlock()
	if isSilent {
		<-ctx.Done()
		return 0, expiry, context.Cause(ctx)
	}
	time.Sleep(time.Millisecond)
	if lifetime != 0 {
		expiry = time.Now().Add(lifetime)
	}
	return number, expiry, err
}

// expect gets the credential after a wait, and compares it or the error with want. It returns how long that took.
func (s *service) expect(after time.Duration, want any) time.Duration {
	s.t.Helper()
	time.Sleep(after)
	began := time.Now()
	credential, err := s.cache.Get(s.t.Context(), s.request())
	got := fmt.Sprint(credential)
	if err != nil {
		got = err.Error()
	}
	if got != fmt.Sprint(want) {
		s.t.Errorf("got %s, want %v", got, want)
	}
	return time.Since(began)
}

// countRequests uses the credential ten times a second, and returns the number of requests that this causes.
func (s *service) countRequests(during time.Duration) (count int) {
	s.change(func() { count = -s.requests })
	for began := time.Now(); time.Since(began) < during; time.Sleep(100 * time.Millisecond) {
		_, _ = s.cache.Get(s.t.Context(), s.request())
	}
	s.change(func() { count += s.requests })
	return count
}

func TestConnectionsShareOneCredentialUntilItNearsExpiry(t *testing.T) {
	withService(t, func(s *service) {
		var connections sync.WaitGroup
		for range 100 {
			connections.Go(func() { s.expect(0, 1) })
		}
		connections.Wait()
		s.expect(47*time.Minute, 1)
		s.expect(time.Second, 1)
		if waited := s.expect(2*time.Minute, 1); waited > 0 {
			s.t.Errorf("a login has waited %v for the renewal of a valid credential", waited)
		}
		s.expect(time.Second, 2)
		s.expect(time.Hour-5*time.Second, 3) // The old one could expire on its way.
	})
}

func TestFailedRenewalKeepsAValidCredential(t *testing.T) {
	withService(t, func(s *service) {
		s.expect(0, 1)
		s.change(func() { s.err = errors.New("outage") })
		time.Sleep(50 * time.Minute)
		if count := s.countRequests(9 * time.Minute); count < 30 || count > 40 {
			s.t.Errorf("%d requests in nine minutes", count)
		}
		if failure := s.cache.Renew(s.request()); failure == nil || failure.IsRefusal || time.Since(failure.Since) < 8*time.Minute {
			s.t.Errorf("the failure is reported as %+v", failure)
		}
		s.expect(55*time.Second, 1)
		s.expect(time.Minute, "outage")
		s.change(func() { s.err, s.requests = nil, 100 })
		s.expect(16*time.Second, 101)
	})
}

func TestRenewNeedsNoLogin(t *testing.T) {
	withService(t, func(s *service) {
		s.expect(0, 1)
		time.Sleep(50 * time.Minute)
		if failure := s.cache.Renew(s.request()); failure != nil {
			s.t.Error(failure)
		}
		s.change(func() { s.err = errors.New("outage") })
		s.expect(30*time.Minute, 2)
	})
}

func TestSilentServiceDelaysLoginsOnlyBriefly(t *testing.T) {
	withService(t, func(s *service) {
		s.change(func() { s.isSilent = true })
		ctx, cancel := context.WithTimeout(s.t.Context(), time.Second)
		defer cancel()
		if _, err := s.cache.Get(ctx, s.request()); fmt.Sprint(err) != "the service has not responded yet" {
			s.t.Errorf("an impatient caller got %v", err)
		}
		s.expect(0, "no response within 10s")
		if waited := s.expect(time.Second, "no response within 10s"); waited != 2*time.Second {
			s.t.Errorf("the next login has waited %v", waited)
		}
		s.change(func() { s.isSilent = false })
		s.expect(10*time.Second, 3)
	})
}

func TestRefusedSecretIsRepeatedRarelyUntilItChanges(t *testing.T) {
	withService(t, func(s *service) {
		s.change(func() { s.err = renewal.Refused(errors.New("wrong key"), 20*time.Minute) })
		if count := s.countRequests(150 * time.Minute); count != 4 { // after 0, 20, 60 and 140 minutes
			s.t.Errorf("%d requests", count)
		}
		s.change(func() { s.err = nil })
		s.expect(0, "wrong key")
		s.change(func() { s.version = "new" })
		s.expect(0, 5)
	})
}

func TestRejectedCredentialIsRenewedOnceAMinute(t *testing.T) {
	withService(t, func(s *service) {
		s.expect(0, 1)
		time.Sleep(10 * time.Minute)
		s.cache.NoteRejection()
		s.expect(0, 2)
		s.cache.NoteRejection()
		s.expect(renewal.RejectedReuse-time.Second, 2)
		s.expect(time.Second, 3)
	})
}

func TestCredentialWithoutUsableExpiry(t *testing.T) {
	for _, lifetime := range []time.Duration{0, -time.Hour} {
		withService(t, func(s *service) {
			s.change(func() { s.lifetime = lifetime })
			s.expect(0, 1)
			s.expect(4*time.Minute, 1)
			s.expect(time.Minute, 2)
			s.change(func() { s.err = errors.New("outage") })
			s.expect(24*time.Hour, 2)
		})
	}
}

func TestFileVersionFollowsOnlyTheContents(t *testing.T) {
	path := filepath.Join(t.TempDir(), "secret")
	contentsByVersion := map[string]string{renewal.FileVersion(path): "missing"}
	for _, contents := range []string{"", "a", "b", "a"} {
		if err := os.WriteFile(path, []byte(contents), 0o600); err != nil {
			t.Fatal(err)
		}
		contentsByVersion[renewal.FileVersion(path)] = contents
	}
	if len(contentsByVersion) != 4 {
		t.Errorf("got %q", contentsByVersion)
	}
}
