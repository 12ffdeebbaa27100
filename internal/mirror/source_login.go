package mirror

import (
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/travisjeffery/jocko/internal/base/redact"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/clientconfig"
	"github.com/travisjeffery/jocko/internal/security/renewal"
)

// renewLogin keeps the client's credential fresh while its connections last, so that a new connection needs no outside service. It does not
// block.
func (s *source) renewLogin(client *sourceClient) {
	var failure *renewal.Error
	if login := clientconfig.FindLogin(client.wire); login != nil {
		failure = login.Renew()
	}
	if previous := s.renewalFailure.Swap(failure); previous == nil && failure != nil {
		s.logger.Warn("mirror cannot renew its login; using the current one until it expires", "error", redact.Error(failure))
	}
}

// describeRenewal returns a warning if the mirror will stop when its credential expires, and otherwise nothing.
func (s *source) describeRenewal() []string {
	failure := s.renewalFailure.Load()
	if failure == nil || time.Since(failure.Since) <= health.Patience {
		return nil
	}
	return []string{fmt.Sprintf("the login cannot be renewed, and copying stops when it expires: %v%s", redact.Error(failure), describeRetry(failure.RetryAt))}
}

// forgetLogin makes the next request connect with a new login. An operator who has corrected the cause of a failure then does not have to
// wait for the next attempt.
func (s *source) forgetLogin() {
	s.mu.Lock()
	for _, client := range []*sourceClient{s.current, s.candidate} {
		if client != nil {
			s.logins.Forget(client.properties)
		}
	}
	s.mu.Unlock()
	s.disconnect()
}

// explainLogin returns nil unless err is a failed login. A failure of an identity provider is not blamed on the source.
func explainLogin(r *protocol.MirrorRecord, err error) error {
	if failure, ok := errors.AsType[*renewal.Error](err); ok {
		return fmt.Errorf("the mirror cannot log in: %w%s", redact.Error(failure), describeRetry(failure.RetryAt))
	}
	if !errors.Is(err, kerr.SaslAuthenticationFailed) {
		return nil
	}
	heldBack, _ := errors.AsType[clientconfig.PasswordError](err)
	return fmt.Errorf("the source rejects the credentials in %s: %w%s", r.ConfigFile, redact.Error(err), describeRetry(heldBack.RetryAt))
}

// describeRetry returns the end of a message about a failed login, if the next attempt is so late that an operator would wonder.
func describeRetry(at time.Time) string {
	if time.Until(at) < time.Minute {
		return ""
	}
	return "; the next attempt is at " + at.UTC().Format("15:04 MST") + ", or when the file with the secret changes"
}
