package broker

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/monitor/clients"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/auth/acl"
	"github.com/travisjeffery/jocko/internal/security/auth/sasl"
	"github.com/travisjeffery/jocko/internal/server"
)

// saslState is what a connection on a SASL listener may send next.
type saslState int8

const (
	awaitingVersions  saslState = iota // ApiVersions or SaslHandshake
	awaitingHandshake                  // SaslHandshake
	awaitingMessage                    // SaslAuthenticate
	awaitingRawToken                   // a SASL message without a request header, after SaslHandshake v0
	authenticated                      // any request until the session expires; SaslHandshake re-authenticates
	failed                             // nothing: the connection closes after the current response
)

// minReauthInterval limits how often a connection may re-authenticate, as in Kafka.
const minReauthInterval = time.Second

// saslSession is the authentication state of a connection on a SASL listener (KIP-43, KIP-152, KIP-368). Only Start
// accesses it, except for login.
type saslSession struct {
	server *sasl.Server
	state  saslState
	// clientID is that of the login's latest request, because a raw SASL message has none.
	clientID string

	mechanism *sasl.Mechanism // nil before the first handshake
	exchange  sasl.Exchange   // nil unless an exchange is in progress
	rejection *sasl.Error     // an error that the client has yet to acknowledge

	established bool      // the first authentication has succeeded
	tokenID     string    // the delegation token that the client logged in with, or ""
	expires     time.Time // zero if the session does not expire
	lastReauth  time.Time
	login       login
}

var (
	errSessionExpired       = errors.New("SASL session has expired")
	errAuthenticationFailed = errors.New("SASL authentication failed")
)

// checkSession returns an error if the state of a session does not allow a request, of which only the header is decoded.
func (b *Broker) checkSession(rq *Request, s *saslSession) error {
	if s.login.revoked.Load() {
		rq.Conn.Close(metrics.ClosedRevoked) // logins.revoke may not have got that far
		return errRevoked
	}
	if s.state != authenticated {
		s.clientID = strings.Clone(rq.shortClientID())
	}
	key := rq.Header.Key
	switch s.state {
	case authenticated:
		if s.expires.IsZero() || rq.Started.Before(s.expires) || key == protocol.SaslHandshake && s.mayReauthenticate(rq) {
			return nil
		}
		b.Metrics.Server.Listener(rq.Conn.Listener()).SessionsExpired.Inc()
		b.audit.Info("session expired without re-authentication", b.loginFields(rq, s)...)
		return errSessionExpired
	case awaitingVersions, awaitingHandshake:
		if key == protocol.SaslHandshake || key == protocol.ApiVersions && s.state == awaitingVersions {
			return nil
		}
		b.failLogin(rq, s, &sasl.Error{Reason: fmt.Sprintf(
			"%v request before the SASL handshake; check the client's security.protocol", key)})
	case awaitingMessage:
		if key == protocol.SaslAuthenticate && s.exchange != nil || key == protocol.SaslHandshake {
			return nil
		}
		b.failLogin(rq, s, &sasl.Error{Reason: fmt.Sprintf("%v request during the SASL exchange", key)})
	}
	return errAuthenticationFailed
}

// mayReauthenticate reports whether a SaslHandshake on an authenticated connection begins a re-authentication.
func (s *saslSession) mayReauthenticate(rq *Request) bool {
	return !s.expires.IsZero() && rq.Started.Sub(s.lastReauth) >= minReauthInterval
}

// handleRawToken processes a SASL message that has no request header. The protocol cannot carry an error, so a
// failure only closes the connection.
func (b *Broker) handleRawToken(rq *Request, s *saslSession) (server.Finish, error) {
	if s.exchange == nil {
		return nil, errAuthenticationFailed
	}
	challenge, _, err := b.continueExchange(rq.Conn.Context(), rq, s, rq.Frame.Bytes())
	if err != nil {
		return nil, err
	}
	if s.state == failed { // the principal has too many connections
		return nil, errAuthenticationFailed
	}
	rq.Conn.NoWait()
	// The other mechanisms end with a message from the broker, even if that is empty. A GSSAPI client expects no such message.
	sendEmpty := s.mechanism.Name != sasl.GSSAPI
	return func(_ context.Context, out *protocol.Encoder) server.After {
		_, _ = out.Write(challenge) // never fails
		return server.After{SendEmpty: sendEmpty}
	}, nil
}

// continueExchange passes a client message to the mechanism. lifetime is that of a new session, or 0.
func (b *Broker) continueExchange(ctx context.Context, rq *Request, s *saslSession, message []byte,
) (challenge []byte, lifetime time.Duration, _ *sasl.Error) {
	step := sasl.Step{Err: s.rejection}
	if s.rejection == nil {
		step = s.exchange.Next(ctx, b.image(), message)
	}
	c, id := rq.connection(), step.Identity
	switch {
	case step.Err != nil && step.Challenge != nil: // recorded now, because some clients do not acknowledge it
		b.recordFailure(rq, s, step.Err)
		s.rejection = step.Err
		return step.Challenge, 0, nil
	case id != nil && s.established && id.Principal != c.principal:
		step.Err = &sasl.Error{
			User: id.Principal.Name, Reason: "re-authentication as another principal",
			Message: fmt.Sprintf("Cannot change principals during re-authentication from %s.%s: %s.%s",
				c.principal.Type, c.principal.Name, id.Principal.Type, id.Principal.Name),
		}
	case id != nil && !b.logins.register(&s.login, rq.Conn, id.Credential, b.Store):
		step.Err = &sasl.Error{User: id.Principal.Name, Reason: "credential was changed or deleted during the login"}
	}
	if step.Err != nil {
		b.failLogin(rq, s, step.Err)
		return nil, 0, step.Err
	}
	if id != nil {
		lifetime = b.establishSession(rq, s, id)
	}
	return step.Challenge, lifetime, nil
}

// establishSession completes an authentication and returns the session's lifetime, or 0 if it is unlimited.
func (b *Broker) establishSession(rq *Request, s *saslSession, id *sasl.Identity) time.Duration {
	lifetime := max(s.mechanism.MaxSession, 0)
	if !id.Expires.IsZero() {
		// A token may have expired within the allowed clock skew.
		if left := max(id.Expires.Sub(b.Now()), time.Millisecond); lifetime == 0 || left < lifetime {
			lifetime = left
		}
	}
	s.expires = time.Time{}
	if lifetime > 0 {
		s.expires = time.Now().Add(lifetime)
	}
	if !id.Expires.IsZero() {
		s.expires = s.expires.Round(0) // a token also ages during sleep, when the monotonic clock stops
	}
	c := rq.connection()
	c.principal = id.Principal
	c.groups, c.denyIgnoresCase = id.Groups, id.DenyIgnoresCase
	c.subject = acl.Subject{} // a re-authentication may change the groups
	b.countLogin(rq, s, true)
	b.Lockouts.NoteLogin(id.Principal.Name, s.clientID, clients.ParseAddress(rq.Conn.RemoteAddr().String()))
	reauth := s.established
	s.state, s.exchange, s.established, s.tokenID = authenticated, nil, true, id.TokenID
	fields := b.loginFields(rq, s)
	if id.KerberosPrincipal != "" { // several Kerberos principals can have the same user name
		fields = append(fields, "kerberos_principal", id.KerberosPrincipal)
	}
	if reauth {
		b.audit.Info("re-authentication succeeded", fields...)
	} else {
		b.audit.Info("authentication succeeded", fields...)
		rq.Conn.SetAuthenticated()
		if b.assignTenant(rq.Conn, rq.connection()) != nil {
			s.state = failed
		}
	}
	return lifetime
}

// failLogin ends an authentication attempt. The connection is closed after the current response.
func (b *Broker) failLogin(rq *Request, s *saslSession, err *sasl.Error) {
	if s.rejection == nil {
		b.recordFailure(rq, s, err)
	}
	s.state, s.exchange = failed, nil
}

// recordFailure logs and counts a failure, and then blocks for connection.failed.authentication.delay.ms (KIP-306).
// It releases the request's frame.
func (b *Broker) recordFailure(rq *Request, s *saslSession, err *sasl.Error) {
	b.countLogin(rq, s, false)
	b.noteFailedLogin(rq, s, err)
	fields := b.loginFields(rq, s)
	if err.User != "" {
		fields = append(fields, "user", fmt.Sprintf("%.256s", err.User))
	}
	b.audit.Warn("authentication failed", append(fields, "reason", err.Reason)...)
	rq.releaseFrame()
	delay := time.NewTimer(config.FailedAuthenticationDelayMs.In(b.Config(b.image())))
	defer delay.Stop()
	select {
	case <-delay.C:
	case <-rq.Conn.Stopping():
	case <-rq.Conn.Context().Done():
	}
}

// mechanismName returns the name of the session's mechanism, or "none".
func (s *saslSession) mechanismName() string {
	if s.mechanism == nil {
		return "none"
	}
	return s.mechanism.Name
}

func (b *Broker) countLogin(rq *Request, s *saslSession, success bool) {
	b.Metrics.Server.CountLogin(metrics.Login{
		Listener: rq.Conn.Listener(), Mechanism: s.mechanismName(), Reauthentication: s.established, Success: success,
	})
}

// loginFields returns the audit fields that identify a connection.
func (b *Broker) loginFields(rq *Request, s *saslSession) []any {
	var fields []any
	if s.established {
		fields = append(fields, "principal", rq.connection().principal.String())
	}
	if groups := rq.connection().groups; len(groups) > 0 {
		fields = append(fields, "groups", fmt.Sprintf("%.1024s", strings.Join(groups, ",")))
	}
	if s.tokenID != "" {
		fields = append(fields, "token", s.tokenID)
	}
	return append(fields, "address", rq.Conn.RemoteAddr().String(), "listener", rq.Conn.Listener(),
		"mechanism", s.mechanismName())
}

// respondAndClose is like respond, but closes the connection after the response.
func (b *Broker) respondAndClose(rq *Request, m protocol.Message, reason metrics.CloseReason) server.Finish {
	finish := b.respond(rq, m)
	return func(ctx context.Context, out *protocol.Encoder) server.After {
		finish(ctx, out)
		return server.After{Close: true, Reason: reason}
	}
}
