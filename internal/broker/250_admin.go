package broker

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/travisjeffery/jocko/internal/admin"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// Admin (key 250) is the envelope of Jocko's own operations, whose table and handlers are in package admin. Start opens the
// envelope, and then treats the request like one of a Kafka API, under the operation's key and row.

// openEnvelope replaces the key, the version and the body of an Admin request with those of its operation. It leaves a request
// that it cannot open to the row of Admin.
func (b *Broker) openEnvelope(rq *Request) {
	var envelope protocol.AdminRequest
	decoder := rq.decoder
	if envelope.Decode(&decoder, rq.Header.Version) != nil {
		return
	}
	if key, err := envelope.OperationKey(); err == nil {
		rq.Header.Key, rq.Header.Version, rq.operationTimeoutMs = key, envelope.OperationVersion, envelope.TimeoutMs
		rq.decoder.Reset(envelope.Body)
	}
}

// rejectOperation answers an envelope whose operation is unknown, because a newer tool has sent it.
func (*Broker) rejectOperation(_ context.Context, _ *Request, m *protocol.AdminRequest) *protocol.AdminResponse {
	_, err := m.OperationKey()
	return protocol.NewAdminAnswer(nil, 0, err)
}

// adminTable returns the row of the envelope, and a row for each operation.
func adminTable() []api {
	apis := buildTable(serve((*Broker).rejectOperation, public("each operation has its own permissions")).
		unlimited(noArrays).
		unaudited(alwaysRejected))
	for _, op := range admin.Operations() {
		r := newRow[protocol.Message, protocol.Message](op.Key, convertAccess(op.Access)).limitedInHandler(op.Limit)
		if op.IsChange {
			r.auditedInHandler()
		} else {
			r.unaudited(readOnly)
		}
		if op.IsComputedLocally {
			r.computedLocally()
		}
		r.api.handle = func(ctx context.Context, b *Broker, rq *Request) (protocol.Message, error) {
			return b.serveOperation(ctx, rq, &op)
		}
		apis = append(apis, r.build())
	}
	return apis
}

func convertAccess(a admin.Access) access {
	var permissions []permission
	for _, p := range append([]admin.Permission{a.Required}, a.InHandler...) {
		if p != (admin.Permission{}) {
			permissions = append(permissions, convertPermission(p))
		}
	}
	if len(permissions) == 0 {
		return public(a.Explanation)
	}
	return requires(permissions...).filtered(a.Explanation)
}

func convertPermission(p admin.Permission) permission { return permission{p.Operation, p.Resource} }

func (b *Broker) serveOperation(ctx context.Context, rq *Request, op *admin.Operation) (protocol.Message, error) {
	defer rq.chargeTime(time.Now())
	request := op.Key.NewRequest()
	if err := b.decode(rq, request); err != nil {
		return nil, err
	}
	response, rejection := op.Serve(ctx, b.Admin, operationRequest{b, rq, ctx}, request)
	answer := protocol.NewAdminAnswer(response, rq.Version(), rejection)
	return answer, cmp.Or(rq.charge(len(answer.Body)), b.checkCharges(rq))
}

// An operationRequest implements admin.Request.
type operationRequest struct {
	b   *Broker
	rq  *Request
	ctx context.Context
}

func (o operationRequest) Image() *metadata.Image     { return o.rq.Image }
func (o operationRequest) TimeoutMs() int32           { return o.rq.operationTimeoutMs }
func (o operationRequest) Charge(bytes int) error     { return o.rq.charge(bytes) }
func (o operationRequest) ChangeLogger() *slog.Logger { return o.b.changeLogger(o.rq) }

func (o operationRequest) Sender() admin.Sender {
	c := o.rq.connection()
	return admin.Sender{
		Principal: c.principal.String(), Groups: c.groups, DenyIgnoresCase: c.denyIgnoresCase,
		Address: o.rq.Conn.RemoteAddr().String(), IsOwnProcess: o.rq.Conn.IsInProcess(),
	}
}

func (o operationRequest) Check(p admin.Permission, name string) error {
	return o.rq.check(convertPermission(p), name)
}

func (o operationRequest) Has(p admin.Permission, name string) bool {
	return o.rq.hasPermission(convertPermission(p), name)
}

func (o operationRequest) LogIfUnknown(err error, resource string) bool {
	wasInterrupted := o.rq.change.interrupted || o.ctx.Err() != nil
	isUnknown := errors.Is(err, protocol.ErrRequestTimedOut) || err != nil && wasInterrupted
	if isUnknown {
		o.b.logTimedOutChange(o.rq, resource)
	}
	return isUnknown
}
