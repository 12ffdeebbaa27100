package rpc_test

import (
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	hraft "github.com/hashicorp/raft"

	"github.com/travisjeffery/jocko/internal/cluster/rpc"
)

// layer implements HashiCorp Raft's StreamLayer.
type layer struct{ *rpc.Streams }

func (l layer) Dial(addr hraft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	return l.Streams.Dial(string(addr), timeout)
}

func transport(n *node) *hraft.NetworkTransport {
	return hraft.NewNetworkTransportWithConfig(&hraft.NetworkTransportConfig{
		Stream: layer{n.Streams()}, MaxPool: 2, Timeout: time.Second, Logger: hclog.NewNullLogger(),
	})
}

// TestStreamsCarryRaft runs Raft RPCs over streams, including after Raft reopens its transport.
func TestStreamsCarryRaft(t *testing.T) {
	inBubble(t, func(t *testing.T, ps *testNetwork) {
		one, two := ps.start(1, "secret"), ps.start(2, "secret")
		from := transport(one)
		vote := func(to *hraft.NetworkTransport, term uint64) error {
			done := make(chan struct{})
			go func() {
				defer close(done)
				select {
				case rpc := <-to.Consumer():
					rpc.Respond(&hraft.RequestVoteResponse{
						Term: rpc.Command.(*hraft.RequestVoteRequest).Term, Granted: true,
					}, nil)
				case <-time.After(5 * time.Second):
				}
			}()
			var resp hraft.RequestVoteResponse
			err := from.RequestVote("2", hraft.ServerAddress(ps.address(2)),
				&hraft.RequestVoteRequest{Term: term}, &resp)
			<-done
			if err == nil && (!resp.Granted || resp.Term != term) {
				t.Errorf("wrong response: %+v", resp)
			}
			return err
		}
		if err := vote(from, 1); err == nil {
			t.Error("node without Raft responded")
		}
		first := transport(two)
		if err := vote(first, 2); err != nil {
			t.Error(err)
		}
		if err := first.Close(); err != nil {
			t.Error(err)
		}
		synctest.Wait()
		if n := two.stats.Accepted.Load(); n != 0 {
			t.Errorf("closed transport has %d accepted connections, want 0", n)
		}
		second := transport(two)
		_ = vote(second, 3) // uses a pooled connection that is closed
		if err := vote(second, 4); err != nil {
			t.Errorf("vote over the new transport: %v", err)
		}
		if err := checkCall(t, one, 2, 1); err != nil {
			t.Errorf("call alongside the Raft transport: %v", err)
		}
		for _, c := range []io.Closer{from, second} {
			if err := c.Close(); err != nil {
				t.Error(err)
			}
		}
		synctest.Wait()
		if n := one.stats.Dialled.Load(); n != 1 {
			t.Errorf("got %d dialled connections after Close, want 1", n)
		}
	})
}

// TestStreamsClose checks that blocked calls return when the streams or the transport close.
func TestStreamsClose(t *testing.T) {
	inBubble(t, func(t *testing.T, ps *testNetwork) {
		one, two := ps.start(1, "secret"), ps.start(2, "secret")
		ours, old, theirs := one.Streams(), two.Streams(), two.Streams()
		nc, err := ours.Dial(ps.address(2), time.Second)
		if err != nil {
			t.Fatal(err)
		}
		accepted, err := theirs.Accept() // the newest gets it
		if err != nil {
			t.Fatal(err)
		}
		go accepted.Write([]byte("hello"))
		if _, err := io.ReadFull(nc, make([]byte, 5)); err != nil {
			t.Error(err)
		}
		ended := make(chan error)
		go func() { _, err := nc.Read(make([]byte, 1)); ended <- err }()
		go func() { _, err := old.Accept(); ended <- err }()
		go func() { _, err := theirs.Accept(); ended <- err }()
		two.stop()
		for range 3 {
			if <-ended == nil {
				t.Error("blocked Read or Accept returned no error after shutdown")
			}
		}
		if _, err := old.Dial(ps.address(1), time.Second); err == nil {
			t.Error("dial succeeded on a closed transport")
		}
		ours.Close()
		if _, err := ours.Accept(); err == nil {
			t.Error("Accept succeeded on closed streams")
		}
		if _, err := ours.Dial(ps.address(2), time.Second); err == nil {
			t.Error("Dial succeeded on closed streams")
		}
	})
}
