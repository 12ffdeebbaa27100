package client

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/admin/envelope"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// sendOperation sends one of Jocko's admin operations, and decodes its response into resp. It returns the broker's error like
// CodeError, and otherwise fails like envelope.Send. notJocko is returned in place of envelope.ErrNotJocko.
func sendOperation(ctx context.Context, to kmsg.Requestor, req, resp protocol.Message, notJocko error) error {
	return convertOperationError(envelope.Send(ctx, to, req, resp), notJocko)
}

// sendToController is like sendOperation for an operation that may wait for the controller, for up to timeout. After a timeout or
// a connection error, a change may have been applied.
func sendToController(ctx context.Context, adm Client, req, resp protocol.Message, timeout time.Duration, notJocko error) error {
	ctx, cancel := context.WithTimeout(ctx, timeout+adm.Timeout())
	defer cancel()
	return convertOperationError(envelope.SendToController(ctx, adm.Wire, req, resp, timeout), notJocko)
}

func convertOperationError(err, notJocko error) error {
	if errors.Is(err, envelope.ErrNotJocko) {
		return notJocko
	}
	if _, hasCode := errors.AsType[protocol.Error](err); hasCode {
		return CodeError(protocol.CodeAndText(err))
	}
	return err
}
