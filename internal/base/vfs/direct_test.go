package vfs

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"path/filepath"
	"testing"
)

// TestDirectReads compares unaligned reads, also beyond the end of the file, with what was written.
func TestDirectReads(t *testing.T) {
	name, data := filepath.Join(t.TempDir(), "f"), make([]byte, 5*directAlignment+123)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	if err := WriteAtomic(OS(), name, data); err != nil {
		t.Fatal(err)
	}
	var buffer DirectBuffer
	r := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		f, err := OS().Open(name)
		if err != nil {
			t.Fatal(err)
		}
		off, got := r.IntN(len(data)+directAlignment), make([]byte, 1+r.IntN(3*directAlignment))
		n, err := buffer.Wrap(f).ReadAt(got, int64(off))
		want := data[min(off, len(data)):min(off+len(got), len(data))]
		if !bytes.Equal(got[:n], want) || errors.Is(err, io.EOF) != (n < len(got)) {
			t.Fatalf("read of %d bytes at %d returned %d bytes and %v", len(got), off, n, err)
		}
		f.Close()
	}
}
