package rpc_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/protocol"
)

func TestStandaloneNodeCallsItself(t *testing.T) {
	store := metadata.NewStore()
	transport := rpc.NewLocal(store)
	transport.Handle(protocol.Heartbeat, func(_ context.Context, from metadata.BrokerID,
		_ protocol.Message,
	) (protocol.Message, error) {
		return &protocol.HeartbeatResponse{ErrorCode: int16(from)}, nil
	})
	call := func(to metadata.BrokerID, m protocol.Message) (rpc.Response, error) {
		return transport.Call(t.Context(), to, m)
	}
	if _, err := call(-1, &protocol.HeartbeatRequest{}); !errors.Is(err, rpc.ErrUnreachable) {
		t.Errorf("self-call from a node without an ID: got %v, want ErrUnreachable", err)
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
	if !errors.Is(err, protocol.ErrUnsupportedVersion) || rpc.IsRetriable(err) {
		t.Errorf("API without a handler: %v", err)
	}
}

// TestRetry checks the backoff schedule, and that Retry stops on success or at the deadline.
func TestRetry(t *testing.T) {
	failed := errors.New("failed")
	for name, c := range map[string]struct {
		attempts, succeedsAt int // expected number of attempts, and the attempt that succeeds
		timeout, took        time.Duration
		err, want            error
	}{
		"immediate success":     {attempts: 1, succeedsAt: 1, timeout: time.Minute},
		"immediate error":       {attempts: 1, succeedsAt: 1, timeout: time.Minute, err: failed, want: failed},
		"success after retries": {attempts: 4, succeedsAt: 4, timeout: time.Minute, took: 140 * time.Millisecond},
		"timeout": {
			attempts: 22, timeout: 2 * time.Second, took: 2 * time.Second, err: failed,
			want: protocol.ErrRequestTimedOut,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), c.timeout)
				defer cancel()
				start, attempts := time.Now(), 0
				err := rpc.Retry(ctx, func() (bool, error) {
					attempts++
					return attempts != c.succeedsAt, c.err
				})
				if attempts != c.attempts || time.Since(start) != c.took || !errors.Is(err, c.want) {
					t.Errorf("%d attempts, %v, %v", attempts, time.Since(start), err)
				}
			})
		})
	}
}
