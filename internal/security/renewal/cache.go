// Package renewal keeps the credentials that Jocko gets from outside services: OAuth tokens, Kerberos tickets and the keys of AWS roles.
//
// The main type is Cache, which holds the credential of one identity for all of its connections.
//
// Invariants:
//
//   - A Cache has at most one request in progress, and that request has a deadline.
//   - A failed request never discards a credential.
//   - A failed request is repeated only after a wait, or when the secret has changed.
package renewal

import (
	"context"
	"fmt"
	"sync"
	"time"
)

const (
	// unknownLifetimeReuse is the age at which a credential without an expiry is renewed.
	unknownLifetimeReuse = 5 * time.Minute
	// RejectedReuse is the lowest age at which a rejected credential is renewed, because the next one may be rejected too.
	RejectedReuse = time.Minute
	// expiryMargin is the time in which a credential could expire on its way to the server that checks it.
	expiryMargin = 10 * time.Second
	// patience is how long a caller waits for a service whose last request has failed.
	patience = 2 * time.Second
)

// A Request describes how to get a new credential.
type Request[T any] struct {
	Service string // names the service in errors, as in "the Kerberos KDC"
	Timeout time.Duration
	// Version identifies the state of the files that Send uses. If it changes, the credential is renewed at once. See FileVersion.
	Version string
	// Send must return when ctx is done. expiry is zero if it is unknown. An error must name the service, and can come from Refused.
	Send func(ctx context.Context) (credential T, expiry time.Time, err error)
}

// A Cache holds one credential, and renews it after four fifths of its lifetime. It starts a request only during a call, so it needs no
// closing. The zero value is empty. It is safe for concurrent use.
type Cache[T any] struct {
	mu          sync.Mutex
	held        *issued[T]    // nil until a request has succeeded
	version     string        // of the last request
	pending     chan struct{} // closed when the request in progress ends; nil if there is none
	nextRequest time.Time
	failure     *Error // of the last request, or nil
}

type issued[T any] struct {
	credential T
	at         time.Time
	expiry     time.Time // zero if it is unknown
	isSuspect  bool      // a server has rejected the credential, or its secret has changed
}

func (i *issued[T]) isValid() bool {
	return i != nil && (i.expiry.IsZero() || time.Now().Before(i.expiry))
}

// isReliable reports whether a server will surely accept the credential.
func (i *issued[T]) isReliable() bool {
	return i != nil && !i.isSuspect && time.Until(i.expiry) > expiryMargin
}

// Get returns the credential, and starts its renewal if that is due. It waits for the renewal only if the credential is missing or
// unreliable, and only until ctx is done. It fails with an *Error if there is then no valid credential.
func (c *Cache[T]) Get(ctx context.Context, r Request[T]) (T, error) { return c.get(ctx, r, false) }

// GetRenewed is like Get, but also waits for the renewal of a reliable credential.
func (c *Cache[T]) GetRenewed(ctx context.Context, r Request[T]) (T, error) {
	return c.get(ctx, r, true)
}

func (c *Cache[T]) get(ctx context.Context, r Request[T], wantsRenewed bool) (none T, _ error) {
	c.mu.Lock()
	c.startIfDue(r)
	pending, isFailing := c.pending, c.failure != nil
	needsNoWait := !wantsRenewed && (c.held.isReliable() || isFailing && c.held.isValid())
	c.mu.Unlock()
	if pending != nil && !needsNoWait {
		var impatience <-chan time.Time
		if isFailing {
			impatience = time.After(patience)
		}
		select {
		case <-pending:
		case <-impatience:
		case <-ctx.Done():
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.held.isValid():
		return c.held.credential, nil
	case c.failure != nil:
		return none, c.failure
	}
	return none, &Error{Err: fmt.Errorf("%s has not responded yet", r.Service)}
}

// Renew starts the renewal of a valid credential if that is due, so that an owner with lasting connections has time to outlast an outage of
// the service. It does not block. It returns why the last renewal of that credential has failed, or nil.
func (c *Cache[T]) Renew(r Request[T]) *Error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.held.isValid() {
		return nil
	}
	c.startIfDue(r)
	return c.failure
}

// NoteRejection reports that a server has rejected the credential, which is then renewed early. It returns why the last renewal has
// failed, which may be the real cause, or nil.
func (c *Cache[T]) NoteRejection() *Error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.held == nil {
		return nil
	}
	c.held.isSuspect = true
	if due := c.held.at.Add(RejectedReuse); c.failure == nil && due.Before(c.nextRequest) {
		c.nextRequest = due
	}
	return c.failure
}

// startIfDue must be called with mu held.
func (c *Cache[T]) startIfDue(r Request[T]) {
	hasChanged := r.Version != c.version
	if c.pending != nil || !hasChanged && time.Now().Before(c.nextRequest) {
		return
	}
	if hasChanged {
		c.version, c.failure = r.Version, nil
		if c.held != nil {
			c.held.isSuspect = true
		}
	}
	c.pending = make(chan struct{})
	go c.send(r)
}

func (c *Cache[T]) send(r Request[T]) {
	ctx, cancel := context.WithTimeoutCause(context.Background(), r.Timeout, fmt.Errorf("no response within %s", r.Timeout))
	defer cancel()
	credential, expiry, err := r.Send(ctx)

	c.mu.Lock()
	defer c.mu.Unlock()
	close(c.pending)
	c.pending = nil
	if err != nil {
		c.failure = newError(err, c.failure)
		c.nextRequest = c.failure.RetryAt
		return
	}
	// Servers check the wall clock, and the monotonic clock stops while a laptop sleeps.
	now := time.Now().Round(0)
	c.held, c.failure = &issued[T]{credential: credential, at: now}, nil
	c.nextRequest = now.Add(unknownLifetimeReuse)
	// If the credential seems to have expired already, this host's clock may be wrong, so the server decides.
	if expiry = expiry.Round(0); expiry.After(now) {
		c.held.expiry = expiry
		c.nextRequest = now.Add(expiry.Sub(now) / 5 * 4)
	}
}
