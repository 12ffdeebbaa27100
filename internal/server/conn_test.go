package server_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/tenant"
	"github.com/travisjeffery/jocko/internal/server"
)

// inBubble runs f against a server with in-memory connections, in virtual time.
func inBubble(t *testing.T, opt server.Options, f func(t *testing.T, s *fixture,
	dial func() net.Conn),
) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		listener := newPipes()
		opt.Listen = listener.listen
		s := run(t, opt)
		f(t, s, func() net.Conn { return listener.dial(t, nil) })
		s.stop()
	})
}

// Responses are sent in request order however long each Finish takes, and Start does not wait for them.
func TestResponsesInOrder(t *testing.T) {
	const n = 500
	var started, finished atomic.Int32
	opt := server.Options{Handler: handler(func(c *server.Conn, f *protocol.Frame) (server.Finish,
		error,
	) {
		if ahead := started.Add(1) - finished.Load(); ahead > 10 {
			t.Errorf("got %d requests in flight, want at most 10", ahead)
		}
		var delay time.Duration
		if rand.IntN(4) == 0 {
			c.NoWait()
		} else {
			delay = rand.N(10 * time.Millisecond)
		}
		finish, err := echoLater(c, f)
		deadline := time.Now().Add(delay)
		return func(ctx context.Context, out *protocol.Encoder) server.After {
			time.Sleep(time.Until(deadline))
			finished.Add(1)
			return finish(ctx, out)
		}, err
	}), Limits: server.Limits{MaxQueued: 10}}
	inBubble(t, opt, func(t *testing.T, s *fixture, dial func() net.Conn) {
		nc := dial()
		begin := time.Now()
		go func() {
			for i := range n {
				if _, err := nc.Write(framed(request(i, 8+i))); err != nil {
					t.Error(err)
				}
			}
		}()
		for i := range n {
			expect(t, nc, request(i, 8+i))
		}
		if took := time.Since(begin); took > n*5*time.Millisecond {
			t.Errorf("took %v: the waits didn't overlap", took)
		}
	})
}

// A panic in Start or Finish is counted and closes only its own connection.
func TestPanicClosesOneConnection(t *testing.T) {
	var log strings.Builder
	finishes := make(chan error, 10)
	h := func(c *server.Conn, f *protocol.Frame) (server.Finish, error) {
		switch f.Bytes()[0] {
		case 1:
			panic("in Start")
		case 2:
			return func(_ context.Context, out *protocol.Encoder) server.After {
				out.Int32(5)
				panic("in Finish")
			}, nil
		case 3: // queued behind a panic: still finished, with a canceled context
			return func(ctx context.Context, _ *protocol.Encoder) server.After {
				finishes <- ctx.Err()
				return server.After{}
			}, nil
		}
		return echo(c, f)
	}
	s := run(t, server.Options{Handler: handler(h), Log: logTo(&log)})
	healthy := s.dial(t)
	for i, first := range []byte{1, 2} {
		nc := s.dial(t)
		send(t, nc, append(framed([]byte{first, 0, 0, 0, 0, 0, 0, 0}),
			framed([]byte{3, 0, 0, 0, 0, 0, 0, 0})...))
		expectClosed(t, nc)
		send(t, healthy, framed(request(i+10, 30)))
		expect(t, healthy, request(i+10, 30))
	}
	s.stop()
	if n := s.stats.Panics.Load(); n != 2 {
		t.Errorf("%d panics counted, want 2", n)
	}
	if n := s.closed(metrics.ClosedPanic); n != 2 {
		t.Errorf("%d connections closed by a panic, want 2", n)
	}
	for _, want := range []string{"in Start", "in Finish", "conn_test.go"} {
		if !strings.Contains(log.String(), want) {
			t.Errorf("log does not contain %q:\n%s", want, log.String())
		}
	}
	close(finishes)
	for err := range finishes {
		if err == nil {
			t.Error("context of a Finish queued after the panic was not cancelled")
		}
	}
}

// An error from Start closes the connection after all earlier responses are sent.
func TestStartErrorFlushesEarlierResponses(t *testing.T) {
	opt := server.Options{Handler: handler(func(c *server.Conn, f *protocol.Frame) (server.Finish,
		error,
	) {
		if f.Bytes()[0] == 0 {
			return nil, errors.New("no such key")
		}
		finish, err := echoLater(c, f)
		return func(ctx context.Context, out *protocol.Encoder) server.After {
			time.Sleep(time.Second)
			return finish(ctx, out)
		}, err
	})}
	inBubble(t, opt, func(t *testing.T, s *fixture, dial func() net.Conn) {
		nc := dial()
		go nc.Write(append(framed(request(1, 9)), framed(make([]byte, 9))...))
		expect(t, nc, request(1, 9))
		expectClosed(t, nc)
		synctest.Wait()
		if s.closed(metrics.ClosedBadRequest) != 1 {
			t.Error("closed connection was not counted as a bad request")
		}
	})
}

// A request that does not overlap starts after all earlier ones have completed, and the next one after it. Until then,
// they claim no memory.
func TestRequestsWaitTheirTurnWithoutMemory(t *testing.T) {
	var starts []time.Time
	opt := server.Options{Handler: handler(func(c *server.Conn, f *protocol.Frame) (server.Finish, error) {
		starts = append(starts, time.Now())
		finish, err := echoLater(c, f)
		return func(ctx context.Context, out *protocol.Encoder) server.After {
			time.Sleep(time.Minute) // longer than the read timeout
			return finish(ctx, out)
		}, err
	})}
	inBubble(t, opt, func(t *testing.T, s *fixture, dial func() net.Conn) {
		for _, size := range []int{8, 8<<10 - 4, 8 << 10, 1 << 20} {
			starts = nil
			requests := [][]byte{request(1, size), request(2, size), serialRequest(size), serialRequest(size), request(3, size)}
			nc := dial()
			begin := time.Now()
			go func() {
				for _, r := range requests {
					_, _ = nc.Write(framed(r))
				}
			}()
			for i, r := range requests {
				synctest.Wait()
				var started int64
				if i < 2 {
					started = 8 << 10 // the second request overlaps with the first
				}
				if n := s.stats.InFlightBytes.Load(); n != started {
					t.Errorf("size %d: waiting requests hold %d bytes", size, n)
				}
				expect(t, nc, r)
			}
			for i, want := range []time.Duration{0, 0, 2 * time.Minute, 3 * time.Minute, 4 * time.Minute} {
				if got := starts[i].Sub(begin); got != want {
					t.Errorf("size %d: request %d started after %v, want %v", size, i, got, want)
				}
			}
		}
	})
}

// A Start that waits gives up its memory, either by itself or, once others need it, with its connection.
func TestWaitingStartDoesNotKeepMemory(t *testing.T) {
	for _, releases := range []bool{false, true} {
		opt := server.Options{
			Limits: server.Limits{MaxInFlightBytes: 1 << 20},
			Handler: handler(func(c *server.Conn, f *protocol.Frame) (server.Finish, error) {
				if f.Bytes()[0] != serial {
					return echo(c, f)
				}
				if releases {
					c.ReleaseRequest()
				}
				select {
				case <-c.Context().Done():
				case <-c.Stopping():
				}
				return nil, nil
			}),
		}
		inBubble(t, opt, func(t *testing.T, s *fixture, dial func() net.Conn) {
			send(t, dial(), framed(serialRequest(2<<20)))
			time.Sleep(time.Hour)
			if n := s.closed(metrics.ClosedMemoryHeld); n != 0 {
				t.Error("connection was closed although no request needed its memory")
			}
			other, begin := dial(), time.Now()
			go other.Write(framed(request(1, 2<<20)))
			expect(t, other, request(1, 2<<20))
			synctest.Wait()
			took, closed := time.Since(begin), s.closed(metrics.ClosedMemoryHeld)
			if releases && (took != 0 || closed != 0) || !releases && (took > 2*time.Second || closed != 1) {
				t.Errorf("releases %v: the other request took %v, and %d connections were closed", releases, took, closed)
			}
		})
	}
}

// A disconnect ends every wait of the reader, although the client has left bytes unread.
func TestDisconnectIsNoticedWhileNotReading(t *testing.T) {
	const inStart, inFinish, pause = 1, 2, 3
	h := handler(func(c *server.Conn, f *protocol.Frame) (server.Finish, error) {
		kind := f.Bytes()[2]
		if kind == inStart {
			<-c.Context().Done()
		}
		return func(ctx context.Context, out *protocol.Encoder) server.After {
			out.Int32(0)
			if kind == pause {
				return server.After{PauseUntil: time.Now().Add(time.Hour)}
			}
			<-ctx.Done()
			return server.After{}
		}, nil
	})
	s := run(t, server.Options{Handler: h, Limits: server.Limits{MaxQueued: 2, StallTimeout: 250 * time.Millisecond}})
	firsts := [][]byte{{serial, serial, inStart}, {serial, serial, inFinish}, {0, 0, inFinish}, {serial, serial, pause}}
	for _, first := range firsts {
		nc := s.dial(t)
		for range 4 {
			send(t, nc, framed(append(first, make([]byte, 4000)...)))
		}
		if err := nc.(*net.TCPConn).CloseWrite(); err != nil {
			t.Fatal(err)
		}
		_ = nc.SetReadDeadline(time.Now().Add(time.Minute))
		if _, err := io.Copy(io.Discard, nc); errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("request %v: the connection stayed open", first)
		}
	}
	stopAndCheck(t, s)
}

// A throttled client that expects no responses may close its connection without losing its unread requests.
func TestRequestsWithoutResponsesSurviveClose(t *testing.T) {
	started := make(chan struct{}, 3)
	h := handler(func(c *server.Conn, _ *protocol.Frame) (server.Finish, error) {
		c.NoWait()
		started <- struct{}{}
		return func(context.Context, *protocol.Encoder) server.After {
			return server.After{PauseUntil: time.Now().Add(60 * time.Millisecond)}
		}, nil
	})
	s := run(t, server.Options{Handler: h, Limits: server.Limits{StallTimeout: 250 * time.Millisecond}})
	nc := s.dial(t)
	send(t, nc, bytes.Repeat(framed(request(1, 8)), cap(started)))
	nc.Close()
	for i := range cap(started) {
		select {
		case <-started:
		case <-time.After(time.Minute):
			t.Fatalf("request %d was dropped", i)
		}
	}
}

// With PauseUntil the response is sent immediately and the next request is delayed. Close closes the connection
// after the response.
func TestAfter(t *testing.T) {
	opt := server.Options{Handler: handler(func(c *server.Conn, f *protocol.Frame) (server.Finish,
		error,
	) {
		finish, err := echoRandomly(uint64(f.Bytes()[1]))(c, f)
		kind := f.Bytes()[0]
		return func(ctx context.Context, out *protocol.Encoder) server.After {
			after := finish(ctx, out)
			switch kind {
			case 1:
				after.PauseUntil = time.Now().Add(time.Hour)
			case 2:
				after.Close = true
			}
			return after
		}, err
	}), Limits: server.Limits{IdleTimeout: 10 * time.Minute}}
	inBubble(t, opt, func(t *testing.T, s *fixture, dial func() net.Conn) {
		for seed := range 6 {
			nc := dial()
			pause, last, never := request(1, 8), request(2, 8), request(3, 8)
			pause[1], last[1] = byte(seed), byte(seed)
			begin := time.Now()
			go nc.Write(framed(pause))
			expect(t, nc, pause)
			go nc.Write(framed(last))
			if took := time.Since(begin); took != 0 {
				t.Errorf("throttled response took %v, want no delay", took)
			}
			expect(t, nc, last)
			if took := time.Since(begin); took != time.Hour {
				t.Errorf("next response came after %v, want an hour", took)
			}
			go nc.Write(framed(never))
			expectClosed(t, nc)
		}
		synctest.Wait()
		if n := s.closed(metrics.ClosedByHandler); n != 6 {
			t.Errorf("%d connections closed by the handler, want 6", n)
		}
	})
}

// A nil Finish, or one that encodes nothing, sends no response.
func TestNoResponse(t *testing.T) {
	s := run(t, server.Options{Handler: handler(func(c *server.Conn,
		f *protocol.Frame,
	) (server.Finish, error) {
		switch f.Bytes()[0] {
		case 1:
			return nil, nil
		case 2:
			return func(context.Context, *protocol.Encoder) server.After {
				return server.After{}
			}, nil
		}
		return echo(c, f)
	})})
	nc := s.dial(t)
	for i := range 4 {
		send(t, nc, framed(request(i, 8)))
	}
	expect(t, nc, request(0, 8))
	expect(t, nc, request(3, 8))
}

func TestConnIdentity(t *testing.T) {
	conns := make(chan *server.Conn, 2)
	s := run(t, server.Options{Handler: handler(func(c *server.Conn,
		f *protocol.Frame,
	) (server.Finish, error) {
		conns <- c
		return echo(c, f)
	})})
	var ids []uint64
	for range 2 {
		nc := s.dial(t)
		send(t, nc, framed(request(1, 8)))
		c := <-conns
		if c.Listener() != plaintext || c.RemoteAddr().String() != nc.LocalAddr().String() {
			t.Errorf("listener %s, client %s", c.Listener(), c.RemoteAddr())
		}
		ids = append(ids, c.ID())
		nc.Close()
		<-c.Context().Done()
	}
	if ids[0] == ids[1] {
		t.Error("two connections have the same ID")
	}
}

// Charges may exceed the share, and end with the response or the connection.
func TestChargesAreReleased(t *testing.T) {
	ledger := tenant.NewLedger(nil)
	results := make(chan error, 2)
	s := run(t, server.Options{Limits: server.Limits{MaxInFlightBytes: 16 << 20}, Handler: handler(
		func(c *server.Conn, f *protocol.Frame) (server.Finish, error) {
			if c.State == nil {
				c.State = "has a tenant"
				return nil, c.SetPrincipal("User:mallory", ledger.Account("User:mallory"))
			}
			for _, n := range []int{5 << 20, 5 << 20} {
				_, err := c.Charge(n)
				results <- err
			}
			return echo(c, f)
		})})
	nc := s.dial(t)
	send(t, nc, framed(request(0, 8)))
	for i := range 2 {
		send(t, nc, framed(request(i, 100_000)))
		expect(t, nc, request(i, 100_000))
		if first, second := <-results, <-results; first != nil || second != nil {
			t.Errorf("request %d: got %v and %v", i, first, second)
		}
	}
	s.stop()
	if memory := s.stats.InFlightBytes.Load(); memory != 0 {
		t.Errorf("%d bytes of request memory remain", memory)
	}
}

// Concurrent requests that together exceed the budget all complete in turn.
func TestRequestsExceedingBudgetComplete(t *testing.T) {
	s := run(t, server.Options{
		Handler: handler(echoLater),
		Limits:  server.Limits{MaxInFlightBytes: 300_000},
	})
	const clients, rounds = 16, 5
	done := make(chan error, clients)
	for i := range clients {
		nc := s.dial(t)
		go func() {
			for round := range rounds {
				// the last ones are larger than the whole budget
				want := request(i+round, 200_000+round*100_000)
				go nc.Write(framed(want))
				got, err := receive(nc)
				if err == nil && string(got) != string(want) {
					err = errors.New("wrong bytes")
				}
				if err != nil {
					done <- err
					return
				}
			}
			done <- nil
		}()
	}
	for range clients {
		if err := <-done; err != nil {
			t.Error(err)
		}
	}
	s.stop()
	if n := s.stats.InFlightBytes.Load(); n != 0 {
		t.Errorf("got %d bytes in flight, want 0", n)
	}
}

func TestNoGoroutinesLeft(t *testing.T) {
	before := runtime.NumGoroutine()
	s := run(t, server.Options{Handler: echoRandomly(3)})
	for i := range 20 {
		nc := s.dial(t)
		send(t, nc, framed(request(i, 100)))
		expect(t, nc, request(i, 100))
		if i%2 == 0 {
			nc.Close()
		}
	}
	s.stop()
	// A writer with an empty queue may still be exiting.
	for end := time.Now().Add(10 * time.Second); runtime.NumGoroutine() > before &&
		time.Now().Before(end); {
		runtime.Gosched()
	}
	if n := runtime.NumGoroutine(); n > before {
		buf := make([]byte, 1<<16)
		t.Errorf("%d goroutines, %d before:\n%s", n, before, buf[:runtime.Stack(buf, true)])
	}
}
