package rpc

import (
	"context"
	"errors"
	"fmt"
	"io"
	"syscall"
)

// Probe checks whether a node's process is running. It returns nil if a node responds at addr, and ErrDead if the
// connection is refused. Any other error is inconclusive: the process may be paused or busy, or the network
// partitioned.
func (p *Transport) Probe(ctx context.Context, addr string) error {
	conn, _, err := p.connectCalls(ctx, route{address: addr})
	if err == nil {
		p.closeDialed(conn.socket)
		return nil
	}
	if isConnClosed(err) {
		// Either the process just exited or it dropped the connection, for example under a connection flood. A
		// second dial distinguishes the two.
		nc, dialErr := p.opt.Dial(ctx, "tcp", addr)
		if dialErr == nil {
			_ = nc.Close()
			return err
		}
		err = dialErr
	}
	if isConnRefused(err) {
		return fmt.Errorf("%s: %w", addr, ErrDead)
	}
	return err
}

// isConnClosed reports whether the peer closed or reset the connection.
func isConnClosed(err error) bool {
	return errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) ||
		errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
}

// windowsConnRefused is WSAECONNREFUSED, which package syscall does not define.
const windowsConnRefused = syscall.Errno(10061)

// isConnRefused reports whether a dial failed because nothing listens on the port.
func isConnRefused(err error) bool {
	return errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, windowsConnRefused)
}
