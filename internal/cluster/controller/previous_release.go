package controller

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/balance"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// This file keeps the balancer's operations, such as maintenance, and the undo of a deletion available while some nodes still run 1.0.0.

// balanceOnPreviousRelease sends an operation to a controller of 1.0.0.
func (c *Client) balanceOnPreviousRelease(ctx context.Context, op *balance.Operation, timeoutMs int32) (protocol.BalancerStatus, error) {
	status, err := op.SendToPreviousRelease(timeoutMs, func(m protocol.Message) (protocol.Message, error) {
		return send[protocol.Message](ctx, c, m, timeoutMs)
	})
	if err != nil {
		return protocol.BalancerStatus{}, err
	}
	return status.Encode(), nil
}

// handlePreviousQuery serves a query or a dry run that a broker of 1.0.0 forwards.
func (c *Controller) handlePreviousQuery(ctx context.Context, _ metadata.BrokerID, request protocol.Message) (protocol.Message, error) {
	status, rejection, err := c.servePreviousOperation(ctx, request.(*protocol.ListPartitionReassignmentsRequest).Operation, false)
	resp := &protocol.ListPartitionReassignmentsResponse{Status: status}
	resp.ErrorCode, resp.ErrorMessage = protocol.CodeAndText(rejection)
	return resp, err
}

// servePreviousChange serves a change that a broker of 1.0.0 forwards.
func (c *Controller) servePreviousChange(ctx context.Context, m *protocol.AlterPartitionReassignmentsRequest) (protocol.Message, error) {
	if len(m.Topics) > 0 {
		return rejectReassignments(m, protocol.Reject(protocol.ErrInvalidRequest, "A request with an operation must list no topics.")), nil
	}
	status, rejection, err := c.servePreviousOperation(ctx, m.Operation, true)
	resp := rejectReassignments(m, rejection)
	resp.Status = status
	return resp, err
}

// servePreviousOperation is serveOperation with JSON. mayChange means that the client is authorized to alter the cluster.
func (c *Controller) servePreviousOperation(ctx context.Context, request []byte, mayChange bool) (encoded []byte, rejection, err error) {
	var op balance.Operation
	if err := json.Unmarshal(request, &op); err != nil {
		return nil, protocol.Reject(protocol.ErrInvalidRequest, "Malformed operation."), nil
	}
	// The broker authorized only the API that carried the operation, so a query must not be able to change anything.
	if op.IsChange() != mayChange {
		return nil, protocol.Reject(protocol.ErrInvalidRequest,
			"Send changes with AlterPartitionReassignments, and queries with ListPartitionReassignments."), nil
	}
	status, rejection, err := c.serveOperation(ctx, &op)
	if rejection != nil || err != nil {
		return nil, rejection, err
	}
	encoded, err = json.Marshal(status)
	return encoded, nil, err
}

// unsavedWarning accompanies the deletion of a backed-up topic that cannot be hidden. Kafka's clients ignore the message of a success.
const unsavedWarning = "The backup may lack the topic's last records, because some nodes still run an earlier version of Jocko."

// saveBesidePreviousRelease writes a checkpoint before a request that deletes a backed-up topic, if that topic cannot be hidden. It leaves
// half of the request's time for the deletion.
func (c *Controller) saveBesidePreviousRelease(ctx context.Context, m *protocol.DeleteTopicsRequest) {
	img := c.Log.Image()
	if c.Backup == nil || CanHideRecords(img) {
		return
	}
	_, planned := c.decideDeleteTopics(img, m)
	isUnsaved := func(r protocol.DeleteTopicsResponseDeletableTopicResult) bool {
		return r.ErrorCode == 0 && r.ErrorMessage != nil
	}
	if slices.ContainsFunc(planned.Responses, isUnsaved) {
		ctx, cancel := withTimeoutMs(ctx, cmp.Or(max(m.TimeoutMs, 0), defaultTimeoutMs)/2)
		defer cancel()
		c.Backup.TryCheckpoint(ctx)
	}
}
