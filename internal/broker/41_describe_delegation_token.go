package broker

import (
	"context"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// DescribeDelegationToken (key 41, KIP-48) returns DELEGATION_TOKEN_REQUEST_NOT_ALLOWED to an unauthenticated
// client.
//
// v3 token requester (KIP-373).
func (b *Broker) describeDelegationToken(context.Context, *Request,
	*protocol.DescribeDelegationTokenRequest,
) *protocol.DescribeDelegationTokenResponse {
	return &protocol.DescribeDelegationTokenResponse{
		ErrorCode: tokenRequestNotAllowed,
		Tokens:    []protocol.DescribeDelegationTokenResponseDescribedDelegationToken{},
	}
}
