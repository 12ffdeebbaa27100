package controller

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/auth"
	"github.com/travisjeffery/jocko/internal/security/auth/sasl"
)

// Any authenticated client may create tokens, so the metadata that they occupy is limited.
const (
	maxTokens             = 10_000
	maxTokensPerRequester = 1_000
	maxRenewers           = 32
	maxTokenBytes         = 4 << 10 // of a token's principals, each with its length prefix
	maxTokenGroupBytes    = 8 << 10 // likewise of its groups; enough for 200 UUIDs
)

// AlterDelegationToken creates, renews or expires a delegation token (KIP-48). The caller has authorized a creation;
// the controller checks that only the owner or a renewer changes a token. After it returns, the local image has all
// tokens that existed when it was called.
func (c *Client) AlterDelegationToken(ctx context.Context, m *protocol.AlterDelegationTokenRequest,
) *protocol.AlterDelegationTokenResponse {
	size := len(m.Owner) + len(m.Requester) + sumLengths(m.Renewers)
	if size > maxTokenBytes || len(m.Renewers) > maxRenewers || sumLengths(m.Groups) > maxTokenGroupBytes {
		return tokenError(protocol.ErrPolicyViolation)
	}
	resp, err := send[*protocol.AlterDelegationTokenResponse](ctx, c, m, defaultTimeoutMs)
	if err != nil {
		return tokenError(err)
	}
	return resp
}

// sumLengths returns the size of names in bytes, each with a length prefix.
func sumLengths(names []string) (size int) {
	for _, name := range names {
		size += len(name) + 2
	}
	return size
}

func tokenError(err error) *protocol.AlterDelegationTokenResponse {
	return &protocol.AlterDelegationTokenResponse{ErrorCode: protocol.CodeOf(err)}
}

func (c *Controller) decideAlterToken(img *metadata.Image, m *protocol.AlterDelegationTokenRequest,
) ([]metadata.Record, *protocol.AlterDelegationTokenResponse) {
	return alterToken(img, m, c.Now())
}

// alterToken processes an AlterDelegationToken request.
func alterToken(img *metadata.Image, m *protocol.AlterDelegationTokenRequest, at time.Time,
) ([]metadata.Record, *protocol.AlterDelegationTokenResponse) {
	now := at.UnixMilli()
	t := img.DelegationToken(m.TokenId)
	after := func(ms int64) int64 { return now + min(ms, math.MaxInt64-now) }
	if m.Operation == protocol.TokenCreate {
		// Otherwise a request that races with the deletion of its user would leave a token behind.
		if m.RequesterIsScramUser && countCredentials(img, auth.ParsePrincipal(m.Requester).Name) == 0 {
			return nil, tokenError(protocol.ErrDelegationTokenRequestNotAllowed)
		}
		if img.DelegationTokenCount() >= maxTokens || countTokens(img, m.Requester) >= maxTokensPerRequester {
			return nil, tokenError(protocol.ErrPolicyViolation)
		}
		t = &protocol.DelegationTokenRecord{
			TokenId: m.TokenId, Owner: m.Owner, Requester: m.Requester, Renewers: m.Renewers, Groups: m.Groups,
			IssueTimestamp: now, MaxTimestamp: after(m.MaxLifetimeMs),
		}
	} else {
		switch {
		case t == nil:
			return nil, tokenError(protocol.ErrDelegationTokenNotFound)
		case m.Operation == protocol.TokenRenew && sasl.TokenExpired(t, at): // Kafka's order of checks differs by operation
			return nil, tokenError(protocol.ErrDelegationTokenExpired)
		case t.Owner != m.Requester && !slices.Contains(t.Renewers, m.Requester):
			return nil, tokenError(protocol.ErrDelegationTokenOwnerMismatch)
		case m.PeriodMs < 0:
			return []metadata.Record{&protocol.RemoveDelegationTokenRecord{TokenId: t.TokenId}},
				&protocol.AlterDelegationTokenResponse{ExpiryTimestampMs: now}
		case sasl.TokenExpired(t, at):
			return nil, tokenError(protocol.ErrDelegationTokenExpired)
		}
		t = new(*t)
	}
	t.ExpirationTimestamp = min(t.MaxTimestamp, after(m.PeriodMs))
	return []metadata.Record{t}, &protocol.AlterDelegationTokenResponse{
		IssueTimestampMs: t.IssueTimestamp, ExpiryTimestampMs: t.ExpirationTimestamp, MaxTimestampMs: t.MaxTimestamp,
	}
}

// countTokens returns the number of tokens that a principal requested, including expired ones that are still stored.
func countTokens(img *metadata.Image, requester string) (n int) {
	for t := range img.DelegationTokens() {
		if t.Requester == requester {
			n++
		}
	}
	return n
}

// removeExpiredTokens returns the records that remove expired tokens.
func (c *Controller) removeExpiredTokens(img *metadata.Image) (records []metadata.Record) {
	for t := range img.DelegationTokens() {
		if sasl.TokenExpired(t, c.Now()) {
			records = append(records, &protocol.RemoveDelegationTokenRecord{TokenId: t.TokenId})
		}
	}
	return records
}

// sweepTokens removes expired tokens at the start of the term and then at every interval, until ctx is done. Logins do
// not depend on it: they check the expiry themselves.
func (t *activeController) sweepTokens(ctx context.Context, interval time.Duration) {
	ticker := time.NewTicker(max(interval, minCheckInterval))
	defer ticker.Stop()
	for {
		if len(t.c.removeExpiredTokens(t.c.Log.Image())) > 0 {
			_ = t.submit(ctx, t.queue, t.c.removeExpiredTokens) // the next sweep retries
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
	}
}
