package broker

import (
	"context"
	"slices"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/auth"
)

type describedToken = protocol.DescribeDelegationTokenResponseDescribedDelegationToken

// DescribeDelegationToken (key 41, KIP-48)
//
//   - Lists tokens with their secrets: those that the client owns, requested or may renew, and those for which it has
//     DESCRIBE on the token or DESCRIBE_TOKENS on the owner.
//   - Owners, unless it is null, selects the tokens that one of the principals owns, requested or may renew.
//
// v3 token requester (KIP-373).
func (b *Broker) describeDelegationToken(_ context.Context, rq *Request,
	m *protocol.DescribeDelegationTokenRequest,
) *protocol.DescribeDelegationTokenResponse {
	resp := &protocol.DescribeDelegationTokenResponse{Tokens: []describedToken{}}
	switch {
	case !b.mayUseTokenAPIs(rq):
		resp.ErrorCode = int16(protocol.ErrDelegationTokenRequestNotAllowed)
		return resp
	case b.Tokens == nil:
		resp.ErrorCode = int16(protocol.ErrDelegationTokenAuthDisabled)
		return resp
	}
	selected := make(map[string]bool)
	for _, o := range m.Owners {
		selected[o.PrincipalType+":"+o.PrincipalName] = true
	}
	client := rq.connection().principal.String()
	for t := range rq.Image.DelegationTokens() {
		holders := append([]string{t.Owner, t.Requester}, t.Renewers...)
		if m.Owners != nil && !slices.ContainsFunc(holders, func(p string) bool { return selected[p] }) {
			continue
		}
		if slices.Contains(holders, client) || rq.hasPermission(toDescribeToken, t.TokenId) ||
			rq.hasPermission(toDescribeUserTokens, t.Owner) {
			if !rq.reserveResults(1 + len(t.Renewers)) {
				return nil
			}
			resp.Tokens = append(resp.Tokens, describeToken(t, b.Tokens.HMAC(t.TokenId)))
		}
	}
	return resp
}

func describeToken(t *protocol.DelegationTokenRecord, secret []byte) describedToken {
	owner := auth.ParsePrincipal(t.Owner)
	requester := auth.ParsePrincipal(t.Requester)
	d := describedToken{
		PrincipalType: owner.Type, PrincipalName: owner.Name,
		TokenRequesterPrincipalType: requester.Type, TokenRequesterPrincipalName: requester.Name,
		TokenId: t.TokenId, Hmac: secret,
		IssueTimestamp: t.IssueTimestamp, ExpiryTimestamp: t.ExpirationTimestamp, MaxTimestamp: t.MaxTimestamp,
		Renewers: make([]protocol.DescribeDelegationTokenResponseDescribedDelegationTokenRenewer, len(t.Renewers)),
	}
	for i, r := range t.Renewers {
		renewer := auth.ParsePrincipal(r)
		d.Renewers[i].PrincipalType = renewer.Type
		d.Renewers[i].PrincipalName = renewer.Name
	}
	return d
}
