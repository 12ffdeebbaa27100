package membership

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// removeTimeout limits how long a removal waits for the quorum. It is below the CLI's five-second timeout, so that
// the operator sees the reason.
const removeTimeout = 4 * time.Second

// handleUnregisterController handles a request to remove a node permanently.
func (m *Membership) handleUnregisterController(ctx context.Context, _ metadata.BrokerID,
	request protocol.Message,
) (protocol.Message, error) {
	resp := &protocol.UnregisterControllerResponse{}
	err := m.removeNode(ctx, metadata.BrokerID(request.(*protocol.UnregisterControllerRequest).ControllerId))
	resp.ErrorCode, resp.ErrorMessage = protocol.CodeAndText(err)
	return resp, redirectError(err)
}

// removeNode demotes a node before it removes its membership, so a removed node is never a voter, even if the
// controller fails halfway.
func (m *Membership) removeNode(ctx context.Context, id metadata.BrokerID) error {
	directory, err := m.Controller.RetireNode(ctx, id)
	if err != nil {
		return err
	}
	waitCtx, cancel := context.WithTimeout(ctx, removeTimeout)
	defer cancel()
	err = m.awaitVoterStatus(waitCtx, directory, false)
	if errors.Is(err, protocol.ErrRequestTimedOut) {
		return protocol.Reject(protocol.ErrRequestTimedOut, fmt.Sprintf("node %d was not removed because it is still a "+
			"voter: retry when a majority of the other voters is healthy", id))
	}
	if err != nil {
		return err
	}
	completing := rpc.WithResponse(ctx, func(*metadata.Image) protocol.Message { return &protocol.UnregisterControllerResponse{} })
	if err := m.Controller.RemoveNode(completing, id); err != nil {
		return err
	}
	if m.Quorum.Remove(waitCtx, directory) == nil { // otherwise Run removes the server later
		m.awaitConverged(waitCtx, directory)
	}
	return nil
}

// awaitConverged blocks until Run has rebalanced the voters without the removed server, or ctx is done.
func (m *Membership) awaitConverged(ctx context.Context, removed protocol.UUID) {
	for {
		m.Wake()
		select {
		case q := <-m.converged:
			if !containsServer(q.Observers, removed) {
				return
			}
		case <-ctx.Done():
			return
		}
	}
}

// offerConverged passes q to awaitConverged if a removal is waiting.
func (m *Membership) offerConverged(q metadata.Quorum) {
	select {
	case m.converged <- q:
	default:
	}
}
