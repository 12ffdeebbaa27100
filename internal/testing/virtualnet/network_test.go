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

	"github.com/travisjeffery/jocko/internal/testing/virtualnet"
)

const hostA, hostB = "10.0.0.1", "10.0.0.2"

// pair returns both ends of a connection.
func pair(t *testing.T, n *virtualnet.Network) (a, b net.Conn) {
	t.Helper()
	l, err := n.Host(hostB).Listen("tcp", ":0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if a, err = n.Host(hostA).Dial(t.Context(), "tcp", l.Addr().String()); err != nil {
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

// read returns the available data and how long it took to arrive.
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

// TestCut checks that a cut blocks one direction only and loses no data.
func TestCut(t *testing.T) {
	inBubble(t, func(t *testing.T, n *virtualnet.Network) {
		a, b := pair(t, n)
		n.Cut(hostA, hostB)
		write(t, a, "lost?")
		write(t, b, "back")
		if s, took := read(t, a); s != "back" || took != 0 {
			t.Errorf("reverse direction: got %q after %v, want back without delay", s, took)
		}
		time.AfterFunc(time.Minute, func() { n.Heal(hostA, hostB) })
		if s, took := read(t, b); s != "lost?" || took != time.Minute {
			t.Errorf("%q after %v", s, took)
		}
		n.Isolate(hostB)
		a.Close()
		time.AfterFunc(time.Minute, func() { n.Rejoin(hostB) })
		begin := time.Now()
		if _, err := b.Read(make([]byte, 1)); err != io.EOF || time.Since(begin) != time.Minute {
			t.Errorf("read after close: got %v after %v, want EOF after 1m", err, time.Since(begin))
		}
	})
}

func TestDelay(t *testing.T) {
	inBubble(t, func(t *testing.T, n *virtualnet.Network) {
		a, b := pair(t, n)
		n.Delay(hostA, hostB, time.Second)
		write(t, a, "one")
		n.Delay(hostA, hostB, 0)
		write(t, a, " two") // doesn't overtake
		if s, took := read(t, b); s != "one two" || took != time.Second {
			t.Errorf("%q after %v", s, took)
		}
		n.Delay(hostB, hostA, 2*time.Second)
		n.Delay(hostA, hostB, time.Second)
		begin := time.Now()
		pair(t, n)
		if time.Since(begin) != 3*time.Second {
			t.Errorf("connecting took %v", time.Since(begin))
		}
	})
}

func TestDial(t *testing.T) {
	inBubble(t, func(t *testing.T, n *virtualnet.Network) {
		h := n.Host(hostA)
		dial := func(addr string) error {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			_, err := h.Dial(ctx, "tcp", addr)
			return err
		}
		if err := dial(hostB + ":1"); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("unknown host: %v", err)
		}
		n.Host(hostB)
		if err := dial(hostB + ":1"); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("dial without a listener: got %v, want ECONNREFUSED", err)
		}
		l, err := n.Host(hostB).Listen("tcp", hostB+":1")
		if err != nil {
			t.Fatal(err)
		}
		if _, err := n.Host(hostB).Listen("tcp", ":1"); !errors.Is(err, syscall.EADDRINUSE) {
			t.Errorf("two listeners: %v", err)
		}
		if err := dial(hostB + ":1"); err != nil {
			t.Errorf("dial before Accept: %v", err)
		}
		n.Cut(hostB, hostA)
		if err := dial(hostB + ":1"); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("cut off: %v", err)
		}
		time.AfterFunc(time.Second/2, func() { n.Heal(hostB, hostA) })
		if err := dial(hostB + ":1"); err != nil {
			t.Errorf("healed: %v", err)
		}
		l.Close()
		if err := dial(hostB + ":1"); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("closed: %v", err)
		}
	})
}

// TestCloseAndReset checks that delivered data is read before EOF but discarded by a reset.
func TestCloseAndReset(t *testing.T) {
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
			t.Errorf("read after writing to a closed peer: %v", err)
		}
		if _, err := b.Write([]byte("x")); !errors.Is(err, syscall.EPIPE) {
			t.Errorf("write to a closed peer: %v", err)
		}
		a, b = pair(t, n)
		write(t, a, "last")
		write(t, b, "unread")
		a.Close()
		if _, err := b.Read(make([]byte, 9)); !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("read after the peer closed with unread bytes: got %v, want ECONNRESET", err)
		}
		a, b = pair(t, n)
		n.Host(hostB).Kill()
		if _, err := a.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) || !errors.As(err, new(*os.SyscallError)) {
			t.Errorf("read from a killed peer: got %v, want ECONNRESET in an *os.SyscallError", err)
		}
		if _, err := b.Read(make([]byte, 1)); !errors.Is(err, net.ErrClosed) {
			t.Errorf("read in the killed process: got %v, want ErrClosed", err)
		}
	})
}

// TestDeadlines checks that deadlines interrupt blocked calls and that a write blocks if the peer does not read.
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
			t.Errorf("deadline set while blocked: got %v after %v, want ErrDeadlineExceeded after 1s", err, time.Since(begin))
		}
	})
}

// However many connections a host opens, their addresses have the type and the range of real ones.
func TestAddressesAreLikeTCP(t *testing.T) {
	host := virtualnet.New().Host("127.0.0.1")
	l, err := host.Listen("tcp", ":0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	for range 30_000 {
		c, err := host.Dial(t.Context(), "tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		c.Close()
		local, ok := c.LocalAddr().(*net.TCPAddr)
		if !ok || local.Port > 65535 || local.Port == l.Addr().(*net.TCPAddr).Port {
			t.Fatalf("got local address %#v with a listener on %v", c.LocalAddr(), l.Addr())
		}
	}
}
