package controller

import (
	"context"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// withSession runs the session of broker 1 against a controller on node 2, whose responses come from respond.
func withSession(t *testing.T, respond func() *protocol.BrokerHeartbeatResponse,
	awaitRoles func(context.Context) error, test func(*testing.T, *twoNodes, *Session),
	change ...func(*Session),
) {
	synctest.Test(t, func(t *testing.T) {
		n := newTwoNodes()
		n.leader.Store(2)
		n.handlers[2] = func(context.Context, metadata.BrokerID, protocol.Message) (protocol.Message,
			error,
		) {
			return respond(), nil
		}
		s := NewSession(SessionOptions{
			Client: n.Client, Interval: testInterval, Timeout: testSession, AwaitRoles: awaitRoles,
			OfflineDirs: func() []protocol.UUID { return nil },
			Cordoned:    func() []protocol.UUID { return nil },
			Space:       func() Space { return Space{LogBytes: -1} },
			Register:    func(context.Context) error { return nil },
			Logger:      slog.New(slog.DiscardHandler),
		})
		for _, f := range change {
			f(s)
		}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error)
		go func() { done <- s.Run(ctx) }()
		test(t, n, s)
		cancel()
		<-done
		if s.Serving() {
			t.Error("broker serves after Run returned")
		}
	})
}

// TestLeaseStartsWhenHeartbeatIsSent checks that a slow response does not extend the lease, because the controller
// counts from the heartbeat's arrival.
func TestLeaseStartsWhenHeartbeatIsSent(t *testing.T) {
	heartbeats := 0
	withSession(t, func() *protocol.BrokerHeartbeatResponse {
		heartbeats++
		if heartbeats > 1 {
			time.Sleep(time.Hour) // only the first heartbeat gets a response
		}
		time.Sleep(900 * time.Millisecond)
		return &protocol.BrokerHeartbeatResponse{IsCaughtUp: true}
	}, nil, func(t *testing.T, _ *twoNodes, s *Session) {
		start := time.Now()
		time.Sleep(25 * time.Millisecond) // avoid the exact boundaries
		for range 100 {
			time.Sleep(50 * time.Millisecond)
			since := time.Since(start)
			if want := since >= 900*time.Millisecond && since < testSession; s.Serving() != want {
				t.Errorf("after %v: Serving() = %v, want the opposite", since, !want)
			}
		}
	})
}

// A controller with a shorter session timeout fences the broker sooner than the broker's own config says.
func TestLeaseFollowsShorterTimeoutOfController(t *testing.T) {
	const timeout = testInterval / 2
	withSession(t, func() *protocol.BrokerHeartbeatResponse {
		return &protocol.BrokerHeartbeatResponse{IsCaughtUp: true, SessionTimeoutMs: int32(timeout.Milliseconds())}
	}, nil, func(t *testing.T, _ *twoNodes, s *Session) {
		for range 100 {
			time.Sleep(timeout / 7)
			if lease := s.Lease(); lease <= 0 || lease > timeout {
				t.Fatalf("got a lease of %v, want one of at most %v", lease, timeout)
			}
		}
	})
}

// TestUnfencedBrokerWaitsForRoles checks that a broker does not serve with the leaderships of a stale image.
func TestUnfencedBrokerWaitsForRoles(t *testing.T) {
	var rolesApplied atomic.Bool
	awaitRoles := func(ctx context.Context) error {
		for !rolesApplied.Load() && ctx.Err() == nil {
			time.Sleep(time.Millisecond)
		}
		return ctx.Err()
	}
	withSession(t, func() *protocol.BrokerHeartbeatResponse {
		return &protocol.BrokerHeartbeatResponse{IsCaughtUp: true}
	}, awaitRoles, func(t *testing.T, n *twoNodes, s *Session) {
		n.applied.Store(7)
		time.Sleep(20 * time.Second)
		if s.Serving() {
			t.Error("broker is serving before it has the image that unfenced it")
		}
		n.store.Advance(7)
		time.Sleep(500 * time.Millisecond)
		if s.Serving() {
			t.Error("broker is serving before its partitions became leaders or followers")
		}
		rolesApplied.Store(true)
		time.Sleep(time.Millisecond)
		synctest.Wait()
		if !s.Serving() {
			t.Error("broker is not serving")
		}
	})
}

// TestLeaseExpiresWhileMetadataLags checks that a broker does not renew its lease before it has applied the metadata
// that the controller had, which may move its leaderships.
func TestLeaseExpiresWhileMetadataLags(t *testing.T) {
	withSession(t, func() *protocol.BrokerHeartbeatResponse {
		return &protocol.BrokerHeartbeatResponse{IsCaughtUp: true}
	}, nil, func(t *testing.T, n *twoNodes, s *Session) {
		time.Sleep(time.Minute)
		if !s.Serving() {
			t.Fatal("broker is not serving")
		}
		n.applied.Store(7)
		time.Sleep(testSession + time.Millisecond)
		for range 1000 {
			if s.Serving() {
				t.Fatal("broker renewed its lease without applying the metadata")
			}
			time.Sleep(10 * time.Millisecond)
		}
	})
}

// TestHungDiskDoesNotBlockLease has a partition whose role change never completes.
func TestHungDiskDoesNotBlockLease(t *testing.T) {
	withSession(t, func() *protocol.BrokerHeartbeatResponse {
		return &protocol.BrokerHeartbeatResponse{IsCaughtUp: true}
	}, func(ctx context.Context) error {
		<-ctx.Done()
		return ctx.Err()
	}, func(t *testing.T, _ *twoNodes, s *Session) {
		ctx, cancel := context.WithTimeout(t.Context(), testSession/2)
		defer cancel()
		if err := s.WaitUnfenced(ctx); err != nil {
			t.Error(err)
		}
	})
}

func TestFencedBrokerDoesNotServe(t *testing.T) {
	var fenced atomic.Bool
	withSession(t, func() *protocol.BrokerHeartbeatResponse {
		return &protocol.BrokerHeartbeatResponse{IsCaughtUp: true, IsFenced: fenced.Load()}
	}, nil, func(t *testing.T, _ *twoNodes, s *Session) {
		time.Sleep(time.Minute)
		if !s.Serving() {
			t.Error("broker is not serving")
		}
		fenced.Store(true)
		time.Sleep(testInterval)
		synctest.Wait()
		if s.Serving() {
			t.Error("broker is serving while fenced")
		}
		fenced.Store(false)
		time.Sleep(maxHeartbeatBackoff)
		synctest.Wait()
		if !s.Serving() {
			t.Error("broker did not resume serving")
		}
	})
}

// BenchmarkServing measures the lease check made for every request.
func BenchmarkServing(b *testing.B) {
	s := NewSession(SessionOptions{})
	for b.Loop() {
		_ = s.Serving()
	}
}

// TestFailedReregistrationIsRetriedAndLoggedOnce expects retries at the heartbeat interval.
func TestFailedReregistrationIsRetriedAndLoggedOnce(t *testing.T) {
	tries, log := 0, &strings.Builder{}
	withSession(t, func() *protocol.BrokerHeartbeatResponse {
		return rejectHeartbeat(protocol.ErrStaleBrokerEpoch)
	}, nil, func(t *testing.T, _ *twoNodes, _ *Session) {
		time.Sleep(time.Minute)
		synctest.Wait()
		if lines := strings.Count(log.String(), "\n"); lines != 1 || tries < 100 || tries > 121 {
			t.Errorf("got %d attempts in a minute and %d log lines, want 100 to 121 and 1:\n%s", tries, lines, log)
		}
	}, func(s *Session) {
		s.Logger = slog.New(slog.NewTextHandler(log, nil))
		s.Register = func(context.Context) error {
			tries++
			return protocol.ErrDuplicateBrokerRegistration
		}
	})
}
