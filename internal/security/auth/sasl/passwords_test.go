package sasl

import (
	"context"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

func TestPlainWithSCRAMUsers(t *testing.T) {
	const static = PlainLoginModule + ` required user_bob="b";`
	creds := newCredentials(t) // alice has only a SHA-512 credential
	for _, c := range []struct {
		mechanisms, mode, jaas string
		allowed                bool
	}{
		{"PLAIN,SCRAM-SHA-256,SCRAM-SHA-512", "auto", "", true},
		{"PLAIN,SCRAM-SHA-512", "auto", static, false},
		{"PLAIN,SCRAM-SHA-512", "true", static, true},
		{"PLAIN,SCRAM-SHA-512", "true", PlainLoginModule + ` required user_alice="other";`, false},
		{"PLAIN,SCRAM-SHA-256", "true", "", false},
		{"PLAIN", "true", "", true},
	} {
		_, m := newMechanism(t, Plain, config.Map{
			"sasl.enabled.mechanisms": c.mechanisms, "sasl.plain.scram.users.enable": c.mode, "sasl.jaas.config": c.jaas,
		}, testOptions())
		for message, want := range map[string]bool{
			"\x00alice\x00alice-secret": c.allowed, "\x00alice\x00x": false, "bob\x00alice\x00alice-secret": false,
		} {
			if step := m.NewExchange(netip.Addr{}).Next(t.Context(), creds, []byte(message)); (nameOf(step) == "alice") != want {
				t.Errorf("%+v, %q: got %+v", c, message, step)
			}
		}
	}
}

// slowPlain is PLAIN with a key derivation that takes a microsecond of virtual time per iteration, or two for SHA-512.
// The stored key of a user is its password.
type slowPlain struct {
	mechanism *Mechanism
	passwords *Passwords
	creds     Credentials
	users     []*protocol.UserScramCredentialRecord
	busy      time.Duration
}

func newSlowPlain(t *testing.T) *slowPlain {
	creds := newCredentials(t)
	creds.users = []*protocol.UserScramCredentialRecord{
		{Name: "a", Mechanism: SCRAMSHA256Type, Iterations: 4096, StoredKey: []byte("a")},
		{Name: "b", Mechanism: SCRAMSHA256Type, Iterations: 16384, StoredKey: []byte("b")},
		{Name: "c", Mechanism: SCRAMSHA512Type, Iterations: 8192, StoredKey: []byte("c")},
	}
	o := testOptions()
	s := &slowPlain{passwords: o.Passwords, creds: creds, users: creds.users}
	o.Passwords.derive = func(password string, c *protocol.UserScramCredentialRecord) []byte {
		work := time.Duration(c.Iterations) * time.Duration(c.Mechanism) * time.Microsecond
		s.busy += work
		time.Sleep(work)
		return []byte(password)
	}
	_, s.mechanism = newMechanism(t, Plain, config.Map{
		"sasl.plain.scram.users.enable": "true", "sasl.jaas.config": PlainLoginModule + " required user_static=s;",
	}, o)
	return s
}

func (s *slowPlain) logIn(ctx context.Context, peer, user, password string) (Step, time.Duration) {
	start := time.Now()
	step := s.mechanism.NewExchange(netip.MustParseAddr(peer)).Next(ctx, s.creds, []byte("\x00"+user+"\x00"+password))
	return step, time.Since(start)
}

func TestPlainHidesUnknownUsers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSlowPlain(t)
		s.logIn(t.Context(), "::1", "a", "a") // a cached user
		time.Sleep(time.Second)
		unknown, want := s.logIn(t.Context(), "::1", "unknown", "x")
		for _, user := range []string{"a", "b", "c", "static"} {
			time.Sleep(time.Second)
			if step, took := s.logIn(t.Context(), "::1", user, "x"); took != want || step.Err.Message != unknown.Err.Message {
				t.Errorf("%s: %q after %v, but an unknown user %q after %v", user, step.Err.Message, took, unknown.Err.Message, want)
			}
		}
	})
}

func TestPlainFlood(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSlowPlain(t)
		s.logIn(t.Context(), "2001:db8::1", "a", "a")
		ctx, stop := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		for i := range 200 {
			peer := netip.AddrFrom16([16]byte{0x20, 0x01, 0x0d, 0xb8, 15: byte(i)}).String()
			wg.Go(func() {
				for ctx.Err() == nil {
					s.logIn(ctx, peer, "b", "guess")
				}
			})
		}
		time.Sleep(10 * time.Second)
		if step, took := s.logIn(ctx, "2001:db8::1", "a", "a"); step.Err != nil || took != 0 {
			t.Errorf("a returning user in the attacker's network: %v after %v", step.Err, took)
		}
		if step, took := s.logIn(ctx, "10.0.0.1", "c", "c"); step.Err != nil || took > 300*time.Millisecond {
			t.Errorf("a first login from another network: %v after %v", step.Err, took)
		}
		stop()
		wg.Wait()
		if s.busy > 2700*time.Millisecond || len(s.passwords.queues) > 0 {
			t.Errorf("key derivation ran for %v of 10 s, and %d queues remain", s.busy, len(s.passwords.queues))
		}
		s.users[0].StoredKey = []byte("changed")
		if step, _ := s.logIn(t.Context(), "::1", "a", "a"); step.Err == nil || !strings.Contains(step.Err.Reason, "wrong password") {
			t.Errorf("a changed password is still cached: %+v", step)
		}
	})
}
