//go:build !windows

package main

import (
	"fmt"
	"net"
	"os"
	"syscall"
	"testing"
)

func TestClosedConnectionIsNotAClosedPipe(t *testing.T) {
	if !isClosedPipe(&os.PathError{Op: "write", Path: "/dev/stdout", Err: syscall.EPIPE}) {
		t.Error("closed output is a failure")
	}
	socketErr := &net.OpError{Op: "write", Net: "tcp", Err: os.NewSyscallError("write", syscall.EPIPE)}
	if isClosedPipe(fmt.Errorf("partition 0: %w", socketErr)) {
		t.Error("a closed connection is not a failure")
	}
}
