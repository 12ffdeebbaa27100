package virtualnet_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/virtualnet"
)

const here, there = "10.0.0.1", "10.0.0.2"

// pair returns both ends of a connection.
func pair(t *testing.T, n *virtualnet.Network) (a, b net.Conn) {
	t.Helper()
	l, err := n.Host(there).Listen("tcp", ":0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if a, err = n.Host(here).Dial(t.Context(), "tcp", l.Addr().String()); err != nil {
		t.Fatal(err)
	}
	if b, err = l.Accept(); err != nil {
		t.Fatal(err)
	}
	if a.RemoteAddr().String() != b.LocalAddr().String() ||
		a.LocalAddr().String() != b.RemoteAddr().String() {
		t.Errorf("%v-%v, %v-%v", a.LocalAddr(), a.RemoteAddr(), b.LocalAddr(), b.RemoteAddr())
	}
	return a, b
}

// read returns what is there, and when it came.
func read(t *testing.T, c net.Conn) (string, time.Duration) {
	t.Helper()
	begin := time.Now()
	b := make([]byte, 100)
	n, err := c.Read(b)
	if err != nil {
		t.Error(err)
	}
	return string(b[:n]), time.Since(begin)
}

func write(t *testing.T, c net.Conn, s string) {
	t.Helper()
	if _, err := c.Write([]byte(s)); err != nil {
		t.Error(err)
	}
}

func inBubble(t *testing.T, test func(t *testing.T, n *virtualnet.Network)) {
	synctest.Test(t, func(t *testing.T) { test(t, virtualnet.New()) })
}

// TestCut holds up one way only, and loses nothing.
func TestCut(t *testing.T) {
	inBubble(t, func(t *testing.T, n *virtualnet.Network) {
		a, b := pair(t, n)
		n.Cut(here, there)
		write(t, a, "lost?")
		write(t, b, "back")
		if s, took := read(t, a); s != "back" || took != 0 {
			t.Errorf("the other way: %q after %v", s, took)
		}
		time.AfterFunc(time.Minute, func() { n.Heal(here, there) })
		if s, took := read(t, b); s != "lost?" || took != time.Minute {
			t.Errorf("%q after %v", s, took)
		}
		n.Isolate(there)
		a.Close()
		time.AfterFunc(time.Minute, func() { n.Rejoin(there) })
		begin := time.Now()
		if _, err := b.Read(make([]byte, 1)); err != io.EOF || time.Since(begin) != time.Minute {
			t.Errorf("the end: %v after %v", err, time.Since(begin))
		}
	})
}

func TestDelay(t *testing.T) {
	inBubble(t, func(t *testing.T, n *virtualnet.Network) {
		a, b := pair(t, n)
		n.Delay(here, there, time.Second)
		write(t, a, "one")
		n.Delay(here, there, 0)
		write(t, a, " two") // doesn't overtake
		if s, took := read(t, b); s != "one two" || took != time.Second {
			t.Errorf("%q after %v", s, took)
		}
		n.Delay(there, here, 2*time.Second)
		n.Delay(here, there, time.Second)
		begin := time.Now()
		if pair(t, n); time.Since(begin) != 3*time.Second {
			t.Errorf("connecting took %v", time.Since(begin))
		}
	})
}

func TestDial(t *testing.T) {
	inBubble(t, func(t *testing.T, n *virtualnet.Network) {
		h := n.Host(here)
		dial := func(addr string) error {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			_, err := h.Dial(ctx, "tcp", addr)
			return err
		}
		if err := dial(there + ":1"); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("nobody has that address: %v", err)
		}
		n.Host(there)
		if err := dial(there + ":1"); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("nothing listens there: %v", err)
		}
		l, err := n.Host(there).Listen("tcp", there+":1")
		if err != nil {
			t.Fatal(err)
		}
		if _, err := n.Host(there).Listen("tcp", ":1"); !errors.Is(err, syscall.EADDRINUSE) {
			t.Errorf("two listeners: %v", err)
		}
		if err := dial(there + ":1"); err != nil {
			t.Errorf("nobody accepts yet: %v", err)
		}
		n.Cut(there, here)
		if err := dial(there + ":1"); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("cut off: %v", err)
		}
		time.AfterFunc(time.Second/2, func() { n.Heal(there, here) })
		if err := dial(there + ":1"); err != nil {
			t.Errorf("healed: %v", err)
		}
		l.Close()
		if err := dial(there + ":1"); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("closed: %v", err)
		}
	})
}

// TestEnds: what arrived is read before an end, and not before a reset.
func TestEnds(t *testing.T) {
	inBubble(t, func(t *testing.T, n *virtualnet.Network) {
		a, b := pair(t, n)
		write(t, a, "last")
		a.Close()
		if s, _ := read(t, b); s != "last" {
			t.Errorf("%q", s)
		}
		if _, err := b.Read(make([]byte, 1)); err != io.EOF {
			t.Errorf("closed: %v", err)
		}
		write(t, b, "x")
		if _, err := b.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("after a write to nobody: %v", err)
		}
		if _, err := b.Write([]byte("x")); !errors.Is(err, syscall.EPIPE) {
			t.Errorf("to nobody: %v", err)
		}
		a, b = pair(t, n)
		write(t, a, "last")
		write(t, b, "unread")
		a.Close()
		if _, err := b.Read(make([]byte, 9)); !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("closed with bytes unread: %v", err)
		}
		a, b = pair(t, n)
		n.Host(there).Kill()
		if _, err := a.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("killed: %v", err)
		}
		if _, err := b.Read(make([]byte, 1)); !errors.Is(err, net.ErrClosed) {
			t.Errorf("in the killed process: %v", err)
		}
	})
}

// TestDeadlines end what waits, and a write waits when its reader does nothing.
func TestDeadlines(t *testing.T) {
	inBubble(t, func(t *testing.T, n *virtualnet.Network) {
		a, b := pair(t, n)
		begin := time.Now()
		_ = a.SetDeadline(time.Now().Add(time.Second))
		if _, err := a.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("read: %v", err)
		}
		_ = a.SetDeadline(time.Now().Add(time.Second))
		sent, err := a.Write(make([]byte, 1<<20))
		if !errors.Is(err, os.ErrDeadlineExceeded) || sent == 0 || sent == 1<<20 {
			t.Errorf("wrote %d: %v", sent, err)
		}
		if took := time.Since(begin); took != 2*time.Second {
			t.Errorf("took %v", took)
		}
		_ = a.SetDeadline(time.Time{})
		want := bytes.Repeat([]byte("x"), 1<<20)
		go func() {
			defer a.Close()
			_, _ = a.Write(want)
		}()
		if got, err := io.ReadAll(b); err != nil || len(got) != sent+len(want) {
			t.Errorf("%d bytes, %v", len(got), err)
		}
		a, _ = pair(t, n)
		begin = time.Now()
		time.AfterFunc(time.Second, func() { _ = a.SetReadDeadline(time.Unix(1, 0)) })
		_, err = a.Read(make([]byte, 1))
		if !errors.Is(err, os.ErrDeadlineExceeded) || time.Since(begin) != time.Second {
			t.Errorf("a deadline set meanwhile: %v after %v", err, time.Since(begin))
		}
	})
}
