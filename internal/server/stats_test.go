package server_test

import (
	"context"
	"io"
	"testing"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/server"
)

// TestStats sends three requests on one connection and blocks the first response, so the other two are pending and
// queued behind it.
func TestStats(t *testing.T) {
	started, finishing, release := make(chan int, 3), make(chan int, 3), make(chan struct{})
	n := 0
	f := run(t, server.Options{
		Limits: server.Limits{MaxInFlightBytes: 1 << 20},
		Handler: handler(func(_ *server.Conn, _ *protocol.Frame) (server.Finish, error) {
			n++
			mine := n
			started <- mine
			return func(_ context.Context, out *protocol.Encoder) server.After {
				finishing <- mine
				<-release
				_, _ = out.Write(make([]byte, 8))
				return server.After{}
			}, nil
		}),
	})
	if got, want := f.Stats(), (server.Stats{MemoryLimit: 1 << 20}); got != want {
		t.Errorf("idle: %+v, want %+v", got, want)
	}
	nc := f.dial(t)
	for i := range 3 {
		if _, err := nc.Write(framed(request(i, 20))); err != nil {
			t.Fatal(err)
		}
	}
	<-finishing // the first Finish is running
	for range 3 {
		<-started // the third Start runs after the second request was queued
	}
	got := f.Stats()
	if got.Pending != 3 || got.Queued < 1 || got.Queued > 2 {
		t.Errorf("%+v, want 3 pending and 1 or 2 queued", got)
	}
	close(release)
	if _, err := io.ReadFull(nc, make([]byte, 3*12)); err != nil {
		t.Error(err)
	}
}
