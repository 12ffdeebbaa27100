package broker

import (
	"context"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// The principal of every client, since no listener authenticates.
const (
	userPrincipal = "User"
	anonymous     = "ANONYMOUS"
)

// tokenRequestNotAllowed is the error for all delegation token requests, which require an authenticated client.
const tokenRequestNotAllowed = int16(protocol.ErrDelegationTokenRequestNotAllowed)

// CreateDelegationToken (key 38, KIP-48)
//
//   - Returns DELEGATION_TOKEN_REQUEST_NOT_ALLOWED to an unauthenticated client. The response still names the owner
//     and the requester.
//   - As in Kafka, an owner name without a type fails with UNKNOWN_SERVER_ERROR.
//
// v3 tokens for another owner (KIP-373).
func (b *Broker) createDelegationToken(_ context.Context, _ *Request,
	m *protocol.CreateDelegationTokenRequest,
) *protocol.CreateDelegationTokenResponse {
	resp := &protocol.CreateDelegationTokenResponse{
		ErrorCode:     tokenRequestNotAllowed,
		PrincipalType: userPrincipal, PrincipalName: anonymous,
		TokenRequesterPrincipalType: userPrincipal, TokenRequesterPrincipalName: anonymous,
		IssueTimestampMs: -1, ExpiryTimestampMs: -1, MaxTimestampMs: -1,
		Hmac: []byte{},
	}
	if owner := m.OwnerPrincipalName; owner != nil && *owner != "" {
		if m.OwnerPrincipalType == nil {
			resp.ErrorCode = int16(protocol.ErrUnknownServerError)
			return resp
		}
		resp.PrincipalType, resp.PrincipalName = *m.OwnerPrincipalType, *owner
	}
	return resp
}
