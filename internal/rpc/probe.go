package rpc

import (
	"context"
	"errors"
	"fmt"
	"io"
	"syscall"
)

// Probe finds out whether the process of a node is there. It returns nil when a node answers at the
// address, and ErrDead when the port refuses, so its process is gone. After any other error nobody
// knows: the process may be stopped, the network cut, or the node busy.
func (p *Plane) Probe(ctx context.Context, addr string) error {
	conn, _, err := p.connectCalls(ctx, addr)
	if err == nil {
		p.hangUp(conn)
		return nil
	}
	if brokenOff(err) {
		// The process ended meanwhile, or it is there and dropped the connection, perhaps for a
		// flood of others. Only a port tells the two apart.
		nc, again := p.opt.Dial(ctx, "tcp", addr)
		if again == nil {
			_ = nc.Close()
			return err
		}
		err = again
	}
	if refusedPort(err) {
		return fmt.Errorf("%s: %w", addr, ErrDead)
	}
	return err
}

// brokenOff reports whether the other side ended a connection before it said anything.
func brokenOff(err error) bool {
	return errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) ||
		errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
}

// windowsRefused is WSAECONNREFUSED, which package syscall doesn't name.
const windowsRefused = syscall.Errno(10061)

// refusedPort reports whether nothing listens at a port that was dialled.
func refusedPort(err error) bool {
	return errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, windowsRefused)
}
