// Package tenant divides a broker's time between principals, so that none can starve the others, and records the limits
// that act on clients (decision 0057).
//
// A tenant is a principal that the broker does not trust with all its resources. Each has an Account in the broker's
// Ledger. A nil *Account stands for a trusted principal: it is valid in every method, and has no limits.
package tenant

import (
	"context"
	"maps"
	"sync"
	"sync/atomic"
	"time"
	"weak"

	"github.com/travisjeffery/jocko/internal/base/throttle"
)

// A Ledger holds the accounts of one broker. It is safe for concurrent use. A nil Ledger trusts every principal.
type Ledger struct {
	onReport func(Violation)
	reports  [NumLimits]atomic.Int64

	mu sync.Mutex
	// An account lives for as long as a connection or some state refers to it.
	accounts map[string]weak.Pointer[Account]
	sweepAt  int // number of accounts at which the dead ones are dropped
	recent   map[violationKey]episode
}

// NewLedger returns an empty ledger. onReport, which may be nil, is called by every Report. It must not block, because
// callers may hold locks.
func NewLedger(onReport func(Violation)) *Ledger {
	return &Ledger{onReport: onReport, accounts: make(map[string]weak.Pointer[Account]), recent: make(map[violationKey]episode)}
}

// Account returns the account of a principal, given as Type:name.
func (l *Ledger) Account(principal string) *Account {
	if l == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if a := l.accounts[principal].Value(); a != nil {
		return a
	}
	if len(l.accounts) >= l.sweepAt {
		maps.DeleteFunc(l.accounts, func(_ string, p weak.Pointer[Account]) bool { return p.Value() == nil })
		l.sweepAt = max(2*len(l.accounts), 64)
	}
	a := &Account{ledger: l, principal: principal, gates: newGates()}
	a.metadataWrites.Set(metadataWriteRate)
	l.accounts[principal] = weak.Make(a)
	return a
}

// An Account is what one tenant uses of a broker. It is safe for concurrent use.
type Account struct {
	ledger    *Ledger
	principal string
	gates     [numGates]chan struct{}

	metadataWrites throttle.Rate
	throttledAt    atomic.Pointer[time.Time] // see MarkThrottled
	pinned         atomic.Bool               // see pin
}

// Principal returns the tenant's name as Type:name, or "" for a trusted principal.
func (a *Account) Principal() string {
	if a == nil {
		return ""
	}
	return a.principal
}

// Reject reports that the tenant exceeded a limit, and returns reason.
func (a *Account) Reject(limit Limit, reason error) error {
	if a != nil {
		a.ledger.Report(a.principal, limit, reason)
	}
	return reason
}

type contextKey struct{}

// NewContext returns a context for work on behalf of the tenant.
func NewContext(ctx context.Context, a *Account) context.Context {
	if a == nil {
		return ctx
	}
	return context.WithValue(ctx, contextKey{}, a)
}

// WithoutAccount returns a context for work that a tenant triggers, but that others wait for too.
func WithoutAccount(ctx context.Context) context.Context {
	return context.WithValue(ctx, contextKey{}, (*Account)(nil))
}

// FromContext returns the account that NewContext stored, or nil.
func FromContext(ctx context.Context) *Account {
	a, _ := ctx.Value(contextKey{}).(*Account)
	return a
}
