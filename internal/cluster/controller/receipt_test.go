package controller

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// TestLateAttemptIsNotApplied delivers an attempt after its request has been applied, as a stalled connection does.
func TestLateAttemptIsNotApplied(t *testing.T) {
	withThreeBrokers(t, func(t *testing.T, s *testCluster) {
		broker := s.nodes[3]
		attempt := rpc.WithRequestID(t.Context(), randomID())
		deletion := &protocol.DeleteTopicsRequest{TopicNames: []string{"a"}}
		for round, want := range []error{nil, errAlreadyApplied} {
			if got := code(broker.client.CreateTopics(t.Context(), create("a", 1))); got != 0 {
				t.Fatal(got)
			}
			if _, err := broker.Call(attempt, broker.leaderID(), deletion); !errors.Is(err, want) {
				t.Errorf("attempt %d: got %v, want %v", round+1, err, want)
			}
		}
		if broker.store.Image().Topic("a") == nil {
			t.Error("the late attempt deleted a topic that was created after the request")
		}
	})
}

// TestConcurrentAttemptsAreAppliedOnce queues two attempts of one request, so that they would share a log entry.
func TestConcurrentAttemptsAreAppliedOnce(t *testing.T) {
	withThreeBrokers(t, func(t *testing.T, s *testCluster) {
		broker := s.nodes[3]
		s.mu.Lock()
		s.delay = time.Second
		s.mu.Unlock()
		go broker.client.CreateTopics(t.Context(), create("occupies-the-controller", 1))
		time.Sleep(time.Millisecond)

		attempt := rpc.WithRequestID(t.Context(), randomID())
		results := make(chan error)
		for range 2 {
			go func() {
				_, err := broker.Call(attempt, broker.leaderID(), create("a", 1))
				results <- err
			}()
		}
		if errs := []error{<-results, <-results}; !slices.Contains(errs, nil) || !slices.Contains(errs, errAlreadyApplied) {
			t.Errorf("got %v, want one success and one attempt that was rejected as already applied", errs)
		}
	})
}

// TestResponseTooLargeForReceipt checks that the request is not sent again, and that the error says what happened.
func TestResponseTooLargeForReceipt(t *testing.T) {
	n := newTwoNodes()
	n.leader.Store(2)
	attempts := 0
	n.handlers[2] = func(ctx context.Context, _ metadata.BrokerID, m protocol.Message) (protocol.Message, error) {
		if isBarrier(m) {
			return m.Key().NewResponse(), nil
		}
		attempts++
		n.store.AddReceipts(0, []metadata.Receipt{{RequestID: rpc.RequestIDOf(ctx)}})
		return nil, rpc.ErrNoResponse
	}
	_, err := send[*protocol.CreatePartitionsResponse](t.Context(), n.Client, &protocol.CreatePartitionsRequest{}, defaultTimeoutMs)
	if text, _ := protocol.TextOf(err); attempts != 1 || !errors.Is(err, protocol.ErrRequestTimedOut) || text == "" {
		t.Errorf("got %d attempts and error %v, want 1 and REQUEST_TIMED_OUT with an explanation", attempts, err)
	}
}
