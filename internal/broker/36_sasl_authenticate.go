package broker

import (
	"cmp"
	"context"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// alreadyAuthenticated is Kafka's message for SaslAuthenticate on a connection that needs no further authentication.
const alreadyAuthenticated = "SaslAuthenticate request received after successful authentication"

// SaslAuthenticate (key 36, KIP-152)
//
//   - Carries one message of the mechanism that SaslHandshake selected.
//   - A failure is SASL_AUTHENTICATION_FAILED, after connection.failed.authentication.delay.ms, and closes the
//     connection.
//   - Returns ILLEGAL_SASL_STATE after authentication and on a listener without SASL.
//
// v1 session lifetime (KIP-368).
func (b *Broker) saslAuthenticate(ctx context.Context, rq *Request,
	m *protocol.SaslAuthenticateRequest,
) *protocol.SaslAuthenticateResponse {
	resp := &protocol.SaslAuthenticateResponse{ErrorMessage: new(""), AuthBytes: []byte{}}
	s := rq.connection().sasl
	if s == nil || s.state == authenticated {
		resp.ErrorCode, *resp.ErrorMessage = int16(protocol.ErrIllegalSaslState), alreadyAuthenticated
		return resp
	}
	challenge, lifetime, err := b.continueExchange(ctx, rq, s, m.AuthBytes)
	if err != nil {
		phase := "authentication"
		if s.established {
			phase = "re-authentication"
		}
		resp.ErrorCode = int16(protocol.ErrSaslAuthenticationFailed)
		*resp.ErrorMessage = cmp.Or(err.Message,
			"Authentication failed during "+phase+" due to invalid credentials with SASL mechanism "+s.mechanism.Name)
		return resp
	}
	resp.AuthBytes, resp.SessionLifetimeMs = append(resp.AuthBytes, challenge...), lifetime.Milliseconds()
	return resp
}
