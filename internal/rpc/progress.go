package rpc

import (
	"crypto/tls"
	"errors"
	"net"
	"sync"
	"time"
)

// stallTimeout is how long a frame may be in transit without any of its bytes moving.
const stallTimeout = 10 * time.Second

// transferReader reads a large response and records the time of each read.
type transferReader struct{ conn *outgoing }

func (r transferReader) Read(b []byte) (int, error) {
	n, err := r.conn.Read(b)
	r.conn.lastTransfer.Store(r.conn.now())
	return n, err
}

// stallReader allows each read stallTimeout. It leaves the read deadline set.
type stallReader struct{ conn net.Conn }

func (r stallReader) Read(b []byte) (int, error) {
	_ = r.conn.SetReadDeadline(time.Now().Add(stallTimeout)) // Read reports a closed connection
	return r.conn.Read(b)
}

// progressConn postpones its deadlines by the time spent writing each full TLS record. Raft sets one
// deadline for a whole AppendEntries exchange, which a large request on a slow link could never meet.
type progressConn struct {
	*tls.Conn

	mu          sync.Mutex
	read, write time.Time // deadlines; zero means none
}

func (c *progressConn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

func (c *progressConn) SetReadDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.read = t
	return c.Conn.SetReadDeadline(t)
}

func (c *progressConn) SetWriteDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.write = t
	return c.Conn.SetWriteDeadline(t)
}

func (c *progressConn) Write(b []byte) (written int, err error) {
	for written < len(b) {
		start := time.Now()
		n, err := c.Conn.Write(b[written:min(len(b), written+maxRecord)])
		written += n
		if err != nil {
			return written, err
		}
		if n == maxRecord {
			c.postponeDeadlines(time.Since(start))
		}
	}
	return written, nil
}

// postponeDeadlines ignores errors: the next Read or Write reports a closed connection.
func (c *progressConn) postponeDeadlines(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.read.IsZero() {
		c.read = c.read.Add(d)
		_ = c.Conn.SetReadDeadline(c.read)
	}
	if !c.write.IsZero() {
		c.write = c.write.Add(d)
		_ = c.Conn.SetWriteDeadline(c.write)
	}
}
