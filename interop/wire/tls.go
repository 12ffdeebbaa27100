package wire

import (
	"bufio"
	"crypto/tls"
	"net"
	"time"
)

// TLSScheme marks an address as that of a TLS listener: Dial(TLSScheme + "127.0.0.1:9093"). The broker's certificate
// is not verified.
const TLSScheme = "SSL://"

// socketBufferSize lets one system call carry many TLS records, so that benchmarks measure the broker.
const socketBufferSize = 256 << 10

// bufferedSocket is the transport of a tlsConn.
type bufferedSocket struct {
	net.Conn
	r *bufio.Reader
	w *bufio.Writer // nil during the handshake
}

func (s *bufferedSocket) Read(p []byte) (int, error) { return s.r.Read(p) }

func (s *bufferedSocket) Write(p []byte) (int, error) {
	if s.w == nil {
		return s.Conn.Write(p)
	}
	return s.w.Write(p)
}

// tlsConn is a TLS connection that flushes after each write.
type tlsConn struct {
	*tls.Conn
	socket *bufferedSocket
}

func (c tlsConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	if err != nil {
		return n, err
	}
	return n, c.socket.w.Flush()
}

// Close sends no alert, which would race with a flush.
func (c tlsConn) Close() error { return c.socket.Close() }

// startTLS runs the handshake. It closes nc after an error.
func startTLS(nc net.Conn) (net.Conn, error) {
	socket := &bufferedSocket{Conn: nc, r: bufio.NewReaderSize(nc, socketBufferSize)}
	conn := tls.Client(socket, &tls.Config{InsecureSkipVerify: true, DynamicRecordSizingDisabled: true})
	_ = nc.SetDeadline(time.Now().Add(time.Minute)) // each send and receive sets its own
	if err := conn.Handshake(); err != nil {
		nc.Close()
		return nil, err
	}
	socket.w = bufio.NewWriterSize(nc, socketBufferSize)
	return tlsConn{conn, socket}, nil
}
