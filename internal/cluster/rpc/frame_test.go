package rpc

import (
	"bytes"
	"encoding/binary"
	"io"
	"testing"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// FuzzFrame checks that arbitrary input yields a frame or an error, without allocating more than was received.
func FuzzFrame(f *testing.F) {
	f.Add([]byte("\x00\x00\x00\x08eight by"))
	f.Add([]byte("\x00\x00\x00\x09eight by"))
	f.Add([]byte("\x00\x00\x00\x07seven b"))
	f.Add([]byte("\xff\xff\xff\xff"))
	f.Add([]byte("\x00"))
	f.Fuzz(func(t *testing.T, b []byte) {
		const maxSize = 1 << 10
		r := bytes.NewReader(b)
		n, err := readSize(r, maxSize)
		if err != nil {
			if len(b) >= 4 && binary.BigEndian.Uint32(b) >= minFrame &&
				binary.BigEndian.Uint32(b) <= maxSize {
				t.Errorf("rejected: %v", err)
			}
			return
		}
		frame, err := readBody(r, n)
		if whole := len(b) >= 4+n; whole != (err == nil) ||
			whole && !bytes.Equal(frame, b[4:4+n]) {
			t.Errorf("%d bytes of %d: %x, %v", len(b), n, frame, err)
		}
	})
}

// TestLargeFrame checks that the buffer grows incrementally.
func TestLargeFrame(t *testing.T) {
	want := bytes.Repeat([]byte("0123456789abcdef"), 5<<16+1)
	got, err := readBody(bytes.NewReader(want), len(want))
	if err != nil || !bytes.Equal(got, want) {
		t.Errorf("%d bytes, %v", len(got), err)
	}
	if n := testing.AllocsPerRun(1, func() {
		if _, err := readBody(io.LimitReader(bytes.NewReader(want), 9), 1<<30); err == nil {
			t.Error("frame truncated to 9 bytes was accepted")
		}
	}); n > 10 {
		t.Errorf("%v allocations", n)
	}
}

// TestCoalescingWriter checks that writes of all sizes are preserved and combined.
func TestCoalescingWriter(t *testing.T) {
	var out bytes.Buffer
	writes := 0
	g := coalescingWriter{frame: protocol.GetFrame(sendChunkSize), threshold: sendChunkSize / 2, w: writerFunc(func(b []byte) (int, error) {
		writes++
		return out.Write(b)
	})}
	defer g.frame.Release()
	var want []byte
	for i := range 1000 {
		b := bytes.Repeat([]byte{byte(i)}, i*i%(sendChunkSize+100))
		want = append(want, b...)
		if n, err := g.Write(b); n != len(b) || err != nil {
			t.Fatal(n, err)
		}
	}
	if err := g.flush(); err != nil || !bytes.Equal(out.Bytes(), want) {
		t.Errorf("flushed output differs: got %d bytes, want %d: %v", out.Len(), len(want), err)
	}
	if writes > 900 {
		t.Errorf("%d writes", writes)
	}
}
