package broker

import (
	"context"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// ExpireDelegationToken (key 40, KIP-48) returns DELEGATION_TOKEN_REQUEST_NOT_ALLOWED to an unauthenticated client.
func (b *Broker) expireDelegationToken(context.Context, *Request,
	*protocol.ExpireDelegationTokenRequest,
) *protocol.ExpireDelegationTokenResponse {
	return &protocol.ExpireDelegationTokenResponse{ErrorCode: tokenRequestNotAllowed, ExpiryTimestampMs: -1}
}
