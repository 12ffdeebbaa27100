package timing

import (
	"errors"
	"net"
	"sync"
	"time"
)

// ProgressConn is a connection whose deadlines limit the time without progress. Libraries set one deadline for a whole
// request or response, which a large one on a slow link can never meet. Here that timeout starts again with every read
// that returns data, and after every WriteStep written. A deadline in the past stays in effect.
type ProgressConn struct {
	net.Conn
	WriteStep int // in bytes; must be positive

	mu          sync.Mutex
	read, write time.Duration // timeouts; not positive if there is none to restart
}

// SetDeadline implements net.Conn, and fails like the underlying connection.
func (c *ProgressConn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

// SetReadDeadline implements net.Conn, and fails like the underlying connection.
func (c *ProgressConn) SetReadDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.read = time.Until(t)
	return c.Conn.SetReadDeadline(t)
}

// SetWriteDeadline implements net.Conn, and fails like the underlying connection.
func (c *ProgressConn) SetWriteDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.write = time.Until(t)
	return c.Conn.SetWriteDeadline(t)
}

// Read implements net.Conn, and fails like the underlying connection.
func (c *ProgressConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.restartTimeouts()
	}
	return n, err
}

// Write implements net.Conn, and fails like the underlying connection.
func (c *ProgressConn) Write(b []byte) (written int, err error) {
	for written < len(b) {
		n, err := c.Conn.Write(b[written:min(len(b), written+c.WriteStep)])
		written += n
		if err != nil {
			return written, err
		}
		if n == c.WriteStep { // small requests fit in the socket's buffer even if the peer is gone
			c.restartTimeouts()
		}
	}
	return written, nil
}

// restartTimeouts ignores errors: the next Read or Write reports a closed connection.
func (c *ProgressConn) restartTimeouts() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.read > 0 {
		_ = c.Conn.SetReadDeadline(time.Now().Add(c.read))
	}
	if c.write > 0 {
		_ = c.Conn.SetWriteDeadline(time.Now().Add(c.write))
	}
}
