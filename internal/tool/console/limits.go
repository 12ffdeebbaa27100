package console

import (
	"context"
	"net/http"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/semaphore"

	"github.com/travisjeffery/jocko/internal/admission"
	"github.com/travisjeffery/jocko/internal/ops"
	"github.com/travisjeffery/jocko/internal/throttle"
)

// The limits keep a console that runs inside a broker from competing with its clients and health checks.
const (
	// Concurrent requests: in total, and of each kind.
	maxRequests  = 32
	maxReads     = 6
	maxWrites    = 2
	maxScans     = 2
	maxDownloads = 2
	maxLogins    = 2

	maxUserRequests  = maxRequests / 2
	maxAddressLogins = 8 // of an IPv4 address or IPv6 /64, including those that wait

	scanBytesPerSec = 64 << 20

	// A byte of admin traffic costs the console and the brokers roughly 100 ns, so this is a tenth of each core.
	adminBytesPerCoreSec = 1 << 20
	adminBurst           = 8 * time.Second
	// While the traffic is above its limit, each call is charged this much in advance, so that calls start one at a time.
	adminAdvanceBytes = 512 << 10
)

// loginPaths are the calls that can wait for a slot without having a session.
var loginPaths = []string{"/api/login", "/api/sso-begin", "/api/sso-finish"}

// shares counts the requests in flight by sender. The zero value is ready to use.
type shares struct {
	mu     sync.Mutex
	counts map[string]int
}

// tryAcquire counts a request unless its sender is at the limit. If it succeeds, the caller must call release.
func (s *shares) tryAcquire(sender string, limit int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.counts[sender] >= limit {
		return false
	}
	if s.counts == nil {
		s.counts = make(map[string]int)
	}
	s.counts[sender]++
	return true
}

func (s *shares) release(sender string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.counts[sender]--
	if s.counts[sender] == 0 {
		delete(s.counts, sender)
	}
}

// admitRequest applies the limits on requests in flight. If ok is true, the caller must call release. A request without
// a session takes nothing that users need: the admin endpoint limits it, and evicts its connection under pressure.
func (c *Console) admitRequest(r *http.Request) (release func(), ok bool) {
	s := c.sessions.find(r)
	switch {
	case slices.Contains(loginPaths, r.URL.Path):
		network := admission.NetworkOf(c.browserAddress(r)).String()
		return func() { c.addressLogins.release(network) }, c.addressLogins.tryAcquire(network, maxAddressLogins)
	case s == nil:
		return func() {}, true
	case r.URL.Path == waitPath:
		return c.admitWait(r, s)
	}
	limit := maxUserRequests
	if s == c.sessions.shared {
		limit = maxRequests
	}
	if !c.userRequests.tryAcquire(s.owner, limit) {
		return nil, false
	}
	if !c.requests.TryAcquire(1) {
		c.userRequests.release(s.owner)
		return nil, false
	}
	ops.SetAuthenticated(r)
	return func() {
		c.requests.Release(1)
		c.userRequests.release(s.owner)
	}, true
}

// adminThrottle limits the Kafka traffic other than fetches. Its size is a measure of the work that the console causes
// which, unlike the duration of a call, does not grow while a broker is unresponsive.
type adminThrottle struct{ rate throttle.Rate }

func newAdminThrottle() *adminThrottle {
	t := new(adminThrottle)
	t.rate.Set(adminBytesPerCoreSec * int64(runtime.GOMAXPROCS(0)))
	return t
}

// OnBrokerE2E implements kgo.HookBrokerE2E.
func (t *adminThrottle) OnBrokerE2E(_ kgo.BrokerMetadata, key int16, e2e kgo.BrokerE2E) {
	if kmsg.Key(key) != kmsg.Fetch {
		t.rate.Reserve(e2e.BytesWritten+e2e.BytesRead, adminBurst)
	}
}

// delayCalls returns a handler that first waits until the traffic is within its limit. A call that would wait for
// longer than queueTimeout fails with errBusy.
func (t *adminThrottle) delayCalls(handle handler) handler {
	return func(ctx context.Context, c *call) (any, error) {
		debt := t.rate.Reserve(0, adminBurst)
		if debt > queueTimeout {
			return nil, errBusy
		}
		if debt > 0 {
			wait := t.rate.Reserve(adminAdvanceBytes, adminBurst)
			select {
			case <-time.After(wait):
			case <-c.request.Context().Done():
				return nil, c.request.Context().Err()
			}
		}
		return handle(ctx, c)
	}
}

// acquireSlot waits for one slot of a semaphore, which the caller must release. It fails with errBusy after
// queueTimeout, or with the error of ctx.
func acquireSlot(ctx context.Context, slots *semaphore.Weighted) error {
	waiting, cancel := context.WithTimeout(ctx, queueTimeout)
	defer cancel()
	err := slots.Acquire(waiting, 1)
	if err != nil && ctx.Err() == nil {
		return errBusy
	}
	return err
}

// limitDownload returns a handler that holds a download slot until its response is written. That bounds the files in
// memory while slow browsers receive them.
func (c *Console) limitDownload(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := acquireSlot(r.Context(), c.downloads); err != nil {
			writeError(w, err)
			return
		}
		defer c.downloads.Release(1)
		next.ServeHTTP(w, r)
	})
}
