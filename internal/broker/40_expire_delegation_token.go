package broker

import (
	"context"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// ExpireDelegationToken (key 40, KIP-48)
//
//   - Sets a token's expiry within its maximum lifetime. A negative period removes the token.
//   - Every broker closes the token's connections whose session would outlast it.
//   - Only the owner and the renewers may expire a token. Others get DELEGATION_TOKEN_OWNER_MISMATCH.
func (b *Broker) expireDelegationToken(ctx context.Context, rq *Request,
	m *protocol.ExpireDelegationTokenRequest,
) *protocol.ExpireDelegationTokenResponse {
	code, expiry := b.setTokenExpiry(ctx, rq, protocol.TokenExpire, m.Hmac, m.ExpiryTimePeriodMs)
	return &protocol.ExpireDelegationTokenResponse{ErrorCode: code, ExpiryTimestampMs: expiry}
}
