package rpc

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"syscall"
	"testing"
)

func TestUnreachableErrorOmitsJargon(t *testing.T) {
	addr := &net.TCPAddr{IP: net.IPv4(10, 0, 0, 3), Port: 9093}
	netError := func(op string, err error) error { return &net.OpError{Op: op, Net: "tcp", Addr: addr, Err: err} }
	for _, c := range []struct {
		cause error
		want  string
	}{
		{netError("dial", context.DeadlineExceeded), "10.0.0.3:9093: timed out"},
		{netError("dial", os.NewSyscallError("connect", syscall.ECONNREFUSED)), "10.0.0.3:9093: " + syscall.ECONNREFUSED.Error()},
		{fmt.Errorf("handshake: %w", netError("read", os.ErrDeadlineExceeded)), "handshake: 10.0.0.3:9093: timed out"},
		{errors.New("connect timed out"), "connect timed out"},
	} {
		if got, want := (unreachable{c.cause}).Error(), "node is unreachable: "+c.want; got != want {
			t.Errorf("%v: got %q, want %q", c.cause, got, want)
		}
	}
}
