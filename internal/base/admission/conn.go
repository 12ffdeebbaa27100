package admission

import (
	"context"
	"net"
)

// Conn is an admitted connection that charges what it reads to its slot, and releases the slot when it is closed.
type Conn struct {
	net.Conn
	Slot *Slot
}

// AdmitConn is Admit for an unauthenticated connection that needs no special handling. If it fails, it closes nc.
func (l *Limiter) AdmitConn(ctx context.Context, listener string, nc net.Conn) (*Conn, error) {
	slot, err := l.Admit(ctx, Candidate{Listener: listener, Peer: nc.RemoteAddr(), Evict: func() { _ = nc.Close() }})
	if err != nil {
		_ = nc.Close()
		return nil, err
	}
	return &Conn{Conn: nc, Slot: slot}, nil
}

// Read implements net.Conn. It fails like the wrapped connection, which an eviction closes.
func (c *Conn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.Slot.Charge(n)
	return n, err
}

// Close implements net.Conn. The error is the wrapped connection's.
func (c *Conn) Close() error {
	c.Slot.Release()
	return c.Conn.Close()
}
