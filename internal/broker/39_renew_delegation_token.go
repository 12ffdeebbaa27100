package broker

import (
	"context"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// RenewDelegationToken (key 39, KIP-48)
//
//   - Sets a token's expiry to at most delegation.token.expiry.time.ms from now, within its maximum lifetime.
//   - Only the owner and the renewers may renew a token. Others get DELEGATION_TOKEN_OWNER_MISMATCH.
func (b *Broker) renewDelegationToken(ctx context.Context, rq *Request,
	m *protocol.RenewDelegationTokenRequest,
) *protocol.RenewDelegationTokenResponse {
	period := capPeriod(m.RenewPeriodMs, config.TokenExpiryTimeMs.In(b.config(rq)))
	code, expiry := b.setTokenExpiry(ctx, rq, protocol.TokenRenew, m.Hmac, period)
	return &protocol.RenewDelegationTokenResponse{ErrorCode: code, ExpiryTimestampMs: expiry}
}

// setTokenExpiry renews or expires the token that has the given secret.
func (b *Broker) setTokenExpiry(ctx context.Context, rq *Request, operation int8, secret []byte, periodMs int64,
) (code int16, expiryMs int64) {
	switch {
	case !b.mayUseTokenAPIs(rq):
		return int16(protocol.ErrDelegationTokenRequestNotAllowed), -1
	case b.Tokens == nil:
		return int16(protocol.ErrDelegationTokenAuthDisabled), 0
	}
	request := protocol.AlterDelegationTokenRequest{
		Operation: operation, Requester: rq.connection().principal.String(), PeriodMs: periodMs,
		TokenId: b.Tokens.FindID(rq.Image.DelegationTokens(), secret),
	}
	result := b.Controller.AlterDelegationToken(ctx, new(request))
	if request.TokenId == "" { // the call brought the image up to date: another broker may just have created the token
		if request.TokenId = b.Tokens.FindID(b.image().DelegationTokens(), secret); request.TokenId != "" {
			result = b.Controller.AlterDelegationToken(ctx, &request)
		}
	}
	switch protocol.Error(result.ErrorCode) {
	case 0:
		b.changeLogger(rq).Info("delegation token expiry changed", "token", request.TokenId,
			"expiry_ms", result.ExpiryTimestampMs)
	case protocol.ErrRequestTimedOut:
		b.logTimedOutChange(rq, request.TokenId)
	}
	return result.ErrorCode, result.ExpiryTimestampMs
}
