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

// TestAbandonedDeletionLeavesReceipt ends an attempt while the backup saves its topics, as a reset connection does.
func TestAbandonedDeletionLeavesReceipt(t *testing.T) {
	withThreeBrokers(t, func(t *testing.T, s *testCluster) {
		broker := s.nodes[3]
		active := s.nodes[broker.leaderID()].active
		mustCreate := func(name string) {
			if got := code(broker.client.CreateTopics(t.Context(), create(name, 1))); got != 0 {
				t.Fatal(got)
			}
		}
		mustCreate("a")
		mustCreate("recreated")
		id := randomID()
		attempt, reset := context.WithCancel(rpc.WithRequestID(t.Context(), id))
		defer reset()
		active.BeforeDeletion = func(context.Context, []metadata.TopicID) []metadata.TopicID {
			active.BeforeDeletion = nil
			broker.client.DeleteTopics(t.Context(), &protocol.DeleteTopicsRequest{TopicNames: []string{"recreated"}, TimeoutMs: 1000})
			mustCreate("recreated")
			reset()
			return nil
		}
		deletion := &protocol.DeleteTopicsRequest{TopicNames: []string{"a", "recreated"}}
		if _, err := active.handleDeleteTopics(attempt, broker.id, deletion); !errors.Is(err, protocol.ErrRequestTimedOut) {
			t.Fatalf("the first attempt: got %v, want REQUEST_TIMED_OUT", err)
		}
		if _, err := broker.Call(rpc.WithRequestID(t.Context(), id), broker.leaderID(), deletion); !errors.Is(err, errAlreadyApplied) {
			t.Errorf("the second attempt: got %v, want %v", err, errAlreadyApplied)
		}
		time.Sleep(time.Second)
		if img := broker.store.Image(); img.Topic("a") != nil || img.Topic("recreated") == nil {
			t.Error("want the deletion of the topic that was meant, and not of its namesake")
		}
		receipt, _ := broker.store.Receipt(id)
		response, err := decodeReceiptResponse(protocol.DeleteTopics, receipt.Response)
		if err != nil {
			t.Fatal(err)
		}
		results := response.(*protocol.DeleteTopicsResponse).Responses
		if results[0].ErrorCode != 0 || results[1].ErrorCode != int16(protocol.ErrUnknownTopicOrPartition) {
			t.Errorf("the receipt has %+v", results)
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
