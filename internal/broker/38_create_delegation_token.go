package broker

import (
	"context"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/auth"
)

// CreateDelegationToken (key 38, KIP-48)
//
//   - Returns DELEGATION_TOKEN_REQUEST_NOT_ALLOWED to a client that is unauthenticated or logged in with a token.
//     The response still names the owner and the requester.
//   - A token for another owner needs CREATE_TOKENS on that user. Renewers must be of type User.
//   - A token for the client itself has the client's groups, so that it is subject to the same ACLs.
//   - As in Kafka, an owner name without a type fails with UNKNOWN_SERVER_ERROR.
//
// v3 tokens for another owner (KIP-373).
func (b *Broker) createDelegationToken(ctx context.Context, rq *Request,
	m *protocol.CreateDelegationTokenRequest,
) *protocol.CreateDelegationTokenResponse {
	requester := rq.connection().principal
	owner := requester
	resp := &protocol.CreateDelegationTokenResponse{
		PrincipalType: owner.Type, PrincipalName: owner.Name,
		TokenRequesterPrincipalType: requester.Type, TokenRequesterPrincipalName: requester.Name,
		IssueTimestampMs: -1, ExpiryTimestampMs: -1, MaxTimestampMs: -1,
		Hmac: []byte{},
	}
	fail := func(err error) *protocol.CreateDelegationTokenResponse {
		resp.ErrorCode = b.code(err)
		return resp
	}
	if name := m.OwnerPrincipalName; name != nil && *name != "" {
		if m.OwnerPrincipalType == nil {
			return fail(protocol.Reject(protocol.ErrUnknownServerError, "The owner of a delegation token has no principal type."))
		}
		owner = auth.Principal{Type: *m.OwnerPrincipalType, Name: *name}
		resp.PrincipalType, resp.PrincipalName = owner.Type, owner.Name
	}
	switch {
	case !b.mayUseTokenAPIs(rq):
		return fail(protocol.ErrDelegationTokenRequestNotAllowed)
	case owner != requester && !rq.authorized(toCreateTokens, owner.String()):
		return fail(protocol.ErrDelegationTokenAuthorizationFailed)
	}
	cfg := b.config(rq)
	request := &protocol.AlterDelegationTokenRequest{
		Operation: protocol.TokenCreate, TokenId: b.NewID().String(), Requester: requester.String(),
		Owner: owner.String(), PeriodMs: config.TokenExpiryTimeMs.In(cfg),
		MaxLifetimeMs: capPeriod(m.MaxLifetimeMs, config.TokenMaxLifetimeMs.In(cfg)),
	}
	if s := rq.connection().sasl; s != nil {
		request.RequesterIsScramUser = s.login.credential.IsSCRAMUser()
	}
	if owner == requester {
		request.Groups = rq.connection().groups
	}
	for _, r := range m.Renewers {
		if r.PrincipalType != auth.Anonymous.Type {
			return fail(protocol.ErrInvalidPrincipalType)
		}
		request.Renewers = append(request.Renewers, r.PrincipalType+":"+r.PrincipalName)
	}
	result := &protocol.AlterDelegationTokenResponse{ErrorCode: int16(protocol.ErrDelegationTokenAuthDisabled)}
	if b.Tokens != nil {
		result = b.Controller.AlterDelegationToken(ctx, request)
	}
	resp.ErrorCode, resp.IssueTimestampMs = result.ErrorCode, result.IssueTimestampMs
	resp.ExpiryTimestampMs, resp.MaxTimestampMs = result.ExpiryTimestampMs, result.MaxTimestampMs
	if result.ErrorCode == 0 {
		resp.TokenId, resp.Hmac = request.TokenId, b.Tokens.HMAC(request.TokenId)
	}
	return resp
}

// mayUseTokenAPIs reports whether the client authenticated with SASL or a certificate. A token does not count, so
// that its holder cannot obtain or extend one.
func (b *Broker) mayUseTokenAPIs(rq *Request) bool {
	if s := rq.connection().sasl; s != nil {
		return s.tokenID == ""
	}
	return rq.connection().principal != auth.Anonymous
}

// capPeriod returns the requested period if it is positive and below limit, and otherwise limit.
func capPeriod(requested, limit int64) int64 {
	if requested > 0 {
		return min(requested, limit)
	}
	return limit
}
