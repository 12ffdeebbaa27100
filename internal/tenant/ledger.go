// Package tenant divides a broker's memory and time between principals, so that none can starve the others (decision
// 0057).
//
// A tenant is a principal that the broker does not trust with all its resources. Each has an Account in the broker's
// Ledger. A nil *Account stands for a trusted principal: it is valid in every method, and has no limits.
//
// Shares are dynamic thresholds, as in the shared buffers of network switches: a tenant may hold a fixed fraction of
// what the others leave free. Something is therefore always left for the next tenant, however many there are.
package tenant

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"weak"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// A Limit is something that a tenant can exceed.
type Limit int8

// The limits.
const (
	RequestMemory     Limit = iota // memory of requests and responses in flight
	RequestSize                    // size or number of entries of one request, or its format
	CoordinatorWrites              // rate of writes to the coordinators' topics
	ClientState                    // memory of the state that outlives requests
	Connections                    // connection slots
	PatternSize                    // compiled size of a regular expression
	SmallSegments                  // memory of the log segments that were rolled early
	MetadataWrites                 // rate of writes to the metadata log
	NumLimits
)

// String returns the limit's name in metrics and in the audit log.
func (l Limit) String() string {
	return [NumLimits]string{
		"request_memory", "request_size", "coordinator_writes", "client_state", "connections", "pattern_size", "small_segments",
		"metadata_writes",
	}[l]
}

// minStateShare is the state that a tenant may hold even if the budget is exhausted, in bytes. That can happen when a
// broker takes over coordinator state, which it cannot reject.
const minStateShare = 1 << 20

// A Ledger holds the accounts of one broker. It is safe for concurrent use. A nil Ledger trusts every principal.
type Ledger struct {
	maxState int64
	onReject func(principal string, limit Limit, reason error)

	state    atomic.Int64 // bytes, of all accounts
	counted  atomic.Int64 // like state, but at most maxState/2 of each account
	rejected [NumLimits]atomic.Int64

	brokers   atomic.Int64  // see SetBrokerCount
	grantsDue chan struct{} // see GrantsDue
	grants    grantTable

	mu sync.Mutex
	// An account lives for as long as a connection or some state refers to it.
	accounts map[string]weak.Pointer[Account]
	sweepAt  int // number of accounts at which the dead ones are dropped
}

// NewLedger returns a ledger whose tenants share maxState bytes of client state. onReject, which may be nil, is called
// for every rejection. It must not block, because callers may hold locks.
func NewLedger(maxState int64, onReject func(principal string, limit Limit, reason error)) *Ledger {
	return &Ledger{
		maxState: maxState, onReject: onReject, accounts: make(map[string]weak.Pointer[Account]),
		grantsDue: make(chan struct{}, 1),
	}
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
	l.accounts[principal] = weak.Make(a)
	return a
}

// Stats is a snapshot of a Ledger.
type Stats struct {
	State, MaxState int64 // bytes
	LargestState    int64 // bytes of the tenant that holds the most
	Rejected        [NumLimits]int64
}

// Stats returns the ledger's current usage and its rejections so far.
func (l *Ledger) Stats() Stats {
	s := Stats{State: l.state.Load(), MaxState: l.maxState}
	for i := range s.Rejected {
		s.Rejected[i] = l.rejected[i].Load()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, p := range l.accounts {
		s.LargestState = max(s.LargestState, p.Value().State())
	}
	return s
}

// An Account is what one tenant uses of a broker. It is safe for concurrent use.
type Account struct {
	ledger    *Ledger
	principal string
	gates     [numGates]chan struct{}

	mu    sync.Mutex // no other lock is acquired under it
	state int64
	// fullAt is the state at which the tenant began to use its headroom, or 0 if it is within its share.
	fullAt int64
	// smallSegments is the part of state that was charged with ChargeSegments.
	smallSegments int64

	coordinatorWrites writeDebt
	metadataWrites    writeBucket

	// replicated holds, by broker ID, the part of state that each follower has a copy of.
	replicated map[int32]replicatedState
}

// Principal returns the tenant's name as Type:name, or "" for a trusted principal.
func (a *Account) Principal() string {
	if a == nil {
		return ""
	}
	return a.principal
}

// State returns the bytes of client state that the tenant holds.
func (a *Account) State() int64 {
	if a == nil {
		return 0
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.state
}

// Reserve charges n bytes of client state. If they exceed the tenant's share, which is half of what the other tenants
// leave, it charges nothing, reports the rejection and returns POLICY_VIOLATION. It never fails if n is not positive.
func (a *Account) Reserve(n int64) error { return a.admit(n, n) }

// Check fails like Reserve, but charges nothing.
func (a *Account) Check(n int64) error { return a.admit(n, 0) }

func (a *Account) admit(n, charge int64) error {
	if a == nil {
		return nil
	}
	a.mu.Lock()
	fits := n <= 0 || a.state+n <= a.shareLocked()
	if fits {
		a.addLocked(charge)
	}
	if fits && n > 0 {
		a.fullAt = 0
	}
	a.mu.Unlock()
	if fits {
		return nil
	}
	return a.rejectState()
}

// Share returns the bytes of client state that the tenant may hold now, or 0 for a trusted principal.
func (a *Account) Share() int64 {
	if a == nil {
		return 0
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.shareLocked()
}

// shareLocked returns the bytes of client state that the tenant may hold now.
func (a *Account) shareLocked() int64 {
	return a.ledger.shareAfter(a.ledger.counted.Load() - a.countedLocked())
}

// shareAfter returns a tenant's share if the other tenants hold the given bytes.
func (l *Ledger) shareAfter(others int64) int64 { return max((l.maxState-others)/2, minStateShare) }

func (a *Account) rejectState() error {
	return a.Reject(ClientState, protocol.Reject(protocol.ErrPolicyViolation, fmt.Sprintf(
		"The state of %s on this broker would exceed its share of client.state.max.bytes. "+
			"Delete groups, offsets or topics that it no longer needs.", a.principal)))
}

// RejectMetadata returns the controller's POLICY_VIOLATION for topics and configs beyond a principal's share.
func RejectMetadata(principal string) error {
	return protocol.Reject(protocol.ErrPolicyViolation, describeMetadataRejection(principal))
}

// IsMetadataRejection reports whether a response's error message is that of RejectMetadata for this tenant. Unlike the
// violation of a topic policy, which has the same code, that error ends when the tenant deletes something.
func (a *Account) IsMetadataRejection(message *string) bool {
	return message != nil && *message == describeMetadataRejection(a.Principal())
}

// describeMetadataRejection returns a text that brokers compare, so it must be the same in all versions.
func describeMetadataRejection(principal string) string {
	return fmt.Sprintf("The topics and configs of %s would exceed its share of client.state.max.bytes.", principal)
}

// Charge charges n bytes of client state that cannot be rejected.
func (a *Account) Charge(n int64) {
	if a == nil {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.addLocked(n)
}

// ChargeSegments is like Charge for the memory of small log segments. A negative n releases it.
func (a *Account) ChargeSegments(n int64) {
	if a == nil {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.smallSegments += n
	a.addLocked(n)
}

// CanAffordSegment reports whether the tenant's small segments, with another of n bytes, fit in a quarter of its share.
// Its other state does not count, because other tenants can add to that with their producers.
func (a *Account) CanAffordSegment(n int64) bool {
	if a == nil {
		return true
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.smallSegments+n <= a.shareLocked()/4
}

// Release returns n bytes that were reserved or charged.
func (a *Account) Release(n int64) { a.Charge(-n) }

func (a *Account) addLocked(n int64) {
	before := a.countedLocked()
	a.state += n
	a.ledger.state.Add(n)
	a.ledger.counted.Add(a.countedLocked() - before)
}

// countedLocked returns the state that reduces the shares of the others. It is capped at the largest possible share,
// so that a tenant that filled its share on several brokers gains nothing when one of them takes over from the rest.
func (a *Account) countedLocked() int64 { return min(a.state, a.ledger.maxState/2) }

// Reject counts and audits that the tenant exceeded a limit, and returns reason.
func (a *Account) Reject(limit Limit, reason error) error {
	if a == nil {
		return reason
	}
	a.ledger.rejected[limit].Add(1)
	if a.ledger.onReject != nil {
		a.ledger.onReject(a.principal, limit, reason)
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
