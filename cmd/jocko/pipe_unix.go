//go:build !windows

package main

import (
	"errors"
	"net"
	"syscall"
)

// isClosedPipe reports whether err means that the reader closed our output, which is not a failure.
// A connection that a broker has closed fails with EPIPE too.
func isClosedPipe(err error) bool {
	return errors.Is(err, syscall.EPIPE) && !errors.As(err, new(*net.OpError))
}
