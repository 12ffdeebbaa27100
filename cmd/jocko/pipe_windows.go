package main

import (
	"errors"
	"syscall"
)

// Windows reports a closed pipe with either of these errors.
const (
	errorBrokenPipe = syscall.Errno(109)
	errorNoData     = syscall.Errno(232)
)

// isClosedPipe reports whether err means that the reader closed our output, which is not a failure.
func isClosedPipe(err error) bool {
	return errors.Is(err, errorBrokenPipe) || errors.Is(err, errorNoData)
}
