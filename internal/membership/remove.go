package membership

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// removeTimeout bounds how long a removal waits for the quorum. A command waits five seconds, and has to hear the reason.
const removeTimeout = 4 * time.Second

// answerRemoval answers an operator who removes a node for good.
func (m *Membership) answerRemoval(ctx context.Context, _ metadata.BrokerID,
	request protocol.Message,
) (protocol.Message, error) {
	resp := &protocol.UnregisterControllerResponse{}
	err := m.removeNode(ctx, metadata.BrokerID(request.(*protocol.UnregisterControllerRequest).ControllerId))
	resp.ErrorCode, resp.ErrorMessage = protocol.CodeAndText(err)
	return resp, elsewhere(err)
}

// removeNode takes a node's vote first, and its membership second. So a removed node never has a vote, even if the
// controller fails halfway.
func (m *Membership) removeNode(ctx context.Context, id metadata.BrokerID) error {
	directory, err := m.Controller.RetireNode(ctx, id)
	if err != nil {
		return err
	}
	brief, cancel := context.WithTimeout(ctx, removeTimeout)
	defer cancel()
	err = m.awaitVote(brief, directory, false)
	if errors.Is(err, protocol.ErrRequestTimedOut) {
		return protocol.Refuse(protocol.ErrRequestTimedOut, fmt.Sprintf("node %d is not removed, because it still "+
			"has its vote. It loses the vote when most other voters are healthy: try again then", id))
	}
	if err != nil {
		return err
	}
	if err := m.Controller.RemoveNode(ctx, id); err != nil {
		return err
	}
	if m.Quorum.Remove(brief, directory) == nil { // otherwise Run removes the server later
		m.awaitSettled(brief, directory)
	}
	return nil
}

// awaitSettled blocks until Run has shared out the votes without a removed server, or ctx ends.
func (m *Membership) awaitSettled(ctx context.Context, removed protocol.UUID) {
	for {
		m.Look()
		select {
		case q := <-m.settled:
			if !has(q.Observers, removed) {
				return
			}
		case <-ctx.Done():
			return
		}
	}
}

// offerSettled hands a quorum to awaitSettled, if a removal waits there.
func (m *Membership) offerSettled(q metadata.Quorum) {
	select {
	case m.settled <- q:
	default:
	}
}
