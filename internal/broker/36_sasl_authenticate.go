package broker

import (
	"context"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// alreadyAuthenticated is Kafka's message for SaslAuthenticate on a connection that needs no further authentication.
const alreadyAuthenticated = "SaslAuthenticate request received after successful authentication"

// SaslAuthenticate (key 36, KIP-152)
//
//   - Always returns ILLEGAL_SASL_STATE on a listener without SASL.
//
// v1 session lifetime.
func (b *Broker) saslAuthenticate(context.Context, *Request,
	*protocol.SaslAuthenticateRequest,
) *protocol.SaslAuthenticateResponse {
	text := alreadyAuthenticated
	return &protocol.SaslAuthenticateResponse{
		ErrorCode: int16(protocol.ErrIllegalSaslState), ErrorMessage: &text, AuthBytes: []byte{},
	}
}
