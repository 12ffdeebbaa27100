package controller

import (
	"context"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// confirmationTTL is how long one quorum confirmation of leadership may be used to accept heartbeats. Heartbeats of
// all brokers arrive at about the same time, often together with Raft's own, so they share one confirmation.
//
// A broker's lease never outlives its fencing by a later controller. The lease lasts one session timeout from when
// the broker sent an accepted heartbeat. That heartbeat was accepted at most confirmationTTL after the confirmation
// began, and the next controller was elected after that. The new controller fences a broker only after a session
// timeout plus confirmationTTL of silence, counted from when it becomes ready. By then the lease has expired, even
// if the old controller was paused and responded on resuming. While a fencing is being committed, the broker's
// heartbeats wait for the outcome (sessions.isExpiring).
const confirmationTTL = 100 * time.Millisecond

// confirmLeadership verifies that this node was the leader within the last confirmationTTL. The error is suitable
// for a response.
func (t *activeController) confirmLeadership(ctx context.Context) error {
	term, err := t.c.Log.Verify(ctx, time.Now().Add(-confirmationTTL))
	switch {
	case err != nil:
		return toResponseError(err)
	case term != t.raftTerm:
		return protocol.ErrNotController
	}
	return nil
}
