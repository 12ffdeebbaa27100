package balance

import (
	"encoding/json"
	"fmt"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// The nodes of 1.0.0 exchange an Operation and its Status as JSON, inside Kafka's reassignment requests. The files named
// previous_release.go use that form during a rolling upgrade from 1.0.0, and go when that upgrade is no longer supported.

// SendToPreviousRelease performs the operation on a node of 1.0.0. send exchanges one request and its response.
func (o *Operation) SendToPreviousRelease(timeoutMs int32, send func(protocol.Message) (protocol.Message, error)) (*Status, error) {
	encoded, err := json.Marshal(o)
	if err != nil {
		return nil, err
	}
	var request protocol.Message = &protocol.ListPartitionReassignmentsRequest{TimeoutMs: timeoutMs, Operation: encoded}
	if o.IsChange() {
		request = &protocol.AlterPartitionReassignmentsRequest{TimeoutMs: timeoutMs, AllowReplicationFactorChange: true, Operation: encoded}
	}
	response, err := send(request)
	if err != nil {
		return nil, err
	}
	switch m := response.(type) {
	case *protocol.ListPartitionReassignmentsResponse:
		encoded, err = m.Status, protocol.ErrorFrom(m.ErrorCode, m.ErrorMessage)
	case *protocol.AlterPartitionReassignmentsResponse:
		encoded, err = m.Status, protocol.ErrorFrom(m.ErrorCode, m.ErrorMessage)
	}
	if err != nil {
		return nil, err
	}
	status := new(Status)
	if err := json.Unmarshal(encoded, status); err != nil {
		return nil, fmt.Errorf("malformed status: %w", err)
	}
	return status, nil
}
