package rpc_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/testing/virtualnet"
)

// testNetwork holds a test's nodes. Node 1 is at 10.0.0.1:9093, and so on.
type testNetwork struct {
	t   *testing.T
	net *virtualnet.Network
	// handlers of the nodes that are started from now on, besides echo for Heartbeat
	handlers map[protocol.Key]rpc.Handler
	fetch    rpc.FetchHandler       // likewise; nil responds without records
	older    map[protocol.Key]int16 // their newest versions, where they are an older release

	mu   sync.Mutex
	addr map[metadata.BrokerID]string // address overrides
}

// node is a running transport.
type node struct {
	*rpc.Transport
	host  *virtualnet.Host
	store *metadata.Store
	stats *metrics.RPC
	log   *logBuffer
	lost  chan metadata.BrokerID
	stop  func()

	stopDead func() // stop, of a node whose host was killed
	dead     bool
}

// inBubble runs a test with a network and virtual time.
func inBubble(t *testing.T, test func(t *testing.T, tn *testNetwork)) {
	synctest.Test(t, func(t *testing.T) {
		test(t, &testNetwork{
			t: t, net: virtualnet.New(), addr: make(map[metadata.BrokerID]string),
			handlers: make(map[protocol.Key]rpc.Handler),
		})
	})
}

func ip(id metadata.BrokerID) string { return fmt.Sprintf("10.0.0.%d", id) }

func (tn *testNetwork) address(id metadata.BrokerID) string {
	tn.mu.Lock()
	defer tn.mu.Unlock()
	if addr, found := tn.addr[id]; found {
		return addr
	}
	return ip(id) + ":9093"
}

func (tn *testNetwork) move(id metadata.BrokerID, addr string) {
	tn.mu.Lock()
	defer tn.mu.Unlock()
	tn.addr[id] = addr
}

// start runs a node with a secret. change may change its options.
func (tn *testNetwork) start(id metadata.BrokerID, secret string, change ...func(*rpc.Options)) *node {
	tn.t.Helper()
	credentials, err := rpc.FromSecret([]byte(secret), ip(id), time.Now)
	if err != nil {
		tn.t.Fatal(err)
	}
	n := &node{
		host: tn.net.Host(ip(id)), store: metadata.NewStore(), stats: new(metrics.RPC),
		log: new(logBuffer), lost: make(chan metadata.BrokerID, 100),
	}
	n.store.SetSelf(id)
	l, err := n.host.Listen("tcp", ":9093")
	if err != nil {
		tn.t.Fatal(err)
	}
	opt := rpc.Options{
		Listener: l, Dial: n.host.Dial, Credentials: credentials, Store: n.store,
		Address: tn.address, Logger: slog.New(slog.NewTextHandler(n.log, nil)), Metrics: n.stats,
		OnPeerLost: func(id metadata.BrokerID) { n.lost <- id },
	}
	for _, c := range change {
		c(&opt)
	}
	n.Transport = rpc.New(opt)
	n.Handle(protocol.Heartbeat, echo)
	for key, h := range tn.handlers {
		n.Handle(key, h)
	}
	if tn.fetch != nil {
		n.HandleFetch(tn.fetch)
	} else {
		n.HandleFetch(respondWith(nil))
	}
	for key, most := range tn.older {
		n.LimitVersion(key, most)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- n.Run(ctx) }()
	n.stop = sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil && !n.dead {
			tn.t.Errorf("node %d ended: %v", id, err)
		}
	})
	n.stopDead = func() {
		n.dead = true
		n.stop()
	}
	tn.t.Cleanup(n.stop)
	return n
}

// logBuffer captures a node's log.
type logBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *logBuffer) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *logBuffer) count(what string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.text.String(), what)
}

// echo responds with the request's member ID and the caller's ID.
func echo(_ context.Context, from metadata.BrokerID, m protocol.Message) (protocol.Message, error) {
	return &protocol.HeartbeatResponse{
		ErrorCode: int16(from), ThrottleTimeMs: m.(*protocol.HeartbeatRequest).GenerationId,
	}, nil
}

func heartbeat(n int32) *protocol.HeartbeatRequest {
	return &protocol.HeartbeatRequest{GroupId: "g", MemberId: "m", GenerationId: n}
}

// checkCall calls a node and verifies the response.
func checkCall(t *testing.T, from *node, to metadata.BrokerID, n int32) error {
	t.Helper()
	response, err := from.Call(t.Context(), to, heartbeat(n))
	if err != nil {
		return err
	}
	resp := response.Message.(*protocol.HeartbeatResponse)
	if resp.ThrottleTimeMs != n || metadata.BrokerID(resp.ErrorCode) != from.store.Self() {
		return fmt.Errorf("wrong response: %+v", resp)
	}
	return nil
}

func TestNodesCallEachOther(t *testing.T) {
	inBubble(t, func(t *testing.T, tn *testNetwork) {
		one, two := tn.start(1, "secret"), tn.start(2, "secret")
		two.store.Advance(42)
		response, err := one.Call(t.Context(), 2, heartbeat(5))
		if err != nil || response.Applied != 42 {
			t.Fatalf("%+v, %v", response, err)
		}
		for from, n := range map[*node]metadata.BrokerID{one: 2, two: 1} {
			for to := range metadata.BrokerID(2) {
				if err := checkCall(t, from, to+1, 7); err != nil {
					t.Errorf("call to node %d: %v (caller's peer is %d)", to+1, err, n)
				}
			}
		}
		unidentified := tn.start(3, "secret")
		unidentified.store.SetSelf(metadata.Unknown)
		response, err = unidentified.CallAddress(t.Context(), "10.0.0.1:9093", heartbeat(1))
		if err != nil || response.Message.(*protocol.HeartbeatResponse).ErrorCode != -1 {
			t.Errorf("call from a node without an ID: got %+v, %v, want error code -1", response, err)
		}
		if _, err := unidentified.Call(t.Context(), -1, heartbeat(1)); !errors.Is(err, rpc.ErrUnreachable) {
			t.Errorf("self-call from a node without an ID: got %v, want ErrUnreachable", err)
		}
	})
}

// TestHandlerErrors checks that an error keeps its code and message, and that a panic fails only its own call.
func TestHandlerErrors(t *testing.T) {
	inBubble(t, func(t *testing.T, tn *testNetwork) {
		errs := []error{
			protocol.ErrNotController,
			protocol.Reject(protocol.ErrInvalidConfig, "no such key"),
			fmt.Errorf("wrapped: %w", protocol.ErrNetworkException),
			errors.New("no code"),
			nil,
		}
		tn.handlers[protocol.SaslHandshake] = func(_ context.Context, _ metadata.BrokerID,
			m protocol.Message,
		) (protocol.Message, error) {
			i, _ := strconv.Atoi(m.(*protocol.SaslHandshakeRequest).Mechanism)
			if i < len(errs) {
				return nil, errs[i]
			}
			if i == len(errs)+1 {
				return (*protocol.SaslHandshakeResponse)(nil), nil
			}
			panic("a bug")
		}
		one, _ := tn.start(1, "secret"), tn.start(2, "secret")
		for to := range metadata.BrokerID(2) {
			want := append(errs[:4:4], protocol.Reject(-1,
				"panic: BUG: neither a response nor an error"), protocol.Reject(-1, "panic: a bug"))
			for i, want := range want {
				_, err := one.Call(t.Context(), to+1, &protocol.SaslHandshakeRequest{
					Mechanism: strconv.Itoa(i),
				})
				got, _ := protocol.TextOf(err)
				text, _ := protocol.TextOf(want)
				if i == 3 && to > 0 {
					text = "no code"
				}
				if protocol.CodeOf(err) != protocol.CodeOf(want) || got != text ||
					errors.Is(err, rpc.ErrUnreachable) {
					t.Errorf("node %d, error %d: %v", to+1, i, err)
				}
			}
		}
		_, err := one.Call(t.Context(), 2, &protocol.SaslHandshakeRequest{
			Mechanism: strconv.Itoa(len(errs) + 1),
		})
		if protocol.CodeOf(err) != -1 {
			t.Errorf("unencodable response: got %v, want error code -1", err)
		}
		if err := checkCall(t, one, 2, 1); err != nil {
			t.Errorf("after a panic: %v", err)
		}
	})
}
