package broker

import (
	"context"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// RenewDelegationToken (key 39, KIP-48) returns DELEGATION_TOKEN_REQUEST_NOT_ALLOWED to an unauthenticated client.
func (b *Broker) renewDelegationToken(context.Context, *Request,
	*protocol.RenewDelegationTokenRequest,
) *protocol.RenewDelegationTokenResponse {
	return &protocol.RenewDelegationTokenResponse{ErrorCode: tokenRequestNotAllowed, ExpiryTimestampMs: -1}
}
