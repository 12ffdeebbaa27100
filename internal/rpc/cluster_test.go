package rpc_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/rpc"
)

func TestALoneNodeReachesItself(t *testing.T) {
	store := metadata.NewStore()
	plane := rpc.NewLocal(store)
	plane.Handle(protocol.Heartbeat, func(_ context.Context, from metadata.BrokerID,
		_ protocol.Message,
	) (protocol.Message, error) {
		return &protocol.HeartbeatResponse{ErrorCode: int16(from)}, nil
	})
	call := func(to metadata.BrokerID, m protocol.Message) (rpc.Answer, error) {
		return plane.Call(t.Context(), to, m)
	}
	if _, err := call(-1, &protocol.HeartbeatRequest{}); !errors.Is(err, rpc.ErrUnreachable) {
		t.Errorf("a node that doesn't know who it is reaches itself: %v", err)
	}
	store.SetSelf(3)
	store.Advance(7)
	resp, err := call(3, &protocol.HeartbeatRequest{})
	if err != nil || resp.Message.(*protocol.HeartbeatResponse).ErrorCode != 3 || resp.Applied != 7 {
		t.Errorf("%v, %v", resp, err)
	}
	if _, err := call(2, &protocol.HeartbeatRequest{}); !errors.Is(err, rpc.ErrUnreachable) {
		t.Errorf("another node: %v", err)
	}
	_, err = call(3, &protocol.FetchRequest{})
	if !errors.Is(err, protocol.ErrUnsupportedVersion) || rpc.Moved(err) {
		t.Errorf("what nobody handles: %v", err)
	}
}

// TestRetry asks until it is through, and no longer than it may; the pauses are those of the
// comment.
func TestRetry(t *testing.T) {
	failed := errors.New("failed")
	for name, c := range map[string]struct {
		asks, through int // times that it is asked, and the time at which it is through
		timeout, took time.Duration
		err, want     error
	}{
		"at once":      {asks: 1, through: 1, timeout: time.Minute},
		"at once, bad": {asks: 1, through: 1, timeout: time.Minute, err: failed, want: failed},
		"later":        {asks: 4, through: 4, timeout: time.Minute, took: 140 * time.Millisecond},
		"never": {
			asks: 22, timeout: 2 * time.Second, took: 2 * time.Second, err: failed,
			want: protocol.ErrRequestTimedOut,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), c.timeout)
				defer cancel()
				start, asks := time.Now(), 0
				err := rpc.Retry(ctx, func() (bool, error) {
					asks++
					return asks != c.through, c.err
				})
				if asks != c.asks || time.Since(start) != c.took || !errors.Is(err, c.want) {
					t.Errorf("%d asks, %v, %v", asks, time.Since(start), err)
				}
			})
		})
	}
}
