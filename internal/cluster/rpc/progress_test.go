package rpc_test

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// slowConn transfers about 10 kB/s in each direction.
type slowConn struct{ net.Conn }

func (c slowConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b[:min(len(b), 4096)])
	time.Sleep(time.Duration(n) * 100 * time.Microsecond)
	return n, err
}

func (c slowConn) Write(b []byte) (written int, err error) {
	for written < len(b) && err == nil {
		var n int
		n, err = c.Conn.Write(b[written:min(len(b), written+4096)])
		time.Sleep(time.Duration(n) * 100 * time.Microsecond)
		written += n
	}
	return written, err
}

func slowLink(o *rpc.Options) {
	dial := o.Dial
	o.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		return slowConn{conn}, err
	}
}

// A repair's read takes as long as the link needs, and delays no other call. It times out only without progress.
func TestReadExtentsOnSlowLink(t *testing.T) {
	inBubble(t, func(t *testing.T, ps *testNetwork) {
		one := ps.start(1, "secret", slowLink)
		ps.handlers[protocol.ReadExtents] = func(ctx context.Context, _ metadata.BrokerID, m protocol.Message) (protocol.Message, error) {
			if m.(*protocol.ReadExtentsRequest).Topic == "stalled" {
				<-ctx.Done()
			}
			return &protocol.ReadExtentsResponse{Extents: []protocol.ReadExtentsResponseExtent{{Batches: make([]byte, 1<<20)}}}, nil
		}
		ps.start(2, "secret")
		began := time.Now()
		time.AfterFunc(5*time.Second, func() {
			if err := checkCall(t, one, 2, 1); err != nil || time.Since(began) > 7*time.Second {
				t.Errorf("call during the read: %v after %v", err, time.Since(began))
			}
		})
		if _, err := one.Call(t.Context(), 2, &protocol.ReadExtentsRequest{}); err != nil {
			t.Error(err)
		}
		stalled := time.Now()
		_, err := one.Call(t.Context(), 2, &protocol.ReadExtentsRequest{Topic: "stalled"})
		if took := time.Since(stalled); err == nil || took != 10*time.Second {
			t.Errorf("stalled read: %v after %v, want a timeout after 10s", err, took)
		}
	})
}

func TestLargeRequestOnSlowLink(t *testing.T) {
	inBubble(t, func(t *testing.T, ps *testNetwork) {
		one := ps.start(1, "secret", slowLink)
		ps.handlers[protocol.SyncGroup] = func(context.Context, metadata.BrokerID, protocol.Message) (protocol.Message, error) {
			return &protocol.SyncGroupResponse{}, nil
		}
		ps.start(2, "secret")
		if _, err := one.Call(t.Context(), 2, &protocol.SyncGroupRequest{
			Assignments: []protocol.SyncGroupRequestAssignment{{Assignment: make([]byte, 400_000)}},
		}); err != nil {
			t.Error(err)
		}
	})
}

func TestStreamDeadlineExcludesTransferTime(t *testing.T) {
	inBubble(t, func(t *testing.T, ps *testNetwork) {
		from, to := ps.start(1, "secret", slowLink).Streams(), ps.start(2, "secret").Streams()
		defer from.Close()
		defer to.Close()
		go func() {
			if conn, err := to.Accept(); err == nil {
				io.Copy(io.Discard, conn)
			}
		}()
		conn, err := from.Dial(ps.address(2), 3*time.Second)
		if err != nil {
			t.Fatal(err)
		}
		conn.SetDeadline(time.Now().Add(3 * time.Second))
		if _, err := conn.Write(make([]byte, 256<<10)); err != nil {
			t.Fatal(err)
		}
		start := time.Now()
		_, err = conn.Read(make([]byte, 1))
		if took := time.Since(start); !errors.Is(err, os.ErrDeadlineExceeded) || took != 3*time.Second {
			t.Errorf("read returned after %v with %v, want ErrDeadlineExceeded after 3s", took, err)
		}
	})
}
