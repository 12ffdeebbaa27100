package broker

import (
	"reflect"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/controller"
	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/quota"
	"github.com/travisjeffery/jocko/internal/server"
)

// requestQuotas holds the quotas that a request is charged to. A nil bucket is unlimited.
type requestQuotas struct {
	time *quota.Bucket // request_percentage
	// usage is the quota that is specific to the API, and kind its kind.
	usage *quota.Bucket
	kind  quota.Kind
	// mutations is what the request has charged to usage, if that is a mutation quota.
	mutations mutations
}

// findQuotas sets the quotas of a request. It runs in Start.
func (b *Broker) findQuotas(rq *Request) {
	if !b.Quotas.Active() {
		return
	}
	// A client that has not logged in must not use up a quota that others share. The server bounds its requests.
	if s := rq.connection().sasl; s != nil && !s.established {
		return
	}
	if rq.api.quotaExempt || rq.Conn.IsInProcess() {
		return
	}
	q := &rq.quotas
	user := rq.connection().principal.Name
	if kind := rq.api.usageQuota; kind != nil {
		q.kind = *kind
		q.usage = b.Quotas.Find(*kind, user, rq.ClientID())
	}
	q.time = b.Quotas.Find(quota.Request, user, rq.ClientID())
}

// Bounds on the time that one step of a request is charged. Go cannot measure a goroutine's CPU time, so the charge is
// elapsed time, which must not include a rebalance, a commit or a disk stall.
const (
	maxLocalCharge   = 100 * time.Millisecond // APIs that this broker computes
	maxWaitingCharge = time.Millisecond       // APIs that wait for a coordinator, the controller or other replicas
)

// chargeTime charges the time since start to the client's request quota.
func (rq *Request) chargeTime(start time.Time) {
	if rq.quotas.time == nil {
		return
	}
	rq.quotas.time.Charge(int(min(time.Since(start), rq.api.maxCharge)))
}

// exceeded reports whether the client is over one of the quotas.
func (q *requestQuotas) exceeded() bool { return q.usage.Throttle() > 0 || q.time.Throttle() > 0 }

// metadataThrottle is the throttle time of a change that met the metadata write rate. It only tells the client so: the
// request has already waited.
const metadataThrottle = 100 * time.Millisecond

// throttleMs returns the throttle time for a request's response, in milliseconds, and counts it in the metrics. It
// rounds up, so that a client that waits is within its quota again.
func (b *Broker) throttleMs(rq *Request) int32 {
	q := &rq.quotas
	d, kind := q.usage.Throttle(), q.kind
	if kind == quota.Mutation && !q.mutations.isThrottled() {
		d = 0
	}
	if t := q.time.Throttle(); t > d {
		d, kind = t, quota.Request
	}
	if d == 0 && rq.account.WasThrottled(rq.Started) && rq.api.makesChanges() {
		d, kind = metadataThrottle, quota.Mutation
	}
	if d == 0 {
		return 0
	}
	ms := (d + time.Millisecond - 1).Milliseconds()
	b.throttled[kind].requests.Add(1)
	b.throttled[kind].ms.Add(ms)
	return int32(ms)
}

// setThrottleTime sets the ThrottleTimeMs field of a response, which not all versions encode, and returns the pause.
func (b *Broker) setThrottleTime(rq *Request, response protocol.Message) server.After {
	ms := b.throttleMs(rq)
	if ms == 0 {
		return server.After{}
	}
	if field := reflect.ValueOf(response).Elem().FieldByName("ThrottleTimeMs"); field.IsValid() {
		field.SetInt(int64(ms))
	}
	return pauseFor(ms)
}

// pauseFor enforces a throttle time on clients that ignore it (KIP-219).
func pauseFor(ms int32) server.After {
	if ms <= 0 {
		return server.After{}
	}
	return server.After{PauseUntil: time.Now().Add(time.Duration(ms) * time.Millisecond)}
}

// throttleStats counts the throttled responses for one kind of quota, and their total throttle time.
type throttleStats struct{ requests, ms atomic.Int64 }

func (b *Broker) collectQuotas(emit metrics.Emit) {
	for kind := range b.throttled {
		s := &b.throttled[kind]
		emit(metrics.QuotaThrottledRequests, float64(s.requests.Load()), quota.Keys[kind])
		emit(metrics.QuotaThrottleTime, float64(s.ms.Load())/1000, quota.Keys[kind])
	}
}

// mutations charges the partitions that one request creates or deletes to controller_mutation_rate (KIP-599).
type mutations struct {
	bucket   *quota.Bucket
	strict   bool           // the client understands THROTTLING_QUOTA_EXCEEDED; older ones are only throttled
	charged  map[string]int // by topic
	rejected bool           // admit has returned false
}

// requestedMutations returns the budget of a request that asks for its changes, and is throttled for them.
func (rq *Request) requestedMutations(strict bool) *mutations {
	rq.quotas.mutations = mutations{bucket: rq.quotas.usage, strict: strict}
	return &rq.quotas.mutations
}

// automaticMutations returns the budget for topics that a request creates as a side effect. The request is not throttled
// for them, because its connection also carries heartbeats or fetches.
func (b *Broker) automaticMutations(rq *Request) *mutations {
	return &mutations{bucket: b.Quotas.Find(quota.Mutation, rq.connection().principal.Name, rq.ClientID()), strict: true}
}

// isThrottled reports whether the client must wait until it is within its quota. A strict client need not after an
// accepted change, because its next one can be rejected.
func (m *mutations) isThrottled() bool { return m.rejected || !m.strict && len(m.charged) > 0 }

// admit charges a topic's partitions and reports whether the operation may proceed. A client within its quota may
// exceed it by any amount.
func (m *mutations) admit(topic string, partitions int) bool {
	if m.bucket == nil || partitions <= 0 {
		return true
	}
	if m.strict && m.bucket.Throttle() > 0 {
		m.rejected = true
		return false
	}
	if m.charged == nil {
		m.charged = make(map[string]int)
	}
	partitions = min(partitions, controller.MaxRecordsPerRequest) // the controller rejects more
	m.charged[topic] += partitions
	m.bucket.Charge(partitions)
	return true
}

// refundRejected refunds the charge for a topic if the controller rejected the operation. After a timeout it may still
// take effect.
func (m *mutations) refundRejected(topic string, code int16) {
	if code != 0 && code != int16(protocol.ErrRequestTimedOut) {
		m.bucket.Charge(-m.charged[topic])
		delete(m.charged, topic)
	}
}
