package timing

import (
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

func TestProgressConn(t *testing.T) {
	// The peer transfers a byte per second, and stalls after ten.
	for name, c := range map[string]struct {
		ours, theirs func(net.Conn, []byte) (int, error)
	}{
		"read":  {func(c net.Conn, b []byte) (int, error) { return io.ReadFull(c, b) }, net.Conn.Write},
		"write": {net.Conn.Write, net.Conn.Read},
	} {
		for _, interruptAfter := range []time.Duration{time.Hour, 4 * time.Second} {
			synctest.Test(t, func(t *testing.T) {
				ours, theirs := net.Pipe()
				conn := &ProgressConn{Conn: ours, WriteStep: 1}
				go func() {
					for range 10 {
						time.Sleep(time.Second)
						_, _ = c.theirs(theirs, []byte{0}) // fails after the interruption
					}
				}()
				began := time.Now()
				_ = conn.SetDeadline(began.Add(2 * time.Second))
				time.AfterFunc(interruptAfter, func() { _ = conn.SetDeadline(time.Now()) })
				_, err := c.ours(conn, make([]byte, 20))
				took, want := time.Since(began), min(interruptAfter, 12*time.Second)
				if !errors.Is(err, os.ErrDeadlineExceeded) || took != want {
					t.Errorf("%s: got %v after %v, want a timeout after %v", name, err, took, want)
				}
				conn.Close()
				time.Sleep(time.Hour)
			})
		}
	}
}
