package renewal

import (
	"errors"
	"time"
)

// The first waits after a failed request. Each further failure doubles the wait, up to maxWaitFactor times the first one.
const (
	// outageWait follows a request that the service has not served.
	outageWait = time.Second
	// SettingsWait suits a refusal that does not count as a failed login, such as one for an unknown name or an unreadable file.
	SettingsWait  = 5 * time.Second
	maxWaitFactor = 16
)

// An Error says why there is no new credential. It does not wrap its cause, because callers would take a network error in it for one of
// the server that they want to log in to.
type Error struct {
	Err error
	// IsRefusal is set if a repetition is unlikely to succeed until someone corrects a setting or a secret.
	IsRefusal bool
	// Since is the time of the first of the consecutive failures, and RetryAt that of the next request. Both are zero while the first request
	// is in progress.
	Since, RetryAt time.Time

	wait time.Duration
}

func (e *Error) Error() string { return e.Err.Error() }

type refusal struct {
	error
	firstWait time.Duration
}

// Refused marks the error of a request that must not be repeated for firstWait, unless its version changes.
func Refused(err error, firstWait time.Duration) error { return refusal{err, firstWait} }

// newError returns the state after a failed request. previous is the state before it, or nil.
func newError(err error, previous *Error) *Error {
	if inner, ok := errors.AsType[*Error](err); ok && !inner.RetryAt.IsZero() {
		return inner // The request needs the credential of another Cache, and so shares its wait.
	}
	now := time.Now().Round(0)
	e := &Error{Err: err, Since: now, wait: outageWait}
	if r, ok := errors.AsType[refusal](err); ok {
		e.IsRefusal, e.wait = true, r.firstWait
	}
	if previous != nil {
		e.Since, e.wait = previous.Since, min(max(2*previous.wait, e.wait), maxWaitFactor*e.wait)
	}
	e.RetryAt = now.Add(e.wait)
	return e
}

func (r refusal) Unwrap() error { return r.error }
