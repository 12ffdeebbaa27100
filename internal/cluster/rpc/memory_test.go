package rpc_test

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// TestRequestMemoryLimit checks that large requests wait for each other, small ones never wait, and one above the
// limit still succeeds.
func TestRequestMemoryLimit(t *testing.T) {
	inBubble(t, func(t *testing.T, ps *testNetwork) {
		slow := newGate()
		ps.handlers[protocol.SyncGroup] = func(ctx context.Context, from metadata.BrokerID,
			m protocol.Message,
		) (protocol.Message, error) {
			_, err := slow.handle(ctx, from, m)
			return &protocol.SyncGroupResponse{
				Assignment: m.(*protocol.SyncGroupRequest).Assignments[0].Assignment,
			}, err
		}
		one := ps.start(1, "secret", func(opt *rpc.Options) {
			opt.Limits.InFlightBytes = 1 << 20
		})
		var calls sync.WaitGroup
		for i := range 4 {
			n := ps.start(metadata.BrokerID(i+2), "secret")
			want := bytes.Repeat([]byte{byte(i)}, 600<<10*(1+i%2*2))
			calls.Go(func() {
				reply, err := n.Call(t.Context(), 1, &protocol.SyncGroupRequest{
					Assignments: []protocol.SyncGroupRequestAssignment{{Assignment: want}},
				})
				if err != nil {
					t.Error(err)
				} else if !bytes.Equal(reply.Message.(*protocol.SyncGroupResponse).Assignment, want) {
					t.Error("assignment in the response differs from the expected bytes")
				}
			})
		}
		synctest.Wait()
		if n := one.stats.InFlightBytes.Load(); len(slow.begun) != 1 || n < 600<<10 || n > 1<<20 {
			t.Errorf("%d requests in flight with %d bytes", len(slow.begun), n)
		}
		if err := checkCall(t, ps.start(6, "secret"), 1, 1); err != nil {
			t.Errorf("a small request: %v", err)
		}
		close(slow.open)
		calls.Wait()
		synctest.Wait()
		if n := one.stats.InFlightBytes.Load(); n != 0 {
			t.Errorf("got %d bytes in flight, want 0", n)
		}
	})
}

// file is a log's file; slots are its disk's.
type file struct {
	bytes.Reader
	slots    chan struct{}
	unpinned int
}

func (f *file) Fd() (uintptr, bool)  { return 0, false }
func (f *file) Unpin()               { f.unpinned++ }
func (f *file) Slots() chan struct{} { return f.slots }

// TestRecordsFromFiles checks that file ranges in a response are read when sent and always unpinned.
func TestRecordsFromFiles(t *testing.T) {
	inBubble(t, func(t *testing.T, ps *testNetwork) {
		want := bytes.Repeat([]byte("0123456789abcdef!"), 30000)
		f := &file{slots: make(chan struct{}, 1)}
		late, callerGone := false, make(chan struct{})
		f.Reset(want)
		length := int64(len(want) - 10)
		ps.fetch = func(from metadata.BrokerID, m *protocol.FetchRequest, respond func(*protocol.FetchResponse)) {
			handle := respondWith(protocol.Records{{File: f, Pos: 5, Len: length, Pin: f}})
			if late {
				go func() {
					<-callerGone
					handle(from, m, respond)
				}()
				return
			}
			handle(from, m, respond)
		}
		one, two := ps.start(1, "secret"), ps.start(2, "secret")
		fetch := func() (records []byte, err error) {
			err = two.Fetch(t.Context(), 1, &protocol.FetchRequest{}, func(r *protocol.FetchResponse, _ *protocol.Frame) *protocol.FetchRequest {
				records = bytes.Clone(r.Responses[0].Partitions[0].Records[0].Bytes)
				return nil
			})
			return records, err
		}
		if got, err := fetch(); err != nil || !bytes.Equal(got, want[5:len(want)-5]) {
			t.Errorf("%d bytes, %v", len(got), err)
		}
		length = int64(len(want) + 10) // a file that is shorter than it should be
		if _, err := fetch(); !errors.Is(err, protocol.ErrRequestTimedOut) {
			t.Errorf("fetch from a truncated file: got %v, want ErrRequestTimedOut", err)
		}
		late = true
		three := ps.start(3, "secret")
		go fetchOnce(t.Context(), three, 1)
		synctest.Wait()
		three.host.Kill() // before it receives the response
		three.stopDead()
		synctest.Wait()
		close(callerGone)
		synctest.Wait()
		late, length = false, 100
		f.slots <- struct{}{} // the disk hangs
		ended := make(chan error, 1)
		go func() {
			_, err := fetch()
			ended <- err
		}()
		synctest.Wait()
		one.stop()
		if err := <-ended; err == nil {
			t.Error("got a response from a stalled disk")
		}
		if f.unpinned != 4 {
			t.Errorf("unpinned %d times, want 4", f.unpinned)
		}
	})
}

// TestFrameLimit checks that an oversized frame is not sent and fails only its own call.
func TestFrameLimit(t *testing.T) {
	inBubble(t, func(t *testing.T, ps *testNetwork) {
		ps.handlers[protocol.SyncGroup] = func(context.Context, metadata.BrokerID, protocol.Message) (
			protocol.Message, error,
		) {
			return &protocol.SyncGroupResponse{Assignment: make([]byte, 2000)}, nil
		}
		limit := func(opt *rpc.Options) { opt.Limits.FrameBytes = 1000 }
		one, _ := ps.start(1, "secret", limit), ps.start(2, "secret", limit)
		large := &protocol.HeartbeatRequest{GroupId: string(make([]byte, 2000))}
		for _, req := range []protocol.Message{large, &protocol.SyncGroupRequest{}} {
			if _, err := one.Call(t.Context(), 2, req); !errors.Is(err, protocol.ErrMessageTooLarge) {
				t.Errorf("%v: %v", req.Key(), err)
			}
		}
		if err := checkCall(t, one, 2, 1); err != nil || len(one.lost) > 0 {
			t.Errorf("afterwards: %v", err)
		}
		// A node with a higher limit does send it, which closes the connection.
		if _, err := ps.start(3, "secret").Call(t.Context(), 2, large); err == nil {
			t.Error("frame above the size limit was accepted")
		}
	})
}

// TestStop checks that shutdown cancels in-flight handlers and releases their callers.
func TestStop(t *testing.T) {
	inBubble(t, func(t *testing.T, ps *testNetwork) {
		slow := newGate()
		ps.handlers[protocol.JoinGroup] = slow.handle
		one, two := ps.start(1, "secret"), ps.start(2, "secret")
		failed := make(chan error, 2)
		for _, n := range []*node{one, two} {
			go func() {
				_, err := n.Call(t.Context(), 3-n.store.Self(), &protocol.JoinGroupRequest{})
				failed <- err
			}()
			<-slow.begun
		}
		begin := time.Now()
		one.stop()
		for range 2 {
			if err := <-failed; !errors.Is(err, protocol.ErrRequestTimedOut) {
				t.Errorf("in flight: %v", err)
			}
		}
		if err := checkCall(t, one, 2, 1); !errors.Is(err, rpc.ErrUnreachable) {
			t.Errorf("call from a closed transport: %v", err)
		}
		if took := time.Since(begin); took > 0 {
			t.Errorf("stopping took %v", took)
		}
	})
}
