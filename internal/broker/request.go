package broker

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/travisjeffery/jocko/internal/base/pool"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/coordinator/group"
	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/monitor/clients"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/auth/acl"
	"github.com/travisjeffery/jocko/internal/security/tenant"
	"github.com/travisjeffery/jocko/internal/server"
	"github.com/travisjeffery/jocko/internal/testing/fault"
)

// A Request is a request being handled. It sees a single metadata image, until it is admitted again after a wait.
type Request struct {
	Header protocol.RequestHeader
	Conn   *server.Conn
	// Frame holds the request's bytes, which decoded byte fields alias. It is nil after releaseFrame and once Start has
	// returned, so anything that outlives Start must retain it.
	Frame   *protocol.Frame
	Image   *metadata.Image
	Started time.Time

	api        *api
	authorizer *acl.Authorizer // nil allows everything; the ACLs are those of Image
	subject    acl.Subject     // the client; set only with an authorizer
	broker     *Broker         // receives denials; set only with an authorizer

	hasNotedDenial bool            // see auditDenial
	activity       *clients.Client // receives the reads, which may follow Start; nil for an untracked client

	sessionEnd time.Time // when the SASL session expires; zero if it does not
	change     pendingChange

	operationTimeoutMs int32 // from the envelope; meaningful only for an admin operation

	account        *tenant.Account // nil for a trusted principal
	memory         requestMemory
	chargeDecoding func(n int) error // cached closure
	chargeEncoding func(n int) error // likewise

	quotas  requestQuotas
	faults  fault.Matched
	decoder protocol.Decoder
}

// Version is the API version the client chose.
func (rq *Request) Version() int16 { return rq.Header.Version }

// ClientID returns the request's client ID, or "" if it is null.
func (rq *Request) ClientID() string {
	if rq.Header.ClientID == nil {
		return ""
	}
	return *rq.Header.ClientID
}

// client returns the client's identity as coordinators store it.
func (rq *Request) client() group.Client {
	return group.Client{
		ID: rq.ClientID(), Host: javaAddress(rq.Conn.RemoteAddr()),
		Version: rq.Version(),
	}
}

// decode decodes the body into m. Like Kafka, it ignores trailing bytes. It may wait for memory, after
// which the request sees a later image.
func (b *Broker) decode(rq *Request, m protocol.Message) error {
	if err := m.Decode(&rq.decoder, rq.Header.Version); err != nil {
		return fmt.Errorf("%v v%d: %w", rq.Header.Key, rq.Header.Version, err)
	}
	rq.memory.unlimited = rq.decoder.Elements() <= fewElements
	return b.readmitAfterCharges(rq)
}

// releaseFrame gives up the request's bytes, which nothing may alias any longer. It may only be called in Start.
func (rq *Request) releaseFrame() {
	rq.Frame = nil
	rq.decoder.Reset(nil)
	rq.Conn.ReleaseRequest()
}

// errUnsupportedRequest closes the connection without a response, as Kafka does for an unknown API or version.
var errUnsupportedRequest = errors.New("unknown API or unsupported version")

// MayOverlap implements server.Handler. Only Produce requests overlap: they wait for other replicas, whereas a client
// could keep requests queued behind a Fetch for as long as it likes (decisions 0001 and 0056).
func (b *Broker) MayOverlap(key protocol.Key) bool { return key == protocol.Produce }

// Start admits a request and dispatches it to its API. It implements server.Handler. An error closes the connection
// without a response: the request is malformed, has an unsupported API or version, or is not admitted. All other
// failures are error codes in the response.
func (b *Broker) Start(c *server.Conn, f *protocol.Frame) (server.Finish, error) {
	rq := requests.Get()
	rq.Conn, rq.Frame, rq.Started = c, f, time.Now()
	defer rq.releaseFrame() // otherwise a waiting request would keep a large frame from the garbage collector
	rq.decoder = protocol.Decoder{}
	rq.decoder.Reset(f.Bytes())
	session := rq.connection().sasl
	if session != nil && session.state == awaitingRawToken {
		return b.handleRawToken(rq, session)
	}
	if err := rq.Header.Decode(&rq.decoder); err != nil {
		return nil, err
	}
	if session != nil {
		if err := b.checkSession(rq, session); err != nil {
			return nil, err
		}
	}
	isBareOperation := rq.Header.Key.IsAdminOperation()
	if rq.Header.Key == protocol.Admin {
		b.openEnvelope(rq)
	}
	a := b.lookup(rq.Header.Key)
	if a == nil || isBareOperation {
		return nil, fmt.Errorf("%w: key %d", errUnsupportedRequest, rq.Header.Key)
	}
	if v := rq.Header.Version; v < a.min || v > a.max {
		if rq.Header.Key != protocol.ApiVersions {
			return nil, fmt.Errorf("%w: %v v%d", errUnsupportedRequest, rq.Header.Key, v)
		}
		// KIP-511: respond in v0 with the supported versions.
		rq.Header.Version = 0
		return b.respond(rq, unsupportedAPIVersions(b)), nil
	}
	if !a.auth.declared() {
		return nil, fmt.Errorf("%w: %v declares no authorization", errUnsupportedRequest, a.key)
	}
	if err := b.admit(rq, a); err != nil {
		return nil, err
	}
	b.beginAccounting(rq)
	if a.start != nil {
		b.trackRequest(rq)
		return a.start(b, rq)
	}
	ctx, cancel := b.newRequestContext(rq)
	defer cancel()
	m, err := a.handle(tenant.NewContext(ctx, rq.account), b, rq)
	if err != nil {
		return nil, err
	}
	b.trackRequest(rq) // after the handler, which may have identified the client
	c.NoWait()
	if session != nil && session.state == failed {
		return b.respondAndClose(rq, m, metrics.ClosedByHandler), nil
	}
	if rq.connection().isRevoked() {
		return b.respondAndClose(rq, m, metrics.ClosedRevoked), nil
	}
	return b.respond(rq, m), nil
}

// errOutdated closes the connection, so that the client looks for leaders on another broker. A response would name
// this broker, and the client would keep coming back.
var errOutdated = errors.New("broker is fenced or disconnected, and its metadata is out of date")

// respond returns the Finish of a request whose response is already known.
func (b *Broker) respond(rq *Request, m protocol.Message) server.Finish {
	return func(_ context.Context, out *protocol.Encoder) server.After {
		if cause := countErrors(b.byKey[rq.Header.Key].metrics, m); cause != "" {
			b.Logger.Warn("request failed with UNKNOWN_SERVER_ERROR", "api", rq.Header.Key, "error", cause)
		}
		after := b.setThrottleTime(rq, m)
		b.write(rq, m, out)
		return after
	}
}

// write encodes a response and ends the request.
func (b *Broker) write(rq *Request, m protocol.Message, out *protocol.Encoder) {
	out.SetCharge(chargeStep, rq.chargeEncoding)
	protocol.EncodeResponseHeader(out, rq.Header.Key, rq.Header.Version, rq.Header.CorrelationID)
	m.Encode(out, rq.Header.Version)
	b.end(rq)
}

// end records a request's latency and returns it to the pool. rq must not be used afterwards.
func (b *Broker) end(rq *Request) {
	if rq.faults != nil {
		b.finishFaults(rq)
	}
	b.byKey[rq.Header.Key].metrics.Observe(time.Since(rq.Started))
	rq.Conn, rq.Frame, rq.Image, rq.authorizer = nil, nil, nil, nil
	rq.subject, rq.broker, rq.quotas = acl.Subject{}, nil, requestQuotas{}
	rq.hasNotedDenial, rq.activity = false, nil
	rq.sessionEnd = time.Time{}
	rq.change = pendingChange{}
	rq.account = nil
	rq.memory = requestMemory{}
	requests.Put(rq)
}

// requests pools Requests, including the memory of their headers.
var requests = pool.NewPool(nil, func(rq *Request) {
	pool.PoisonFields(&rq.Header)
	rq.decoder.Reset(nil)
})
