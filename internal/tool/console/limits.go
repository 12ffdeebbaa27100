package console

import (
	"context"
	"math"
	"net/http"
	"runtime"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/base/admission"
	"github.com/travisjeffery/jocko/internal/base/throttle"
	"github.com/travisjeffery/jocko/internal/monitor/ops"
)

// The limits keep a console that runs inside a broker from competing with its clients and health checks.
const (
	// Concurrent requests: in total, and of each kind.
	maxRequests = 32
	maxReads    = 6
	maxWrites   = 2
	maxScans    = 2
	maxLogins   = 2

	maxAddressLogins = 8 // of an IPv4 address or IPv6 /64, including those that wait

	scanBytesPerSec = 64 << 20

	// A byte of admin traffic costs the console and the brokers roughly 100 ns, so this is a tenth of each core.
	adminBytesPerCoreSec = 1 << 20
	adminBurst           = 8 * time.Second
	// While the traffic is above its limit, each call is charged this much in advance, so that calls start one at a time.
	adminAdvanceBytes = 512 << 10
)

// classLimits are the limits of a routeClass. Classes may share pools.
type classLimits struct {
	requests *pool // counts the calls in flight, including those that wait for a slot; it has no queue
	// slots counts the calls that execute. Each kind of call has its own, so that slow calls do not delay the other kinds.
	slots         *pool
	throttled     bool // calls wait for the limit on admin traffic
	body          bodyLimits
	responseBytes int
}

// bodyLimits bounds a request's body, and with it the memory that decoding takes.
type bodyLimits struct{ bytes, values int }

var loginLimits = bodyLimits{maxLoginBytes, maxLoginValues}

// initLimits creates the pools, and assigns them to the route classes.
func (c *Console) initLimits() {
	newUserPool := func(capacity int) *pool { // without a login, all browsers are the same principal
		return &pool{capacity: capacity, unshared: c.sessions.shared != nil}
	}
	c.requests = newUserPool(maxRequests)
	c.refreshes = newUserPool(maxRequests)
	c.buffers = newUserPool(c.sizes.buffers)
	c.addressLogins = &pool{capacity: math.MaxInt, maxShare: maxAddressLogins}
	c.addressSignOns = &pool{capacity: math.MaxInt, maxShare: maxAddressLogins}
	c.passwordLogins = &pool{capacity: maxLogins}
	c.tokenLogins = &pool{capacity: maxLogins}
	c.signOns = &pool{capacity: maxLogins}

	writes := newUserPool(maxWrites)
	scans := newUserPool(maxScans)
	waits := newUserPool(maxTailWaits)
	waits.maxShare = maxUserTails
	unlimited := &pool{capacity: math.MaxInt, unshared: true}
	body := bodyLimits{c.sizes.body, c.sizes.bodyValues}
	recordBody := bodyLimits{maxRecordBodyBytes, c.sizes.bodyValues}
	response := c.sizes.response
	c.classes = map[routeClass]*classLimits{
		change:       {requests: c.requests, slots: writes, body: body, responseBytes: response},
		recordChange: {requests: c.requests, slots: writes, body: recordBody, responseBytes: response},
		adminRead:    {requests: c.requests, slots: newUserPool(maxReads), throttled: true, body: body, responseBytes: response},
		pageScan:     {requests: c.requests, slots: scans, throttled: true, body: body, responseBytes: response},
		recordScan:   {requests: c.requests, slots: scans, body: body, responseBytes: response},
		tailScan:     {requests: c.requests, slots: newUserPool(maxTailScans), throttled: true, body: body, responseBytes: response},
		// A browser whose wait is rejected polls records/tail instead.
		tailWait: {requests: waits, slots: unlimited, throttled: true, body: body, responseBytes: unchargedBytes},
	}
}

// admitRequest applies the limits on requests in flight. It fails with errBusy or like refreshToken; otherwise the caller
// must call release. A request without a session takes nothing that users need: the admin endpoint limits it, and evicts
// its connection under pressure.
func (c *Console) admitRequest(r *http.Request) (release func(), err error) {
	switch r.URL.Path { // these can wait for a slot without having a session
	case "/api/login":
		return admit(c.addressLogins, c.browserNetwork(r))
	case "/api/sso-begin", "/api/sso-finish":
		return admit(c.addressSignOns, c.browserNetwork(r))
	}
	s := c.sessions.find(r)
	if s == nil {
		return func() {}, nil
	}
	requests := c.requests
	if limits := c.limitsByPath[r.URL.Path]; limits != nil {
		if err := c.refreshToken(r, s); err != nil {
			return nil, err
		}
		requests = limits.requests
	}
	release, err = admit(requests, s.owner)
	if err == nil {
		ops.SetAuthenticated(r)
	}
	return release, err
}

// admit counts a request without waiting. Unless it fails with errBusy, the caller must call release.
func admit(requests *pool, owner string) (release func(), err error) {
	if !requests.tryAcquire(owner, 1) {
		return nil, errBusy
	}
	return func() { requests.release(owner, 1) }, nil
}

// browserNetwork returns the owner of a request that has no session.
func (c *Console) browserNetwork(r *http.Request) string {
	return admission.NetworkOf(c.browserAddress(r)).String()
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
