package sasl

import (
	"context"
	"crypto/hmac"
	"encoding/base64"
	"net/netip"
)

// CheckPassword authenticates the Basic credentials of an HTTP request (RFC 7617). It accepts the users of the
// listener's PLAIN and SCRAM mechanisms and, with SCRAM, the ID and the HMAC of a delegation token. It may block until
// ctx is done.
func (s *Server) CheckPassword(ctx context.Context, creds Credentials, user, password string, peer netip.Addr) (*Identity, *Error) {
	if s.tokens != nil {
		secret := base64.StdEncoding.AppendEncode(nil, s.tokens.HMAC(user))
		t := creds.DelegationToken(user)
		if hmac.Equal(secret, []byte(password)) && t != nil && !TokenExpired(t, s.now()) {
			return s.tokens.identify(t), nil
		}
	}
	if user == "" || password == "" {
		return nil, &Error{User: user, Reason: "empty user name or password"}
	}
	credential, reason := s.users.verify(ctx, creds, passwordAttempt{user: user, password: password, peer: peer})
	if reason != "" {
		return nil, &Error{User: user, Reason: reason}
	}
	return &Identity{Principal: userPrincipal(user), Credential: credential}, nil
}

// CheckBearerToken authenticates the token of an HTTP request (RFC 6750) as OAUTHBEARER does. It may block until ctx is
// done.
func (s *Server) CheckBearerToken(ctx context.Context, token string) (*Identity, *Error) {
	if s.jwt == nil {
		return nil, &Error{Reason: "bearer token, but OAUTHBEARER is not enabled"}
	}
	identity, err := s.jwt.validate(ctx, token)
	if err != nil {
		return nil, &Error{User: identity.Principal.Name, Reason: err.Error()}
	}
	return &identity, nil
}
