package controller

import (
	"context"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// confirmedFor is how long heartbeats are answered after a majority was asked whether this node
// leads. Those of all brokers arrive at about the same moment, often that of the metadata log's own heartbeats,
// so the majority is asked once for all of them.
//
// Two controllers never both have a broker's word. A broker serves for a session from when it sent a
// heartbeat that was answered. The answer came at most confirmedFor after the majority was asked, and
// the next controller was elected after that. It fences nobody who is silent for less than a session
// and confirmedFor, counted from when it is ready, after its election. By then the broker has stopped serving
// by itself, also if the old controller was paused and answered when it woke up. While a fencing is being
// committed, the broker's heartbeats wait for the outcome (sessions.isExpiring).
const confirmedFor = 100 * time.Millisecond

// confirm returns when it is certain that this node has led within confirmedFor, or with an error to
// answer with.
func (t *term) confirm(ctx context.Context) error {
	number, err := t.c.Log.Verify(ctx, time.Now().Add(-confirmedFor))
	switch {
	case err != nil:
		return answerable(err)
	case number != t.number:
		return protocol.ErrNotController
	}
	return nil
}
