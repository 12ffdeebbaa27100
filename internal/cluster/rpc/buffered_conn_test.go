package rpc

import (
	"bytes"
	"net"
	"testing"
	"time"
)

// recordingConn records the writes to a connection.
type recordingConn struct {
	net.Conn
	written []byte
	n       int
}

func (c *recordingConn) Write(b []byte) (int, error) {
	c.written = append(c.written, b...)
	c.n++
	return len(b), nil
}

func (c *recordingConn) SetWriteDeadline(time.Time) error { return nil }

func TestBufferedConnBatchesWrites(t *testing.T) {
	var want []byte
	c := new(recordingConn)
	w := &bufferedConn{Conn: c}
	write := func(n, size int) {
		t.Helper()
		for range n {
			b := bytes.Repeat([]byte{byte(len(want))}, size)
			want = append(want, b...)
			if wrote, err := w.Write(b); wrote != size || err != nil {
				t.Fatal(wrote, err)
			}
		}
	}
	for _, tt := range []struct {
		name          string
		records, size int
		held          bool
		recordingConn int
	}{
		{"a handshake", 3, 100, false, 3},
		{"writes that fit the buffer", 7, maxRecord, true, 1},
		{"writes that exceed the buffer", 64, maxRecord, true, 8},
		{"one write larger than the buffer", 1, connBufferSize + 1, true, 1},
		{"nothing", 0, 0, true, 0},
	} {
		c.n = 0
		if tt.held {
			w.bufferWrites()
		}
		write(tt.records, tt.size)
		if tt.held {
			if err := w.flush(); err != nil {
				t.Fatal(err)
			}
		}
		if c.n != tt.recordingConn {
			t.Errorf("%s took %d writes, want %d", tt.name, c.n, tt.recordingConn)
		}
		if !bytes.Equal(c.written, want) {
			t.Fatalf("%s: written bytes differ from the input", tt.name)
		}
	}
}
