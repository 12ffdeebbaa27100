package controller

import (
	"cmp"
	"context"
	"errors"

	"github.com/travisjeffery/jocko/internal/cluster/balance"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// This file carries admin operations from the broker that has authorized them to the active controller, in their envelope.

var errOutdatedController = protocol.Reject(protocol.ErrUnsupportedVersion,
	"The active controller runs an older version of Jocko than this broker. Upgrade every node.")

// SendOperation sends an admin operation to the active controller. A timeout of 0 selects the default. After an error, the
// response is nil or says what has been done nonetheless.
func (c *Client) SendOperation(ctx context.Context, operation protocol.Message, timeoutMs int32) (protocol.Message, error) {
	timeoutMs = cmp.Or(timeoutMs, defaultTimeoutMs)
	answer, err := send[*protocol.AdminResponse](ctx, c, protocol.NewAdminEnvelope(operation, timeoutMs), timeoutMs)
	if errors.Is(err, protocol.ErrUnsupportedVersion) {
		return nil, errOutdatedController
	}
	if err != nil {
		return nil, err
	}
	rejection := protocol.ErrorFrom(answer.ErrorCode, answer.ErrorMessage)
	if rejection != nil && len(answer.Body) == 0 {
		return nil, rejection
	}
	response := operation.Key().NewResponse()
	if err := answer.DecodeBody(response); err != nil {
		return nil, err
	}
	return response, rejection
}

// Balance is SendOperation for the request of a balance.Operation.
func (c *Client) Balance(ctx context.Context, operation protocol.Message, timeoutMs int32) (protocol.BalancerStatus, error) {
	response, err := c.SendOperation(ctx, operation, timeoutMs)
	if errors.Is(err, errOutdatedController) {
		return c.balanceOnPreviousRelease(ctx, balance.OperationOf(operation), cmp.Or(timeoutMs, defaultTimeoutMs))
	}
	if err != nil {
		return protocol.BalancerStatus{}, err
	}
	return *balance.StatusField(response), nil
}

// An OperationHandler serves an admin operation on the active controller. The broker that forwards it has authorized it, and
// retries NOT_CONTROLLER. After any other error, the response is nil or says what has been done nonetheless.
type OperationHandler func(ctx context.Context, request protocol.Message) (protocol.Message, error)

// HandleOperations registers the handler of some admin operations. It must be called before the first request.
func (c *Controller) HandleOperations(handle OperationHandler, keys ...protocol.Key) {
	if c.operations == nil {
		c.operations = make(map[protocol.Key]OperationHandler)
	}
	for _, key := range keys {
		c.operations[key] = handle
	}
}

// handleAdmin returns an error only if the forwarding broker should see it, and may retry. The answer has the client's error.
func (c *Controller) handleAdmin(ctx context.Context, _ metadata.BrokerID, request protocol.Message) (protocol.Message, error) {
	if err := CheckRequestSize(request); err != nil { // the limits of the forwarding broker may differ
		return nil, err
	}
	envelope := request.(*protocol.AdminRequest)
	version := envelope.OperationVersion
	operation, rejection := envelope.Open()
	if rejection != nil {
		return protocol.NewAdminAnswer(nil, version, rejection), nil
	}
	if op := balance.OperationOf(operation); op != nil {
		status, rejection, err := c.serveOperation(ctx, op)
		if rejection != nil || err != nil {
			return protocol.NewAdminAnswer(nil, version, rejection), err
		}
		response := operation.Key().NewResponse()
		*balance.StatusField(response) = status.Encode()
		return protocol.NewAdminAnswer(response, version, nil), nil
	}
	handle := c.operations[operation.Key()]
	if handle == nil {
		return nil, protocol.Reject(protocol.ErrInvalidRequest, "The controller does not serve "+operation.Key().String()+".")
	}
	response, rejection := handle(context.WithValue(ctx, operationVersionKey{}, version), operation)
	if errors.Is(rejection, protocol.ErrNotController) {
		return nil, protocol.ErrNotController
	}
	return protocol.NewAdminAnswer(response, version, rejection), nil
}

type operationVersionKey struct{}

// WithOperationResponse is rpc.WithResponse for the context of an OperationHandler. respond returns the operation's response.
func WithOperationResponse(ctx context.Context, respond rpc.ResponseFunc) context.Context {
	version, _ := ctx.Value(operationVersionKey{}).(int16)
	return rpc.WithResponse(ctx, func(img *metadata.Image) protocol.Message { return protocol.NewAdminAnswer(respond(img), version, nil) })
}
