package broker

import (
	"context"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// SaslHandshake (key 17)
//
//   - On a listener without SASL, returns ILLEGAL_SASL_STATE and no mechanisms. The connection stays open.
//
// v1 the client continues with SaslAuthenticate.
func (b *Broker) saslHandshake(context.Context, *Request,
	*protocol.SaslHandshakeRequest,
) *protocol.SaslHandshakeResponse {
	return &protocol.SaslHandshakeResponse{
		ErrorCode:  int16(protocol.ErrIllegalSaslState),
		Mechanisms: []string{},
	}
}
