//go:build !windows

package main

import (
	"errors"
	"syscall"
)

// isClosedPipe reports whether err means that the reader closed our output, which is not a failure.
func isClosedPipe(err error) bool { return errors.Is(err, syscall.EPIPE) }
