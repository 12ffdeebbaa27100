package rpc_test

import (
	"bytes"
	"context"
	"errors"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// respondWith returns a handler that responds at once with records, and echoes the session epoch as the session ID.
func respondWith(records protocol.Records) rpc.FetchHandler {
	return func(_ metadata.BrokerID, m *protocol.FetchRequest, respond func(*protocol.FetchResponse)) {
		respond(&protocol.FetchResponse{SessionId: m.SessionEpoch, Responses: []protocol.FetchResponseFetchableTopicResponse{{
			Partitions: []protocol.FetchResponsePartitionData{{Records: records}},
		}}})
	}
}

func neverRespond(metadata.BrokerID, *protocol.FetchRequest, func(*protocol.FetchResponse)) {}

func fetchOnce(ctx context.Context, from *node, to metadata.BrokerID) error {
	return from.Fetch(ctx, to, &protocol.FetchRequest{},
		func(*protocol.FetchResponse, *protocol.Frame) *protocol.FetchRequest { return nil })
}

// TestFetchLoop runs two loops on one connection, with requests on both sides of the size that the reader writes
// itself, for longer than any timeout.
func TestFetchLoop(t *testing.T) {
	inBubble(t, func(t *testing.T, ps *testNetwork) {
		ps.fetch = func(from metadata.BrokerID, m *protocol.FetchRequest, respond func(*protocol.FetchResponse)) {
			time.AfterFunc(time.Second, func() { respondWith(nil)(from, m, respond) })
		}
		one, _ := ps.start(1, "secret"), ps.start(2, "secret")
		var loops sync.WaitGroup
		for _, first := range []int32{0, 1000} {
			loops.Go(func() {
				sent := first
				err := one.Fetch(t.Context(), 2, &protocol.FetchRequest{SessionEpoch: sent},
					func(r *protocol.FetchResponse, _ *protocol.Frame) *protocol.FetchRequest {
						if r.SessionId != sent {
							t.Errorf("got the response to request %d, want %d", r.SessionId, sent)
						}
						if sent++; sent == first+100 {
							return nil
						}
						return &protocol.FetchRequest{SessionEpoch: sent, Topics: make([]protocol.FetchRequestFetchTopic, sent%2*2000)}
					})
				if err != nil || sent != first+100 {
					t.Errorf("loop ended after %d requests: %v", sent-first, err)
				}
			})
		}
		loops.Wait()
		if calls, inFlight := one.stats.Calls.Load(), one.stats.InFlight.Load(); calls != 200 || inFlight != 0 {
			t.Errorf("got %d calls and %d in flight, want 200 and 0", calls, inFlight)
		}
	})
}

// TestLargeFetchOnSlowLink transfers a response that exceeds FrameBytes and outlasts CallTimeout.
func TestLargeFetchOnSlowLink(t *testing.T) {
	inBubble(t, func(t *testing.T, ps *testNetwork) {
		ps.fetch = respondWith(protocol.Records{{Bytes: make([]byte, 2<<20)}})
		limit := func(o *rpc.Options) { o.Limits.FrameBytes = 1 << 20 }
		one, _ := ps.start(1, "secret", limit, slowLink), ps.start(2, "secret", limit)
		start := time.Now()
		if err := fetchOnce(t.Context(), one, 2); err != nil || time.Since(start) < time.Minute {
			t.Errorf("after %v: %v", time.Since(start), err)
		}
	})
}

// TestFetchTimeoutIgnoresKeepalives also checks that other calls do not wait for a fetch.
func TestFetchTimeoutIgnoresKeepalives(t *testing.T) {
	inBubble(t, func(t *testing.T, ps *testNetwork) {
		ps.fetch = neverRespond
		limit := func(opt *rpc.Options) { opt.Limits.Requests = 1 }
		one, _ := ps.start(1, "secret", limit), ps.start(2, "secret", limit)
		start := time.Now()
		time.AfterFunc(time.Second, func() {
			if err := checkCall(t, one, 2, 1); err != nil || one.stats.Dialled.Load() != 2 {
				t.Errorf("call during a fetch: %v, with %d connections, want 2", err, one.stats.Dialled.Load())
			}
		})
		err := one.Fetch(t.Context(), 2, &protocol.FetchRequest{MaxWaitMs: 4000}, nil)
		if took := time.Since(start); !errors.Is(err, protocol.ErrRequestTimedOut) || took.Round(time.Second) != 14*time.Second {
			t.Errorf("after %v: %v", took, err)
		}
	})
}

// TestFetchWithSlowFollower checks that time spent in next, as on a slow disk, is not blamed on the leader, even by a
// fetch whose response is waiting behind it.
func TestFetchWithSlowFollower(t *testing.T) {
	inBubble(t, func(t *testing.T, ps *testNetwork) {
		one, _ := ps.start(1, "secret"), ps.start(2, "secret")
		other := make(chan error, 1)
		time.AfterFunc(time.Second, func() { other <- fetchOnce(t.Context(), one, 2) })
		err := one.Fetch(t.Context(), 2, &protocol.FetchRequest{}, func(*protocol.FetchResponse, *protocol.Frame) *protocol.FetchRequest {
			time.Sleep(time.Minute)
			return nil
		})
		if err = errors.Join(err, <-other); err != nil || len(one.lost) > 0 {
			t.Errorf("got %v and %d lost connections", err, len(one.lost))
		}
	})
}

// TestCanceledFetch checks that next neither outlives Fetch nor runs for a late response.
func TestCanceledFetch(t *testing.T) {
	inBubble(t, func(t *testing.T, ps *testNetwork) {
		ps.fetch = func(from metadata.BrokerID, m *protocol.FetchRequest, respond func(*protocol.FetchResponse)) {
			time.AfterFunc(time.Second, func() { respondWith(nil)(from, m, respond) })
		}
		one, _ := ps.start(1, "secret"), ps.start(2, "secret")
		ctx, cancel := context.WithTimeout(t.Context(), 1500*time.Millisecond)
		defer cancel()
		completed := 0
		err := one.Fetch(ctx, 2, &protocol.FetchRequest{}, func(*protocol.FetchResponse, *protocol.Frame) *protocol.FetchRequest {
			time.Sleep(time.Second)
			completed++
			return &protocol.FetchRequest{}
		})
		if !errors.Is(err, protocol.ErrRequestTimedOut) || completed != 1 {
			t.Errorf("got %v after %d responses, want a timeout after 1", err, completed)
		}
		time.Sleep(5 * time.Second)
		if err := fetchOnce(t.Context(), one, 2); err != nil || completed != 1 {
			t.Errorf("next fetch: %v; the canceled one processed %d responses", err, completed)
		}
	})
}

func TestFetchHandlerPanic(t *testing.T) {
	inBubble(t, func(t *testing.T, ps *testNetwork) {
		ps.fetch = func(metadata.BrokerID, *protocol.FetchRequest, func(*protocol.FetchResponse)) { panic("boom") }
		one, two := ps.start(1, "secret"), ps.start(2, "secret")
		if err := fetchOnce(t.Context(), one, 2); err == nil || two.stats.Panics.Load() != 1 {
			t.Errorf("got %v and %d panics", err, two.stats.Panics.Load())
		}
		if err := checkCall(t, one, 2, 1); err != nil {
			t.Error(err)
		}
	})
}

// wiretap records everything that a node receives on the connections that it dials.
type wiretap struct {
	mu       sync.Mutex
	received []byte
}

type tappedConn struct {
	net.Conn
	tap *wiretap
}

func (c tappedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.tap.mu.Lock()
	defer c.tap.mu.Unlock()
	c.tap.received = append(c.tap.received, b[:n]...)
	return n, err
}

func (w *wiretap) install(o *rpc.Options) {
	dial := o.Dial
	o.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		return tappedConn{conn, w}, err
	}
}

func (w *wiretap) saw(b []byte) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return bytes.Contains(w.received, b)
}

// memoryFile is a protocol.File without a descriptor.
type memoryFile struct{ *bytes.Reader }

func (memoryFile) Fd() (uintptr, bool) { return 0, false }

// TestUnencryptedFetch checks that records are readable on the network only if both nodes allow it, and that nothing
// else ever is.
func TestUnencryptedFetch(t *testing.T) {
	text, other := []byte("a confidential record"), "a confidential response"
	for _, c := range []struct{ follower, leader bool }{{false, false}, {true, false}, {false, true}, {true, true}} {
		for _, repeat := range []int{1, 20_000} {
			inBubble(t, func(t *testing.T, ps *testNetwork) {
				part := bytes.Repeat(text, repeat)
				file := protocol.Range{File: memoryFile{bytes.NewReader(part)}, Len: int64(len(part))}
				ps.fetch = respondWith(protocol.Records{{Bytes: part}, file, {Bytes: text}})
				ps.handlers[protocol.JoinGroup] = func(context.Context, metadata.BrokerID, protocol.Message) (protocol.Message, error) {
					return &protocol.JoinGroupResponse{Leader: other}, nil
				}
				var tap wiretap
				one := ps.start(1, "secret", tap.install, func(o *rpc.Options) { o.UnencryptedFetch = c.follower })
				ps.start(2, "secret", func(o *rpc.Options) { o.UnencryptedFetch = c.leader })
				var got []byte
				err := one.Fetch(t.Context(), 2, &protocol.FetchRequest{}, func(r *protocol.FetchResponse, _ *protocol.Frame) *protocol.FetchRequest {
					got = bytes.Clone(r.Responses[0].Partitions[0].Records[0].Bytes)
					return nil
				})
				if err != nil || !bytes.Equal(got, bytes.Repeat(text, 2*repeat+1)) {
					t.Errorf("%+v: got %d bytes, %v", c, len(got), err)
				}
				if _, err := one.Call(t.Context(), 2, &protocol.JoinGroupRequest{}); err != nil || tap.saw([]byte(other)) {
					t.Errorf("%+v: another call failed or was not encrypted: %v", c, err)
				}
				if readable := tap.saw(text); readable != (c.follower && c.leader) {
					t.Errorf("%+v: records readable on the network: %v", c, readable)
				}
			})
		}
	}
}

func TestUnencryptedFetchIsAuthenticated(t *testing.T) {
	inBubble(t, func(t *testing.T, ps *testNetwork) {
		unencrypted := func(o *rpc.Options) { o.UnencryptedFetch = true }
		stranger, one := ps.start(3, "another secret", unencrypted), ps.start(1, "secret", unencrypted)
		two := ps.start(2, "secret", unencrypted)
		if err := fetchOnce(t.Context(), stranger, 2); !errors.Is(err, rpc.ErrUnreachable) {
			t.Errorf("fetch with another secret: %v", err)
		}
		// Anyone on the network path can inject requests, so the connection must serve nothing but one node's Fetch.
		four := ps.start(4, "secret", unencrypted)
		if err := fetchOnce(t.Context(), four, 2); err != nil {
			t.Fatal(err)
		}
		four.store.SetSelf(5)
		if err := fetchOnce(t.Context(), four, 2); err == nil {
			t.Error("fetch as another node succeeded")
		}
		_, err := one.CallOnFetchConnection(t.Context(), 2, heartbeat(1))
		synctest.Wait()
		if err == nil || two.log.count("request on an unencrypted connection") != 1 {
			t.Errorf("another request on the unencrypted connection: %v", err)
		}
	})
}

// The leader's reader of the first fetcher's connection is blocked.
func TestEachFetcherHasItsOwnConnection(t *testing.T) {
	inBubble(t, func(t *testing.T, ps *testNetwork) {
		ps.fetch = func(from metadata.BrokerID, m *protocol.FetchRequest, respond func(*protocol.FetchResponse)) {
			if m.FetcherIndex == 0 {
				time.Sleep(3 * time.Second)
			}
			respondWith(nil)(from, m, respond)
		}
		one, _ := ps.start(1, "secret"), ps.start(2, "secret")
		var first sync.WaitGroup
		defer first.Wait()
		first.Go(func() { _ = fetchOnce(t.Context(), one, 2) })
		time.Sleep(time.Second)
		began := time.Now()
		err := one.Fetch(t.Context(), 2, &protocol.FetchRequest{FetcherIndex: 1},
			func(*protocol.FetchResponse, *protocol.Frame) *protocol.FetchRequest { return nil })
		if err != nil || time.Since(began) > time.Second {
			t.Errorf("the second fetcher has waited for %v: %v", time.Since(began), err)
		}
	})
}
