package broker

import (
	"context"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/auth"
	"github.com/travisjeffery/jocko/internal/security/quota"
	"github.com/travisjeffery/jocko/internal/server"
)

// An api is a row of the table of supported APIs.
type api struct {
	key           protocol.Key
	min, max      int16 // the versions that are served
	minAdvertised int16 // the minimum in ApiVersions

	// handle serves a request on the connection's reader. An error closes the connection.
	handle func(context.Context, *Broker, *Request) (protocol.Message, error)
	// start begins a request that waits in its Finish, and so holds neither its frame nor the reader meanwhile. Only
	// Produce, Fetch and ShareFetch use it.
	start func(*Broker, *Request) (server.Finish, error)

	auth     access // permissions that the handler checks; the API is not served without it
	limits   limits
	auditing auditing

	usageQuota  *quota.Kind   // applies in addition to the request quota; nil for none
	quotaExempt bool          // not even the request quota applies
	maxCharge   time.Duration // bounds the time that one step of a request is charged

	needsCurrentMetadata bool
	needsTelemetry       bool

	metrics *metrics.API
}

// makesChanges reports whether the API can make administrative changes, which are those that the audit log records.
func (a *api) makesChanges() bool { return a.auditing.unauditedReason == "" }

// usesCoordinator reports whether the API's handler may wait for a slot at a group or transaction coordinator.
func (a *api) usesCoordinator() bool {
	return a.handle != nil && slices.ContainsFunc(a.auth.permissions, func(p permission) bool {
		return p.resource == auth.Group || p.resource == auth.TransactionalID
	})
}

// limits declares what bounds the cost of a request, beyond socket.request.max.bytes. Exactly one field is set.
type limits struct {
	trimDuplicates  func(request protocol.Message)
	byController    bool
	inHandler       string // what the handler enforces
	unlimitedReason string
}

// auditing declares how the audit log records an API. Exactly one of logChanges, inHandler and unauditedReason is set.
type auditing struct {
	logChanges      func(b *Broker, rq *Request, request, response protocol.Message)
	withoutAuditLog bool // logChanges also runs if the audit log is disabled
	inHandler       bool
	unauditedReason string
}

// Reasons why an API needs no limits or no auditing. The tests of the table check them against the schema and the
// permissions where that is possible.
const (
	noArrays     = "the request has no arrays"
	onlyFilters  = "the arrays only filter the response"
	smallResults = "each entry has a small result, so the size of the request bounds the cost"
	privileged   = "only administrators and brokers may send it"

	readOnly      = "it changes nothing"
	clientTraffic = "it is routine traffic of producers and consumers, which would flood the log"

	alwaysRejected = "every request is rejected"
)

// A row is an api under construction. M and R are its request and response types, so the compiler checks that the
// functions in a row belong to the same API.
type row[M, R protocol.Message] struct{ api api }

func (r *row[M, R]) build() api { return r.api }

func buildTable(rows ...interface{ build() api }) []api {
	apis := make([]api, len(rows))
	for i, r := range rows {
		apis[i] = r.build()
	}
	return apis
}

func newRow[M, R protocol.Message](key protocol.Key, auth access) *row[M, R] {
	return &row[M, R]{api{
		key: key, min: key.MinVersion(), max: key.MaxVersion(), minAdvertised: key.MinVersion(),
		auth: auth, maxCharge: maxWaitingCharge,
	}}
}

// message is a pointer to a generated request type T.
type message[T any] interface {
	*T
	protocol.Message
}

// serve begins the row of the API whose requests handler takes.
func serve[T any, M message[T], R protocol.Message](handler func(*Broker, context.Context, *Request, M) R,
	auth access,
) *row[M, R] {
	r := newRow[M, R](M(nil).Key(), auth)
	r.api.handle = func(ctx context.Context, b *Broker, rq *Request) (protocol.Message, error) {
		defer rq.chargeTime(time.Now())
		m := M(new(T))
		if err := b.decode(rq, m); err != nil {
			return nil, err
		}
		if trim := rq.api.limits.trimDuplicates; trim != nil {
			trim(m)
		}
		resp := handler(b, ctx, rq, m)
		if err := b.checkCharges(rq); err != nil {
			return nil, err
		}
		b.recordChanges(ctx, rq, m, resp)
		return resp, nil
	}
	return r
}

// serveAsync begins the row of an API whose requests wait in their Finish. start decodes the request itself, so the
// row cannot have functions that take the request.
func serveAsync(key protocol.Key, start func(*Broker, *Request) (server.Finish, error),
	auth access,
) *row[protocol.Message, protocol.Message] {
	r := newRow[protocol.Message, protocol.Message](key, auth)
	r.api.start = start
	return r
}

// limitDuplicates declares that trim removes a request's duplicate entries beyond maxDuplicates before it is handled.
func (r *row[M, R]) limitDuplicates(trim func(M)) *row[M, R] {
	r.api.limits.trimDuplicates = func(request protocol.Message) { trim(request.(M)) }
	return r
}

// limitedByController declares that controller.CheckRequestSize limits the request. The check cannot be part of the
// row, because the controller repeats it for the requests that other nodes forward.
func (r *row[M, R]) limitedByController() *row[M, R] {
	r.api.limits.byController = true
	return r
}

// limitedInHandler declares a limit that the handler, or code that it calls, enforces.
func (r *row[M, R]) limitedInHandler(limit string) *row[M, R] {
	r.api.limits.inHandler = limit
	return r
}

// unlimited declares why the API needs no limit of its own.
func (r *row[M, R]) unlimited(reason string) *row[M, R] {
	r.api.limits.unlimitedReason = reason
	return r
}

// audit declares that log writes a request's successful changes to the audit log. Changes that time out are recorded
// without its help.
func (r *row[M, R]) audit(log func(*Broker, *Request, M, R)) *row[M, R] {
	r.api.auditing.logChanges = func(b *Broker, rq *Request, request, response protocol.Message) {
		log(b, rq, request.(M), response.(R))
	}
	return r
}

// auditOrLog is like audit, but the changes go to the broker's log if the audit log is disabled.
func (r *row[M, R]) auditOrLog(log func(*Broker, *Request, M, R)) *row[M, R] {
	r.api.auditing.withoutAuditLog = true
	return r.audit(log)
}

// auditedInHandler declares that the handler records its events, including timeouts, because they cannot be derived
// from the request and the response.
func (r *row[M, R]) auditedInHandler() *row[M, R] {
	r.api.auditing.inHandler = true
	return r
}

// unaudited declares why the audit log records only the API's denials.
func (r *row[M, R]) unaudited(reason string) *row[M, R] {
	r.api.auditing.unauditedReason = reason
	return r
}

// quota declares the quota that the handler charges, in addition to the request quota.
func (r *row[M, R]) quota(kind quota.Kind) *row[M, R] {
	r.api.usageQuota = &kind
	return r
}

// quotaExempt declares that the API is exempt from the request quota, as in Kafka.
func (r *row[M, R]) quotaExempt() *row[M, R] {
	r.api.quotaExempt = true
	return r
}

// computedLocally declares that a request's elapsed time is mostly this broker's CPU time; see maxLocalCharge.
func (r *row[M, R]) computedLocally() *row[M, R] {
	r.api.maxCharge = maxLocalCharge
	return r
}

// needsCurrentMetadata declares that clients route by the response, so an outdated broker must not send one; see
// errOutdated.
func (r *row[M, R]) needsCurrentMetadata() *row[M, R] {
	r.api.needsCurrentMetadata = true
	return r
}

// needsTelemetry declares that the API is served only if client metrics have a receiver.
func (r *row[M, R]) needsTelemetry() *row[M, R] {
	r.api.needsTelemetry = true
	return r
}

// advertiseFrom makes ApiVersions list versions below those in the schema. They are not served.
func (r *row[M, R]) advertiseFrom(version int16) *row[M, R] {
	r.api.minAdvertised = version
	return r
}
