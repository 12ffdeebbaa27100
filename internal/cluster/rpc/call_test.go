package rpc_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// TestVersionNegotiation checks that two releases use their highest common version, and that an unsupported request
// fails without being sent.
func TestVersionNegotiation(t *testing.T) {
	inBubble(t, func(t *testing.T, ps *testNetwork) {
		got := make(chan protocol.Message, 1)
		ps.handlers[protocol.SyncGroup] = func(_ context.Context, _ metadata.BrokerID,
			m protocol.Message,
		) (protocol.Message, error) {
			got <- m
			return &protocol.SyncGroupResponse{}, nil
		}
		ps.older = map[protocol.Key]int16{protocol.SyncGroup: 4}
		ps.start(1, "secret")
		ps.older, ps.handlers = nil, map[protocol.Key]rpc.Handler{
			protocol.SyncGroup: ps.handlers[protocol.SyncGroup], protocol.JoinGroup: echo,
		}
		two := ps.start(2, "secret")
		kind := "consumer"
		req := &protocol.SyncGroupRequest{GroupId: "g", ProtocolType: &kind} // since version 5
		if _, err := two.Call(t.Context(), 1, req); err != nil {
			t.Fatal(err)
		}
		if m := (<-got).(*protocol.SyncGroupRequest); m.GroupId != "g" || m.ProtocolType != nil {
			t.Errorf("older node received an unexpected request %+v", m)
		}
		_, err := two.Call(t.Context(), 1, &protocol.JoinGroupRequest{})
		if !errors.Is(err, protocol.ErrUnsupportedVersion) || rpc.IsRetriable(err) {
			t.Errorf("API unsupported by the older node: got %v, want non-retriable ErrUnsupportedVersion", err)
		}
	})
}

// gate is a handler that blocks until released.
type gate struct {
	begun      chan struct{}
	open       chan struct{}
	canceledAt chan time.Time // receives the time if the context ends first
}

func newGate() *gate {
	return &gate{
		begun: make(chan struct{}, 1000), open: make(chan struct{}),
		canceledAt: make(chan time.Time, 1000),
	}
}

func (g *gate) handle(ctx context.Context, _ metadata.BrokerID, _ protocol.Message) (
	protocol.Message, error,
) {
	g.begun <- struct{}{}
	select {
	case <-g.open:
		return &protocol.JoinGroupResponse{}, nil
	case <-ctx.Done():
		g.canceledAt <- time.Now()
		return nil, context.Cause(ctx)
	}
}

// TestSlowCalls checks that slow calls do not block fast ones. Above the limit, ordinary calls wait but heartbeats
// do not.
func TestSlowCalls(t *testing.T) {
	inBubble(t, func(t *testing.T, ps *testNetwork) {
		slow := newGate()
		ps.handlers[protocol.JoinGroup] = slow.handle
		ps.handlers[protocol.BrokerHeartbeat] = func(context.Context, metadata.BrokerID,
			protocol.Message,
		) (protocol.Message, error) {
			return &protocol.BrokerHeartbeatResponse{}, nil
		}
		limit := func(opt *rpc.Options) { opt.Limits.Requests = 10 }
		one, _ := ps.start(1, "secret", limit), ps.start(2, "secret", limit)
		var calls sync.WaitGroup
		call := func() {
			calls.Go(func() {
				if _, err := one.Call(t.Context(), 2, &protocol.JoinGroupRequest{}); err != nil {
					t.Error(err)
				}
			})
		}
		for range 9 {
			call()
		}
		synctest.Wait()
		if err := checkCall(t, one, 2, 1); err != nil {
			t.Error(err)
		}
		call()
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := one.Call(ctx, 2, heartbeat(1)); !errors.Is(err, rpc.ErrUnreachable) {
			t.Errorf("call above the in-flight limit: got %v, want ErrUnreachable", err)
		}
		if _, err := one.Call(t.Context(), 2, &protocol.BrokerHeartbeatRequest{}); err != nil {
			t.Errorf("heartbeat above the in-flight limit: %v", err)
		}
		if n := one.stats.InFlight.Load(); n != 10 {
			t.Errorf("got %d calls in flight, want 10", n)
		}
		close(slow.open)
		calls.Wait()
		if err := checkCall(t, one, 2, 1); err != nil {
			t.Error(err)
		}
	})
}

// TestDeadlines checks that the caller's deadline bounds both the call and the handler's context.
func TestDeadlines(t *testing.T) {
	inBubble(t, func(t *testing.T, ps *testNetwork) {
		slow := newGate()
		ps.handlers[protocol.JoinGroup] = slow.handle
		one, _ := ps.start(1, "secret"), ps.start(2, "secret")
		for _, to := range []metadata.BrokerID{2, 1} {
			for timeout, want := range map[time.Duration]time.Duration{
				time.Second: time.Second, time.Hour: time.Minute,
			} {
				ctx, cancel := context.WithTimeout(t.Context(), timeout)
				begin := time.Now()
				_, err := one.Call(ctx, to, &protocol.JoinGroupRequest{})
				cancel()
				if took := time.Since(begin); took != want ||
					!errors.Is(err, protocol.ErrRequestTimedOut) {
					t.Errorf("node %d, timeout %v: got %v after %v, want ErrRequestTimedOut at the deadline", to, timeout, err, took)
				}
				if took := (<-slow.canceledAt).Sub(begin); took != want {
					t.Errorf("node %d, timeout %v: handler was canceled after %v, want at the deadline", to, timeout, took)
				}
			}
		}
	})
}

func echoNothing(context.Context, metadata.BrokerID, protocol.Message) (protocol.Message, error) {
	return &protocol.SyncGroupResponse{}, nil
}

// TestUnsentCallsAreRetriable checks that calls that were never sent can be retried and release their slots.
func TestUnsentCallsAreRetriable(t *testing.T) {
	inBubble(t, func(t *testing.T, ps *testNetwork) {
		slow := newGate()
		ps.handlers[protocol.JoinGroup] = slow.handle
		ps.handlers[protocol.SyncGroup] = echoNothing
		one := ps.start(1, "secret", func(opt *rpc.Options) { opt.Limits.Requests = 2 })
		ps.start(2, "secret")
		if err := checkCall(t, one, 2, 1); err != nil {
			t.Fatal(err)
		}
		ps.net.Cut(ip(1), ip(2))
		large := make(chan error, 1)
		go func() { // fills the connection
			_, err := one.Call(t.Context(), 2, &protocol.SyncGroupRequest{
				Assignments: []protocol.SyncGroupRequestAssignment{{Assignment: make([]byte, 1<<20)}},
			})
			large <- err
		}()
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := one.Call(ctx, 2, heartbeat(1)); !errors.Is(err, rpc.ErrUnreachable) {
			t.Errorf("behind it: %v", err)
		}
		ps.net.Heal(ip(1), ip(2))
		if err := <-large; err != nil {
			t.Error(err)
		}
		for range 2 {
			go one.Call(t.Context(), 2, &protocol.JoinGroupRequest{})
		}
		synctest.Wait()
		if n := len(slow.begun); n != 2 {
			t.Errorf("%d calls at a time afterwards, want 2", n)
		}
		close(slow.open)
	})
}

// TestBrokenConnection checks that sent calls have an unknown outcome, and that later calls reconnect or fail
// immediately.
func TestBrokenConnection(t *testing.T) {
	inBubble(t, func(t *testing.T, ps *testNetwork) {
		slow := newGate()
		ps.handlers[protocol.JoinGroup] = slow.handle
		one, two := ps.start(1, "secret"), ps.start(2, "secret")
		failed := make(chan error, 1)
		go func() {
			_, err := one.Call(t.Context(), 2, &protocol.JoinGroupRequest{})
			failed <- err
		}()
		<-slow.begun
		two.host.Kill()
		err := <-failed
		if !errors.Is(err, protocol.ErrRequestTimedOut) || rpc.IsRetriable(err) {
			t.Errorf("in flight: %v", err)
		}
		if id := <-one.lost; id != 2 {
			t.Errorf("got lost node %d, want 2", id)
		}
		begin := time.Now()
		for range 100 {
			if err := checkCall(t, one, 2, 1); !errors.Is(err, rpc.ErrUnreachable) {
				t.Errorf("call to a dead node: got %v, want ErrUnreachable", err)
			}
			time.Sleep(10 * time.Millisecond)
		}
		if took := time.Since(begin); took != time.Second {
			t.Errorf("100 calls to a dead node took %v, want 1s", took)
		}
		if n := len(one.lost); n < 3 || n > 8 {
			t.Errorf("got %d connection attempts in one second, want 3 to 8", n)
		}
		if one.stats.NoResponse.Load() != 1 || one.stats.Unreachable.Load() != 100 {
			t.Error("counted otherwise")
		}
		two.stopDead()
		ps.start(2, "secret")
		time.Sleep(time.Second)
		if err := checkCall(t, one, 2, 1); err != nil {
			t.Errorf("call to the restarted node: %v", err)
		}
	})
}

// TestPeerLostOnIncomingClose checks that a node that was never called is reported lost when its connection closes.
func TestPeerLostOnIncomingClose(t *testing.T) {
	inBubble(t, func(t *testing.T, ps *testNetwork) {
		one, two := ps.start(1, "secret"), ps.start(2, "secret")
		if err := checkCall(t, two, 1, 1); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Hour)
		if len(one.lost) > 0 {
			t.Error("an idle connection was closed")
		}
		two.stop()
		if id := <-one.lost; id != 2 {
			t.Errorf("got lost node %d, want 2", id)
		}
		if len(two.lost) > 0 {
			t.Error("stopping node reported its peers as lost")
		}
	})
}

// TestNetworkPartition checks that calls time out, the connection is closed, and the node is reachable once the
// partition heals.
func TestNetworkPartition(t *testing.T) {
	for _, way := range [][2]string{{ip(1), ip(2)}, {ip(2), ip(1)}} {
		t.Run(way[0]+" to "+way[1], func(t *testing.T) {
			inBubble(t, func(t *testing.T, ps *testNetwork) {
				one, _ := ps.start(1, "secret"), ps.start(2, "secret")
				if err := checkCall(t, one, 2, 1); err != nil {
					t.Fatal(err)
				}
				ps.net.Cut(way[0], way[1])
				call := func(timeout time.Duration) (time.Duration, error) {
					ctx, cancel := context.WithTimeout(t.Context(), timeout)
					defer cancel()
					begin := time.Now()
					_, err := one.Call(ctx, 2, heartbeat(1))
					return time.Since(begin), err
				}
				took, err := call(time.Second)
				if took != time.Second || !errors.Is(err, protocol.ErrRequestTimedOut) {
					t.Errorf("%v after %v", err, took)
				}
				took, err = call(time.Minute)
				if took > 7*time.Second || !errors.Is(err, protocol.ErrRequestTimedOut) {
					t.Errorf("%v after %v", err, took)
				}
				if id := <-one.lost; id != 2 {
					t.Errorf("got lost node %d, want 2", id)
				}
				took, err = call(time.Minute) // the first attempt to connect
				if took > 5*time.Second || !errors.Is(err, rpc.ErrUnreachable) {
					t.Errorf("%v after %v", err, took)
				}
				time.Sleep(time.Second)
				took, err = call(time.Minute) // the next ones
				if took > time.Second || !errors.Is(err, rpc.ErrUnreachable) {
					t.Errorf("%v after %v", err, took)
				}
				ps.net.Heal(way[0], way[1])
				if _, err = call(time.Minute); err != nil {
					t.Errorf("healed: %v", err)
				}
			})
		})
	}
}

// TestNodeAddressChange checks that a node is reached at its new address, the old connection closes once idle, and
// another node at the old address rejects its calls.
func TestNodeAddressChange(t *testing.T) {
	inBubble(t, func(t *testing.T, ps *testNetwork) {
		slow := newGate()
		ps.handlers[protocol.JoinGroup] = slow.handle
		one, two, _ := ps.start(1, "secret"), ps.start(2, "secret"), ps.start(3, "secret")
		responded := make(chan error, 1)
		go func() {
			_, err := one.Call(t.Context(), 2, &protocol.JoinGroupRequest{})
			responded <- err
		}()
		<-slow.begun
		ps.move(2, ip(3)+":9093")
		err := checkCall(t, one, 2, 1)
		if !errors.Is(err, rpc.ErrUnreachable) ||
			!strings.Contains(err.Error(), "reached node 3") {
			t.Errorf("call to an address owned by another node: got %v, want an error naming node 3", err)
		}
		time.Sleep(10 * time.Second)
		close(slow.open)
		if err := <-responded; err != nil {
			t.Errorf("in-flight call: %v", err)
		}
		time.Sleep(2 * time.Second)
		synctest.Wait()
		if n := two.stats.Accepted.Load(); n != 0 {
			t.Errorf("got %d connections to the old address, want 0", n)
		}
		if len(one.lost) > 0 {
			t.Error("node that changed address was reported as lost")
		}
		ps.move(2, "")
		if err := checkCall(t, one, 2, 1); !errors.Is(err, rpc.ErrUnreachable) {
			t.Errorf("call to a node without an address: got %v, want ErrUnreachable", err)
		}
	})
}

// TestIdleConnectionToUnknownNodeCloses checks the idle timeout of connections to nodes without a known ID.
func TestIdleConnectionToUnknownNodeCloses(t *testing.T) {
	inBubble(t, func(t *testing.T, ps *testNetwork) {
		one, two := ps.start(1, "secret"), ps.start(2, "secret")
		if _, err := one.CallAddress(t.Context(), ps.address(2), heartbeat(1)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(59 * time.Second)
		if n := two.stats.Accepted.Load(); n != 1 {
			t.Errorf("%d connections", n)
		}
		time.Sleep(2 * time.Second)
		synctest.Wait()
		if n := two.stats.Accepted.Load(); n != 0 {
			t.Errorf("got %d connections after a minute, want 0", n)
		}
		if _, err := one.CallAddress(t.Context(), ps.address(2), heartbeat(1)); err != nil {
			t.Error(err)
		}
	})
}

func TestProbe(t *testing.T) {
	inBubble(t, func(t *testing.T, ps *testNetwork) {
		one, two := ps.start(1, "secret"), ps.start(2, "secret")
		ps.start(3, "other")
		probe := func(addr string) error {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			return one.Probe(ctx, addr)
		}
		if err := probe(ps.address(2)); err != nil {
			t.Errorf("alive: %v", err)
		}
		if err := probe(ps.address(3)); err == nil || errors.Is(err, rpc.ErrDead) {
			t.Errorf("another cluster's: %v", err)
		}
		ps.net.Isolate(ip(2))
		if err := probe(ps.address(2)); err == nil || errors.Is(err, rpc.ErrDead) {
			t.Errorf("isolated: %v", err)
		}
		ps.net.Rejoin(ip(2))
		two.host.Kill()
		if err := probe(ps.address(2)); !errors.Is(err, rpc.ErrDead) {
			t.Errorf("dead: %v", err)
		}
		two.stopDead()
		// A process that accepts but does not respond, like a paused one, is not dead.
		l, err := two.host.Listen("tcp", ":9093")
		if err != nil {
			t.Fatal(err)
		}
		if err := probe(ps.address(2)); err == nil || errors.Is(err, rpc.ErrDead) {
			t.Errorf("stopped: %v", err)
		}
		// A process that dies during the probe.
		time.AfterFunc(time.Second/2, two.host.Kill)
		if err := probe(ps.address(2)); !errors.Is(err, rpc.ErrDead) {
			t.Errorf("dying: %v", err)
		}
		l.Close()
		if n := one.stats.Dialled.Load(); n != 0 {
			t.Errorf("got %d open connections, want 0", n)
		}
	})
}
