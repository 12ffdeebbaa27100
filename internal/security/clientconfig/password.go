package clientconfig

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	kgosasl "github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/travisjeffery/jocko/internal/security/auth/sasl"
	"github.com/travisjeffery/jocko/internal/security/renewal"
)

// NewPasswordMechanism returns the PLAIN or SCRAM mechanism with the given name. If token is set, user and password
// are the ID and HMAC of a delegation token. It fails for another name, or if the user or the password is empty.
func NewPasswordMechanism(name, user, password string, token bool) (kgosasl.Mechanism, error) {
	credentials := scram.Auth{User: user, Pass: password, IsToken: token}
	var mechanism kgosasl.Mechanism
	switch name {
	case sasl.Plain:
		mechanism = plain.Auth{User: user, Pass: password}.AsMechanism()
	case sasl.SCRAMSHA256:
		mechanism = credentials.AsSha256Mechanism()
	case sasl.SCRAMSHA512:
		mechanism = credentials.AsSha512Mechanism()
	default:
		return nil, fmt.Errorf("%s=%s: want PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER or GSSAPI", SASLMechanism, name)
	}
	if user == "" || password == "" {
		return nil, fmt.Errorf("%s: %s needs a username and a password", SASLJAASConfig, name)
	}
	return mechanism, nil
}

// findPasswordWaits returns the first and the longest wait after a broker has rejected a password. Each rejection doubles the wait.
func findPasswordWaits(mechanism string) (first, longest time.Duration) {
	if mechanism == sasl.Plain { // The broker may check the password with a directory that locks accounts.
		return time.Minute, 20 * time.Minute
	}
	return 2 * time.Second, time.Minute // Brokers check SCRAM themselves, and one that has just started may not know its users yet.
}

// A PasswordError is a broker's last rejection of a password, which is not sent to that broker again until RetryAt.
type PasswordError struct {
	RetryAt time.Time
	err     error
	wait    time.Duration
}

func (e PasswordError) Error() string { return e.err.Error() }

// Unwrap returns the broker's error.
func (e PasswordError) Unwrap() error { return e.err }

// passwordLogin is PLAIN or SCRAM. It holds back a password that a broker has rejected.
type passwordLogin struct {
	kgosasl.Mechanism
	mu         sync.Mutex
	rejections map[string]PasswordError // by the broker's address, so that one misconfigured broker does not block the others
}

// Authenticate implements sasl.Mechanism. It fails with a PasswordError while the password is held back.
func (l *passwordLogin) Authenticate(ctx context.Context, addr string) (kgosasl.Session, []byte, error) {
	l.mu.Lock()
	last := l.rejections[addr]
	l.mu.Unlock()
	if time.Now().Before(last.RetryAt) {
		return nil, nil, last
	}
	return l.Mechanism.Authenticate(ctx, addr)
}

// NoteOutcome implements Login.
func (l *passwordLogin) NoteOutcome(addr string, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	last := l.rejections[addr]
	// Concurrent logins are rejected together, and count once.
	isNewRejection := errors.Is(err, kerr.SaslAuthenticationFailed) && !errors.As(err, new(PasswordError)) && !time.Now().Before(last.RetryAt)
	switch {
	case err == nil:
		delete(l.rejections, addr)
	case isNewRejection:
		first, longest := findPasswordWaits(l.Name())
		wait := min(max(2*last.wait, first), longest)
		l.rejections[addr] = PasswordError{RetryAt: time.Now().Add(wait), err: err, wait: wait}
	}
}

// Renew implements Login. A password needs no renewal.
func (*passwordLogin) Renew() *renewal.Error { return nil }
