package broker

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/controller"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/auth"
	"github.com/travisjeffery/jocko/internal/security/auth/acl"
	"github.com/travisjeffery/jocko/internal/server"
)

// This file decides whether, and for how long, a request may run (decision 0056). The server calls Start only when
// nothing is left to wait for, so admit sees the state in which the request runs. A request that waits afterwards calls
// readmit before it acts or returns data.

// Limits on the waits that a client requests. Reaching one is like reaching the client's own timeout.
const (
	maxFetchWait = time.Minute
	// maxWait applies to all other APIs. It exceeds the default max.poll.interval.ms, for which a rebalance may wait.
	maxWait = 10 * time.Minute
)

// admit binds a request whose session is valid to the current ACLs and quotas. An error closes the connection.
func (b *Broker) admit(rq *Request, a *api) error {
	rq.api = a
	rq.Image = b.image().Visible()
	rq.authorizer = b.Authorizer
	if b.Authorizer != nil {
		rq.subject, rq.broker = rq.currentSubject(), b
		if rq.Conn.IsInProcess() {
			rq.authorizer = ownAuthorizer
		}
	}
	if s := rq.connection().sasl; s != nil {
		rq.sessionEnd = s.expires
	}
	b.findQuotas(rq)
	if a.needsCurrentMetadata && b.Outdated != nil && b.Outdated() {
		rq.Conn.Close(metrics.ClosedOutdated)
		return errOutdated
	}
	return nil
}

// readmit moves a request that has waited to the current ACLs. The caller must then check its permissions again.
func (b *Broker) readmit(rq *Request) { rq.Image = b.image().Visible() }

// deadline returns the end of a wait for which the client allows timeoutMs.
func (rq *Request) deadline(timeoutMs int32) time.Time {
	return rq.Started.Add(min(time.Duration(timeoutMs)*time.Millisecond, maxWait))
}

// pollDeadline is like deadline for a wait that the client controls, such as a long poll. Such a wait also ends with
// the SASL session, so that the client must re-authenticate before it receives anything newer.
func (rq *Request) pollDeadline(wait time.Duration) time.Time {
	deadline := rq.Started.Add(wait)
	if !rq.sessionEnd.IsZero() && rq.sessionEnd.Before(deadline) {
		return rq.sessionEnd
	}
	return deadline
}

// fetchDeadline returns the time at which a Fetch or ShareFetch stops waiting for records.
func (rq *Request) fetchDeadline(maxWaitMs int32) time.Time {
	return rq.pollDeadline(min(time.Duration(maxWaitMs)*time.Millisecond, maxFetchWait))
}

// newRequestContext returns the context of a handler. It ends after maxWait, or when the client disconnects. A change
// that is sent to the controller with it is authorized again before each attempt, and a tenant's operation at a
// coordinator when it has a slot.
func (b *Broker) newRequestContext(rq *Request) (ctx context.Context, cancel context.CancelFunc) {
	if key := rq.api.key; key == protocol.Heartbeat || key == protocol.OffsetCommit {
		ctx = rq.connection().groupWaits.context(rq)
		cancel = func() {}
	} else {
		ctx, cancel = context.WithTimeout(rq.Conn.Context(), maxWait)
	}
	if (rq.authorizer != nil || rq.connection().sasl != nil) && rq.api.makesChanges() {
		ctx = controller.WithAuthorization(ctx, func() error { return b.authorizeForwarding(rq) })
	}
	if rq.account != nil && rq.api.usesCoordinator() {
		rq.change.awaitsSlots = true
		ctx = coordinator.WithAuthorization(ctx, func() error { return b.reauthorize(rq) })
	}
	return ctx, cancel
}

// sharedTimeout limits the waits of a connection's most frequent requests, which run one at a time. A context for each
// would be a third of what they allocate.
type sharedTimeout struct {
	ctx     context.Context
	cancel  context.CancelFunc
	created time.Time
}

// context returns a context that ends with the connection, or after 90 to 100% of maxWait.
func (s *sharedTimeout) context(rq *Request) context.Context {
	if rq.Started.Sub(s.created) > maxWait/10 {
		if s.cancel != nil {
			s.cancel()
		}
		s.ctx, s.cancel = context.WithTimeout(rq.Conn.Context(), maxWait)
		s.created = rq.Started
	}
	return s.ctx
}

// pendingChange is the admission state of a request that can make administrative changes or wait for a coordinator.
type pendingChange struct {
	granted     map[usedPermission]struct{}
	acls        *acl.Index // under which all of granted is known to hold
	awaitsSlots bool       // it is a tenant's request to a coordinator
	forwarded   bool       // an attempt to send it to the controller was authorized
	interrupted bool       // it was abandoned, so a resource with an error may have been changed nonetheless
}

// A usedPermission is a permission that a request was found to have on a resource.
type usedPermission struct {
	permission permission
	name       string
}

// recordPermission remembers a permission for reauthorize. In an administrative change, permissions to describe only shape
// the response.
func (rq *Request) recordPermission(a permission, name string) {
	describes := a.op == auth.Describe || a.op == auth.DescribeConfigs
	if rq.api.makesChanges() && describes || !rq.api.makesChanges() && !rq.change.awaitsSlots {
		return
	}
	if rq.change.granted == nil {
		rq.change.granted = make(map[usedPermission]struct{})
		rq.change.acls = rq.Image.ACLIndex()
	}
	rq.change.granted[usedPermission{a, name}] = struct{}{}
}

// authorizeForwarding returns an error if a change may no longer be sent to the controller.
func (b *Broker) authorizeForwarding(rq *Request) error {
	if err := b.reauthorize(rq); err != nil {
		rq.change.interrupted = rq.change.forwarded
		return err
	}
	rq.change.forwarded = true
	return nil
}

// reauthorize returns an error if the client has lost its credential, or a permission on which a change relies.
func (b *Broker) reauthorize(rq *Request) error {
	if rq.connection().isRevoked() {
		return protocol.ErrSaslAuthenticationFailed
	}
	b.readmit(rq)
	if rq.Image.ACLIndex() == rq.change.acls {
		return nil
	}
	for g := range rq.change.granted {
		if !rq.authorized(g.permission, g.name) {
			return cmp.Or(deniedCode[g.permission.resource], protocol.ErrDelegationTokenAuthorizationFailed)
		}
	}
	rq.change.acls = rq.Image.ACLIndex()
	return nil
}

// maxRebalanceBytes is the size up to which the member data of a request is no longer counted as request memory during
// a rebalance. More would not fit in the group's record with the default configs.
const maxRebalanceBytes = 1 << 20

// awaitRebalance runs wait, which blocks until the other members of a group have acted, and returns its response. The
// request must not alias its frame. It returns an error instead if the client may no longer read the group or the wait
// reached its limit. The member then remains in the group, and its retry takes the place of this request.
func awaitRebalance[R any](ctx context.Context, b *Broker, rq *Request, group string, wait func(context.Context) R,
) (response R, err error) {
	if len(rq.Frame.Bytes())-rq.decoder.Remaining() <= maxRebalanceBytes {
		rq.releaseFrame()
		rq.Conn.ReleaseCharges()
	}
	rq.Conn.EndTurn()
	ctx, cancel := context.WithDeadline(ctx, rq.pollDeadline(maxWait))
	defer cancel()
	// Each waiting member could otherwise keep a different image alive for minutes.
	rq.Image = nil
	if rq.change.awaitsSlots {
		ctx = coordinator.WithAuthorization(ctx, func() error {
			defer func() { rq.Image = nil }()
			return b.reauthorize(rq)
		})
	}
	response = wait(ctx)
	b.readmit(rq)
	if ctx.Err() != nil {
		return response, protocol.ErrCoordinatorNotAvailable // unlike a timeout, every client retries it
	}
	return response, rq.check(toReadGroup, group)
}

// Closed forgets a connection, and records it in the audit log if it was closed because of its client's behavior or
// credential. It implements server.Handler.
func (b *Broker) Closed(conn *server.Conn, reason metrics.CloseReason, err error) {
	if b.Presence != nil {
		b.Presence.NoteClose(conn, reason == metrics.ClosedByPeer)
	}
	if c, ok := conn.State.(*connection); ok {
		c.tracked.Close()
		if c.sasl != nil {
			b.logins.remove(&c.sasl.login)
		}
	}
	b.noteFailedHandshake(conn, reason, err)
	switch reason {
	case metrics.ClosedBadFrame, metrics.ClosedBadRequest, metrics.ClosedSlow, metrics.ClosedStalled,
		metrics.ClosedMemoryHeld, metrics.ClosedRevoked:
	default:
		return
	}
	if errors.Is(err, errACLsChanged) || errors.Is(err, errSessionExpired) || errors.Is(err, errAuthenticationFailed) {
		return // not the client's fault, or already recorded
	}
	var fields []any
	if c, ok := conn.State.(*connection); ok && (c.sasl == nil || c.sasl.established) {
		fields = append(fields, "principal", c.principal.String())
	}
	fields = append(fields, "address", conn.RemoteAddr().String(), "listener", conn.Listener(), "reason", reason.String())
	if err != nil {
		fields = append(fields, "error", err)
	}
	b.audit.Warn("connection closed by the broker", fields...)
}
