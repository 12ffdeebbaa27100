package coordinator

import (
	"context"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/tenant"
)

// maxTenantWrite limits the records, other than tombstones, of one operation of a tenant, in bytes. Each record repeats
// its group's ID, so they can be thousands of times larger than the request. Kafka limits an offset commit to one batch.
// The largest record does not count, because a client cannot split it, and max.message.bytes limits it.
const maxTenantWrite = 8 << 20

// checkWriteSize returns POLICY_VIOLATION if the current operation may not write that many bytes.
func (s *Shard) checkWriteSize(bytes int) error {
	if bytes <= maxTenantWrite || s.current.owner == nil || !s.current.fromClient {
		return nil
	}
	return s.current.owner.Reject(tenant.RequestSize, protocol.Reject(protocol.ErrPolicyViolation,
		"The request would write more than 8 MiB of coordinator records."))
}

// actor describes on whose behalf the shard is running an operation.
type actor struct {
	owner      *tenant.Account
	fromClient bool // someone waits for a response, so the records can be rejected
}

// Tenant returns the tenant that sent the current operation or armed its timer. It is nil for a trusted principal.
func (s *Shard) Tenant() *tenant.Account { return s.current.owner }

// maxTenantOps limits the operations that one tenant has in a shard's inbox, and so how many of them another tenant's
// operation can wait for.
const maxTenantOps = 4

// maxPause limits how long a slot is withheld. An operation can be slow through no fault of its tenant, whose heartbeats
// need the slots too.
const maxPause = time.Second

type authorizationKey struct{}

// WithAuthorization returns a context with which a tenant's operation calls authorize once it has a slot, on the
// caller's goroutine. An error fails the operation. A tenant controls how long it waits for that, and could
// otherwise use permissions that were revoked meanwhile (decision 0056).
func WithAuthorization(ctx context.Context, authorize func() error) context.Context {
	return context.WithValue(ctx, authorizationKey{}, authorize)
}

func reauthorize(ctx context.Context) error {
	if authorize, ok := ctx.Value(authorizationKey{}).(func() error); ok {
		return authorize()
	}
	return nil
}

// tenantQueues holds a semaphore for each tenant that is using a shard. It is safe for concurrent use.
type tenantQueues struct {
	mu       sync.Mutex
	byTenant map[*tenant.Account]*tenantQueue
}

type tenantQueue struct {
	slots chan struct{}
	users int // hold a slot or wait for one
}

// acquireSlot waits until the owner of an operation may enqueue it, and then authorizes it again.
func (s *Shard) acquireSlot(ctx context.Context, o *op) error {
	if o.owner == nil {
		return nil
	}
	t := s.queues.join(o.owner)
	select {
	case t.slots <- struct{}{}:
		o.queue = t
		err := reauthorize(ctx)
		if err != nil {
			s.releaseSlot(o, 0)
		}
		return err
	case <-s.ended:
		s.queues.leave(o.owner, t)
		return protocol.ErrNotCoordinator
	case <-ctx.Done():
		s.queues.leave(o.owner, t)
		return protocol.ErrRequestTimedOut
	}
}

// releaseSlot returns the slot of an operation that has run for the given time. The pause before that is as long as the
// tenant's other slots may run, plus as much again for all of them, which leaves the others half of the shard's time.
func (s *Shard) releaseSlot(o *op, ran time.Duration) {
	t := o.queue
	if t == nil {
		return
	}
	tenant.Pace(min((2*maxTenantOps-1)*ran, maxPause), func() {
		<-t.slots
		s.queues.leave(o.owner, t)
	})
}

func (ts *tenantQueues) join(a *tenant.Account) *tenantQueue {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	t := ts.byTenant[a]
	if t == nil {
		if ts.byTenant == nil {
			ts.byTenant = make(map[*tenant.Account]*tenantQueue)
		}
		t = &tenantQueue{slots: make(chan struct{}, maxTenantOps)}
		ts.byTenant[a] = t
	}
	t.users++
	return t
}

func (ts *tenantQueues) leave(a *tenant.Account, t *tenantQueue) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	t.users--
	if t.users == 0 {
		delete(ts.byTenant, a)
	}
}
